// Package miniofolder reads the data folders of a stopped MinIO deployment. It supports one
// drive, erasure sets and pools, and the old FS mode. Only the functions in move.go write to them.
//
// Begin reading at [Open], which returns a [Deployment]. [Deployment.Lookup] and [Deployment.List]
// return a [Key] with its versions, and [Version.Open] reads the data. Whatever exists but cannot
// be read is a [Loss]; it is never taken for absent.
package miniofolder

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
)

const (
	op = "" // Users read these errors, and each names the folder.

	systemBucket = ".minio.sys"
	formatPath   = systemBucket + "/format.json"

	formatBytesMax = 1 << 20 // enough for the ids of 25,000 drives
	setDrivesMax   = 32      // twice the size of MinIO's largest erasure set
)

// Secrets holds the values of MINIO_ROOT_USER, MINIO_ROOT_PASSWORD and MINIO_KMS_SECRET_KEY. They
// are needed only for what MinIO has encrypted with them.
type Secrets struct{ RootUser, RootPassword, KMSKey string }

// Deployment is the set of drives of one MinIO deployment. It is safe for concurrent use.
type Deployment struct {
	id      string
	fsMode  bool
	moved   atomic.Bool // see IsMoved
	secrets Secrets
	given   []Drive
	notes   []string
	drives  []drive // of all sets in their order, including the missing drives
	sets    []erasureSet
	top     *directory // the top-level directory at the time of Open
	cache   directoryCache
}

// erasureSet is a range of Deployment.drives. Within a pool, each key is stored on one set.
type erasureSet struct{ first, size int }

func (s erasureSet) of(all kinds) kinds { return all[s.first : s.first+s.size] }

// half is the smallest quorum that a version can have.
func (s erasureSet) half() int { return (s.size + 1) / 2 }

// format is the content of a drive's format.json.
type format struct {
	Format, ID string
	XL         struct {
		This string
		Sets [][]string
	}
	moved bool // whether MarkMoved has written the file
}

func readFormat(fsys fs.FS) (*format, error) {
	text, _, err := readFile(fsys, formatPath, formatBytesMax)
	if err != nil {
		return nil, err
	}
	f := new(format)
	if err := json.Unmarshal(text, f); err != nil {
		return nil, fmt.Errorf("%s: %w", formatPath, err)
	}
	f.Format, f.moved = strings.CutPrefix(f.Format, movedPrefix)
	switch f.Format {
	case "fs":
		f.XL.This, f.XL.Sets = "fs", [][]string{{"fs"}}
	case "xl", "xl-single":
	default:
		return nil, fmt.Errorf("%s has the unknown format %q", formatPath, f.Format)
	}
	badSize := func(set []string) bool { return len(set) == 0 || len(set) > setDrivesMax }
	if slices.ContainsFunc(f.XL.Sets, badSize) || !slices.Contains(slices.Concat(f.XL.Sets...), f.XL.This) {
		return nil, fmt.Errorf("%s has malformed erasure sets", formatPath)
	}
	f.ID = cmp.Or(f.ID, f.XL.Sets[0][0])
	return f, nil
}

// IsDrive reports whether the directory is a drive of MinIO, even an unreadable one.
func IsDrive(path string) bool {
	_, err := os.Lstat(filepath.Join(path, formatPath))
	if errors.Is(err, fs.ErrPermission) {
		_, err = os.Lstat(filepath.Join(path, systemBucket))
	}
	return err == nil
}

// EnclosingDrive returns the drive that path lies inside, or "". It ignores drives in FS mode,
// whose directories hold plain files.
func EnclosingDrive(path string) string {
	path, err := filepath.Abs(path)
	if err != nil {
		return ""
	}
	path, err = filepath.EvalSymlinks(path)
	if err != nil {
		return ""
	}
	for path != filepath.Dir(path) {
		path = filepath.Dir(path)
		if f, err := readFormat(os.DirFS(path)); err == nil && f.Format != "fs" {
			return path
		}
	}
	return ""
}

// Open opens the drives of one deployment, which may be in any order. A path that is not a readable
// drive counts as a missing drive, and appears in Notes. Open refuses drives of several
// deployments, a missing pool, and a set with fewer than half of its drives.
func Open(paths []string, s Secrets) (*Deployment, error) {
	for _, path := range paths {
		if IsDrive(path) {
			continue
		}
		if above := EnclosingDrive(path); above != "" {
			return nil, errs.E(op, errs.Invalid, "%s is inside the MinIO drive %s: name the drive itself", path, above)
		}
	}
	var drives []Drive
	for _, path := range paths {
		drives = append(drives, Drive{path, openRoot(path)})
	}
	d, err := OpenFS(drives, s)
	if err != nil {
		_ = closeDrives(drives) // Nothing was written.
	}
	if err != nil && !slices.ContainsFunc(paths, IsDrive) {
		return nil, goneError{err}
	}
	return d, err
}

type goneError struct{ error }

func (e goneError) Unwrap() error { return e.error }

// IsGone reports whether Open has failed because none of the paths is a drive of MinIO.
func IsGone(err error) bool { return errors.As(err, new(goneError)) }

// OpenFS is like Open, for drives that are not directories of the operating system.
func OpenFS(drives []Drive, s Secrets) (*Deployment, error) {
	d := &Deployment{secrets: s, given: slices.Clone(drives)}
	pools := map[string]int{} // the index of each pool's first drive
	var first string
	for _, given := range drives {
		f, err := readFormat(given.FS)
		if isTransient(err) {
			return nil, unavailable(err)
		} else if err != nil {
			d.notes = append(d.notes, fmt.Sprintf("%s is not a readable MinIO drive (%v)", given.Name, err))
			continue
		}
		if len(pools) == 0 {
			first = given.Name
			d.id = f.ID
			d.fsMode = f.Format == "fs"
		} else if f.ID != d.id || d.fsMode != (f.Format == "fs") {
			return nil, d.refuse("%s and %s belong to different MinIO deployments: name the drives of only one", first, given.Name)
		}
		d.moved.CompareAndSwap(false, f.moved)
		// Each drive lists all drives of its pool, so that list identifies the pool, and gives the
		// missing drives their slots too.
		pool := fmt.Sprintf("%q", f.XL.Sets)
		if _, known := pools[pool]; !known {
			pools[pool] = len(d.drives)
			for _, set := range f.XL.Sets {
				d.sets = append(d.sets, erasureSet{len(d.drives), len(set)})
				d.drives = append(d.drives, make([]drive, len(set))...)
			}
		}
		slot := &d.drives[pools[pool]+slices.Index(slices.Concat(f.XL.Sets...), f.XL.This)]
		if slot.FS != nil {
			return nil, d.refuse("%s and %s are the same MinIO drive: name only one of them", slot.Name, given.Name)
		}
		// The upper-case name exists only if the file system ignores case.
		_, err = fs.Lstat(given.FS, strings.ToUpper(formatPath))
		*slot = drive{given, err == nil}
	}
	if err := d.checkSets(); err != nil {
		return nil, err
	}
	var err error
	if d.top, err = d.scan(d.root(), everyEntry); err != nil {
		return nil, err
	}
	if err := d.checkPools(len(pools)); err != nil {
		return nil, err
	}
	return d, nil
}

func (d *Deployment) refuse(format string, args ...any) error {
	reasons := append([]string{fmt.Sprintf(format, args...)}, d.notes...)
	return errs.E(op, errs.Invalid, "%s", strings.Join(reasons, "; "))
}

func (d *Deployment) checkSets() error {
	if len(d.sets) == 0 {
		return d.refuse("no MinIO drive was found")
	}
	root := d.root()
	for i, s := range d.sets {
		found := s.of(root.kinds).count(isDirectory)
		text := fmt.Sprintf("MinIO's erasure set %d has only %d of its %d drives", i+1, found, s.size)
		if found < s.half() {
			return d.refuse("%s, and needs at least %d: mount and name all drives", text, s.half())
		} else if found < s.size {
			d.notes = append(d.notes, text)
		}
	}
	return nil
}

func (d *Deployment) checkPools(found int) error {
	if len(d.drives) == 1 { // MinIO cannot add a pool to a single drive.
		return nil
	}
	text, err := d.systemFile("pool.bin")
	pools := 0
	if text != nil {
		pools, err = parsePools(text)
	}
	switch {
	case errs.Is(err, errs.Unavailable):
		return err
	case err != nil:
		return d.refuse("cannot tell whether a pool is missing (%v): name all drives, or else move %s/pool.bin away on each", err, systemBucket)
	case found < pools:
		return d.refuse("the MinIO deployment has %d pools, but the drives belong to only %d: mount and name the drives of all pools", pools, found)
	}
	return nil
}

// Close releases the drives.
func (d *Deployment) Close() error { return closeDrives(d.given) }

func closeDrives(drives []Drive) (err error) {
	for _, drive := range drives {
		if c, ok := drive.FS.(io.Closer); ok {
			err = errors.Join(err, c.Close())
		}
	}
	return err
}

// ID returns the id of the deployment.
func (d *Deployment) ID() string { return d.id }

// Notes describes the drives that are missing or unreadable.
func (d *Deployment) Notes() []string { return slices.Clone(d.notes) }

// Parity returns MinIO's default parity for the largest set, which is half of its drives, up to 4.
// The folder does not record a parity that an environment variable has set.
func (d *Deployment) Parity() (parity int) {
	for _, s := range d.sets {
		parity = max(parity, min(s.size/2, 4))
	}
	return parity
}

// Paths returns the paths that were passed to Open.
func (d *Deployment) Paths() (paths []string) {
	for _, drive := range d.given {
		paths = append(paths, drive.Name)
	}
	return paths
}

// LastWrite returns the latest modification time of .minio.sys/tmp, which every start of MinIO and
// every PUT changes. ok is false if no drive has that directory.
func (d *Deployment) LastWrite() (t time.Time, ok bool) { return d.modified(systemBucket + "/tmp") }

func (d *Deployment) modified(path string) (t time.Time, ok bool) {
	for _, drive := range d.drives {
		if drive.FS == nil {
			continue
		}
		if info, err := fs.Lstat(drive.FS, path); err == nil && (!ok || info.ModTime().After(t)) {
			t, ok = info.ModTime().UTC(), true
		}
	}
	return t, ok
}

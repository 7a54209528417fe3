package disks

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"golang.org/x/sync/singleflight"

	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
)

// idPrefix, followed by the disk's ID, is the name of a file on each disk. Its presence shows that
// the path still leads to that disk. Disk.probe writes to this file.
const idPrefix = "DISK-"

// Format is the format number of a data directory that belongs to a store with several disks.
const Format = 2

// Disk is an open data directory. A disk that comes back after a failure is a new Disk with the
// same ID.
type Disk struct {
	ID   string // empty if the directory has not been formatted as a disk
	Path string
	FS   *Guard

	readErr      error    // why the directory cannot be read
	format       int      // the format number in the marker file; 0 if there is no such file
	foreignFiles []string // the directory's entries, except the platform's and those that formatting creates
	lock         io.Closer

	location    location
	hasMetadata bool     // the directory contained MetadataDir when it was inspected
	ballast     []string // see Options.Ballast

	mirrorCalls atomic.Int64               // the number of the Mirror's operations in flight on this disk
	synced      atomic.Pointer[Generation] // the generation of the last record written to this disk

	probeWanted chan struct{}      // has capacity 1; see Set.ProbeSoon
	probes      singleflight.Group // shares one probe among concurrent calls of Set.Probe

	// writing is a semaphore that is held while DISKS is written. A mutex would stop simulated time in
	// tests.
	writing chan struct{}
	// the content of DISKS; its Record is nil if the file is missing or damaged
	label label
}

func (d *Disk) name(name string) string { return d.FS.PathJoin(d.Path, name) }

func (d *Disk) tree(name string) tree { return tree{d.FS, d.name(name)} }

func newID(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b) // never fails
	return hex.EncodeToString(b)
}

// inspect reads a data directory without changing it. An error is stored in the Disk's readErr.
func (o *Options) inspect(path string) *Disk {
	d := &Disk{Path: path, FS: newGuard(o.FS, path, o.Timeout), writing: make(chan struct{}, 1), ballast: o.Ballast}
	d.probeWanted = make(chan struct{}, 1)
	d.readErr = d.read(o)
	d.location, _ = guarded(d.FS, func() (location, error) { return o.mounts().locationOf(path), nil }) // The location of a failed disk stays unknown.
	return d
}

func (d *Disk) read(o *Options) error {
	names, err := vfs.ListOwn(d.FS, d.Path)
	if err != nil {
		return err
	}
	slices.Sort(names)
	d.hasMetadata = slices.Contains(names, MetadataDir)
	own := []string{vfs.LockName, vfs.LockName + ".held", RecordName, o.MarkerName}
	for _, name := range names {
		if id, ok := strings.CutPrefix(name, idPrefix); ok && d.ID == "" {
			d.ID = id
		} else if base := strings.TrimSuffix(name, ".tmp"); !slices.Contains(own, base) {
			d.foreignFiles = append(d.foreignFiles, name)
		}
	}
	if d.format, err = o.ReadMarker(d.FS, d.Path); err != nil && (d.ID == "" || !errs.Is(err, errs.Corrupt)) {
		return err
	}
	if d.ID == "" {
		return nil
	}
	d.FS.marker.Store(new(d.name(idPrefix + d.ID)))
	return d.readLabel()
}

// readLabel reads the file DISKS. If the file is missing or damaged, it leaves the record nil and
// returns no error. Such a disk counts in no quorum.
func (d *Disk) readLabel() error {
	err := d.loadLabel()
	if integrity.IsDamage(err) && d.FS.Err() == nil {
		return nil
	}
	if errs.Is(err, errs.Unsupported) {
		return NewerOrDamaged(err, d.name(RecordName))
	}
	return err
}

// loadLabel is like readLabel, but returns every error unchanged.
func (d *Disk) loadLabel() error {
	b, err := vfs.ReadFile(d.FS, d.name(RecordName), 2*slotBytes)
	if err != nil {
		return err
	}
	d.label, err = decodeLabel(b)
	return err
}

// NewerOrDamaged adds advice to the error for a file whose format number is too high. No checksum
// covers that number, so the file may be damaged rather than newer. The advice is to empty the
// file, because the next start treats an empty file as damaged and writes it again.
func NewerOrDamaged(refusal error, file string) error {
	return fmt.Errorf("%w. If no newer version has opened it, %s is damaged: move it aside, run touch %s, and start again",
		refusal, file, errs.ShellWord(file))
}

// locate stores the disk's path and the depth of its mount point in e.
func (d *Disk) locate(e *Entry) { e.Path, e.Mount = d.Path, depth(d.location.mount.point) }

// newEntry returns a record entry with a new ID for a directory that becomes a disk.
func (d *Disk) newEntry() Entry {
	e := Entry{ID: newID(4)}
	d.locate(&e)
	return e
}

// blank reports whether formatting the directory would destroy nothing.
func (d *Disk) blank() bool { return d.readErr == nil && len(d.foreignFiles) == 0 }

// isSingleDiskStore reports whether the directory holds a store with one disk.
func (d *Disk) isSingleDiskStore() bool {
	return d.readErr == nil && d.format == 1 && d.label.Record == nil
}

// describe returns an error that explains why the directory is not a usable disk of the given
// store.
func (d *Disk) describe(store string) error {
	switch r := d.label.Record; {
	case vfs.IsNotExist(d.readErr):
		return errors.New("the directory does not exist")
	case d.readErr != nil:
		if failed, ok := errors.AsType[*FailedError](d.readErr); ok {
			return failed.Cause
		}
		return errors.New(errs.Plain(d.readErr))
	case d.isSingleDiskStore(), r != nil && r.Store != store:
		return errors.New("the directory belongs to another store")
	case d.blank():
		return errEmpty
	case r != nil:
		return errRemoved(d.ID)
	}
	return fmt.Errorf("the directory is not empty (it contains %q)", d.foreignFiles[0])
}

func errRemoved(id string) error { return fmt.Errorf("the directory holds the removed disk %s", id) }

var errEmpty = errors.New("the directory is empty")

// device returns the device number of the directory's file system, or false if it is unknown.
func (d *Disk) device() (uint64, bool) {
	info, err := d.FS.Stat(d.Path)
	if err != nil {
		return 0, false
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, false
	}
	return uint64(st.Dev), true //nolint:unconvert // its type depends on the system
}

// takeLock locks the directory and reads DISKS again, because the previous holder of the lock may
// have changed it.
func (d *Disk) takeLock() (err error) {
	if d.lock, err = vfs.LockDir(d.FS, d.Path); err != nil || d.ID == "" {
		return err
	}
	return d.readLabel()
}

func (d *Disk) close() {
	if d.lock != nil {
		_ = d.lock.Close() // Nothing was written to the lock file, so the error does not matter.
	}
	d.FS.Fail(errClosed)
}

// initialize formats the locked directory d as the disk with the given ID, and writes the record r
// to it. The format marker is written last, so that a single-disk store keeps its old format until
// its record is durable.
func (s *Set) initialize(d *Disk, id string, r *Record) error {
	if d.ID != "" {
		d.FS.marker.Store(nil)
		if err := d.FS.Remove(d.name(idPrefix + d.ID)); err != nil {
			return err
		}
	}
	s.mu.Lock() // Status reads the IDs of the disks in s.visited, and d is one of them.
	d.ID = id
	s.mu.Unlock()
	d.label = label{}
	f, err := vfs.OpenFile(d.FS, d.name(idPrefix+id), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	if err := d.probe(); err != nil {
		return err
	}
	if err := vfs.SyncDir(d.FS, d.Path); err != nil {
		return err
	}
	d.FS.marker.Store(new(d.name(idPrefix + id)))
	if err := d.write(r, 0); err != nil {
		return err
	}
	return d.writeMarker(&s.opt)
}

// writeMarker sets the directory's format to Format, which releases without support for several
// disks refuse.
func (d *Disk) writeMarker(o *Options) error {
	if d.format == Format {
		return nil
	}
	d.format = Format
	return o.WriteMarker(d.FS, d.Path)
}

// write writes and syncs a record in the file DISKS, unless a later record was written since the
// disk was opened. It also raises the reserved epoch to reserve. If r is nil, it does only that.
func (d *Disk) write(r *Record, reserve uint64) error {
	d.writing <- struct{}{}
	defer func() { <-d.writing }()
	if last := d.synced.Load(); r != nil && last != nil && last.compare(r.Generation) > 0 {
		return nil
	}
	next := label{Writes: d.label.Writes + 1, Reserved: max(d.label.Reserved, reserve), Record: r}
	if r == nil {
		next.Record = d.label.Record
	}
	store := func() error {
		if d.label.Record == nil {
			return d.createLabel(next)
		}
		return d.overwrite(RecordName, next.encode(), next.offset())
	}
	err := store()
	for vfs.IsNoSpace(err) && d.releaseBallast() { // On btrfs and ZFS, even overwriting needs free space.
		err = store()
	}
	if err != nil {
		return err
	}
	d.label = next
	if r != nil {
		d.synced.Store(&r.Generation)
	}
	return nil
}

// createLabel atomically replaces the file DISKS with a new one that holds only l.
func (d *Disk) createLabel(l label) error {
	file := make([]byte, 2*slotBytes)
	copy(file[l.offset():], l.encode())
	return vfs.AtomicWriteFile(d.FS, d.name(RecordName), file, 0o600)
}

// releaseBallast removes one of the ballast files, and reports whether there was one.
func (d *Disk) releaseBallast() bool {
	for _, name := range d.ballast {
		if d.FS.Remove(d.name(name)) == nil {
			return vfs.SyncDir(d.FS, d.FS.PathDir(d.name(name))) == nil
		}
	}
	return false
}

func (d *Disk) overwrite(name string, b []byte, off int64) error {
	f, err := vfs.OpenFile(d.FS, d.name(name), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(b, off); err != nil {
		return errors.Join(err, f.Close())
	}
	return errors.Join(f.SyncData(), f.Close())
}

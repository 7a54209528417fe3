package miniofolder

// This file has the only functions that change a folder. A move first calls MarkMoved, and then
// Remove for each key that it has copied.

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"time"
	"uuid"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

const (
	// movedPrefix precedes the format and its version in a marked format.json. MinIO refuses such a
	// drive, whereas it would format one without the file.
	movedPrefix        = "moved-to-minikv-"
	originalFormatPath = formatPath + ".before-move"
)

// ErrMoved explains why a folder that IsMoved is no source for another store.
var ErrMoved = errs.E(op, errs.Invalid, "objects of this MinIO folder were moved into a minikv store, so it is incomplete: "+
	"use that store, or restore its backup. To read the rest anyway, rename %s to format.json on each drive", originalFormatPath)

// WritableFS is the file system of a drive that can be moved.
type WritableFS interface {
	// Remove removes a file or an empty directory.
	Remove(name string) error
	MkdirAll(name string, perm fs.FileMode) error
	// Replace writes a file atomically and durably.
	Replace(name string, data []byte) error
}

func (r rootFS) Replace(name string, data []byte) error {
	return vfs.AtomicWriteFile(vfs.OS(), filepath.Join(r.Name(), name), data, 0o644)
}

// IsMoved reports whether a move has begun.
func (d *Deployment) IsMoved() bool { return d.moved.Load() }

// MoveBegan returns when MarkMoved has marked a drive, or the zero time.
func MoveBegan(path string) time.Time {
	f, err := readFormat(os.DirFS(path))
	if err != nil || !f.moved {
		return time.Time{}
	}
	info, err := os.Stat(filepath.Join(path, formatPath))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// CheckMovable returns an error unless every drive is present. It changes nothing.
func (d *Deployment) CheckMovable() error {
	_, err := d.unmarkedDrives()
	return err
}

func (d *Deployment) unmarkedDrives() (unmarked []drive, err error) {
	if len(d.notes) > 0 {
		return nil, errs.E(op, errs.Unavailable, "%s: mount all drives, and restart", d.notes[0])
	}
	for _, drive := range d.drives {
		f, err := readFormat(drive.FS)
		if err != nil {
			return nil, errs.E(op, errs.Unavailable, "%s is not a readable MinIO drive (%v)", drive.Name, err)
		}
		if _, writable := drive.FS.(WritableFS); !writable {
			return nil, errs.E(op, errs.Unavailable, "%s is read-only", drive.Name)
		}
		if !f.moved {
			unmarked = append(unmarked, drive)
		}
	}
	return unmarked, nil
}

// MarkMoved checks that every drive is present, and makes MinIO refuse each of them. Calls must not
// overlap.
func (d *Deployment) MarkMoved() error {
	unmarked, err := d.unmarkedDrives()
	if err != nil {
		return err
	}
	// The first step shows that every drive can be written, before any is marked.
	for _, step := range []func(fs.FS) error{saveFormat, markDrive} {
		for _, drive := range unmarked {
			if err := step(drive.FS); err != nil {
				return errs.E(op, errs.Unavailable, "cannot write to %s (%v)", drive.Name, err)
			}
		}
	}
	d.moved.Store(true)
	return nil
}

func saveFormat(fsys fs.FS) error {
	original, _, err := readFile(fsys, formatPath, formatBytesMax)
	if err != nil {
		return err
	}
	return fsys.(WritableFS).Replace(originalFormatPath, original)
}

func markDrive(fsys fs.FS) error {
	original, _, err := readFile(fsys, formatPath, formatBytesMax)
	if err != nil {
		return err
	}
	var fields map[string]any
	if err := json.Unmarshal(original, &fields); err != nil {
		return err
	}
	for _, name := range []string{"format", "version"} {
		fields[name] = fmt.Sprint(movedPrefix, fields[name])
	}
	marked, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	return fsys.(WritableFS).Replace(formatPath, marked)
}

// blockBytes is the least space that a file takes on common file systems.
const blockBytes = 4 << 10

// StoredBytes returns the size of a version after MinIO's compression and encryption.
func (v *Version) StoredBytes() int64 {
	if v.record == nil {
		return v.Size
	}
	return v.record.storedBytes()
}

// DiskBytes estimates the space that the files of a key take on all drives.
func (k *Key) DiskBytes() (n int64) {
	if k.records == nil && len(k.Versions) > 0 {
		return k.Versions[0].record.storedBytes() + blockBytes
	}
	for _, records := range k.records {
		for _, r := range records {
			if r.hasShards() {
				n += r.storedBytes() / r.data
			}
		}
		if len(records) > 0 {
			n += blockBytes
		}
	}
	return n
}

// FreedBytes is DiskBytes without the files that another hard link keeps.
func (k *Key) FreedBytes() int64 {
	if k.records == nil && len(k.Versions) > 0 {
		if file, isFile := k.Versions[0].source.(plainFile); isFile && vfs.HardLinked(file.info) {
			return 0
		}
	}
	n := k.DiskBytes()
	for _, records := range k.records {
		if len(records) == 0 || records[0].file == nil {
			continue
		}
		if meta := records[0].file.info; vfs.HardLinked(meta) {
			n -= meta.Size() + blockBytes
		}
		for _, r := range records {
			n -= r.linkedPartBytes()
		}
	}
	return max(0, n)
}

func (r *record) linkedPartBytes() (n int64) {
	for _, number := range r.numbers {
		info, err := fs.Lstat(r.file.fsys, r.file.dir+"/"+uuid.UUID(r.dataDir).String()+"/part."+strconv.FormatInt(number, 10))
		if err == nil && vfs.HardLinked(info) {
			n += info.Size()
		}
	}
	return n
}

// Remove unlinks the files that the metadata of a key names, and the directories that become empty.
// It refuses a key that has changed since it was read. MarkMoved must have succeeded.
//
// The metadata goes last, so a key whose removal was interrupted is found again.
func (d *Deployment) Remove(bucket string, k *Key) error {
	if d.fsMode {
		return d.removePlain(bucket, k)
	}
	var all [][]*record
	for _, records := range k.records {
		if len(records) == 0 || records[0].file == nil {
			continue
		}
		meta := records[0].file
		if err := checkUnchanged(meta.fsys, meta.dir+"/"+metaName, meta.info); err != nil {
			return err
		}
		all = append(all, records)
	}
	for _, records := range all {
		for _, r := range records {
			if err := r.removeParts(); err != nil {
				return err
			}
		}
	}
	for _, records := range all {
		meta := records[0].file
		if err := removeUpTo(meta.fsys, meta.dir+"/"+metaName, bucket); err != nil {
			return err
		}
	}
	return nil
}

func checkUnchanged(fsys fs.FS, name string, before fs.FileInfo) error {
	f, err := reopenFile(fsys, name, before)
	if err != nil {
		return err
	}
	return f.Close()
}

func (r *record) removeParts() error {
	dir := r.file.dir + "/" + uuid.UUID(r.dataDir).String()
	info, err := fs.Lstat(r.file.fsys, dir)
	if isAbsent(err) {
		return nil
	}
	if err != nil || !info.IsDir() { // A link could lead to the files of another key.
		return err
	}
	for _, number := range r.numbers {
		if err := removeUpTo(r.file.fsys, dir+"/part."+strconv.FormatInt(number, 10), r.file.dir); err != nil {
			return err
		}
	}
	return nil
}

func (d *Deployment) removePlain(bucket string, k *Key) error {
	fsys := d.drives[0].FS
	name := bucket + "/" + strings.TrimSuffix(k.Name, "/")
	if file, isFile := k.Versions[0].source.(plainFile); isFile {
		if err := checkUnchanged(fsys, name, file.info); err != nil {
			return err
		}
	}
	// Without this directory, a parent that becomes empty would be an object; see emptyDirectory.
	if err := fsys.(WritableFS).MkdirAll(plainMetaDir(name), 0o755); err != nil {
		return err
	}
	if err := removeUpTo(fsys, name, bucket); err != nil {
		return err
	}
	return removeUpTo(fsys, plainMetaDir(name)+"/"+plainMetaName, plainMetaDir(bucket))
}

// removeUpTo removes a file, and its empty parents below the directory top.
func removeUpTo(fsys fs.FS, name, top string) error {
	for ; len(name) > len(top); name = path.Dir(name) {
		err := fsys.(WritableFS).Remove(name)
		if errors.Is(err, fs.ErrExist) { // The directory is not empty.
			return nil
		}
		if err != nil && !isAbsent(err) {
			return err
		}
	}
	return nil
}

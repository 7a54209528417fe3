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

	"minikv/internal/errs"
	"minikv/internal/integrity"
	"minikv/internal/vfs"
)

// idPrefix begins the name of a file that ends with the id of the disk. While the file is there,
// the path leads to that disk. The probe writes to it.
const idPrefix = "DISK-"

// Format is the format of a data directory that is one of several disks.
const Format = 2

// Disk is an open directory. A disk that comes back after a failure is a new Disk with the same ID.
type Disk struct {
	ID   string // "": the directory is not a disk of any store
	Path string
	FS   *Guard

	readErr      error    // why the directory cannot be read
	format       int      // by its marker; 0: it has none
	foreignFiles []string // its entries, apart from those that formatting creates
	lock         io.Closer

	location    location
	hasMetadata bool     // it had MetadataDir when it was inspected
	ballast     []string // see Options.Ballast

	mirrorCalls atomic.Int64               // of the Mirror that have not returned
	synced      atomic.Pointer[Generation] // of the last record that was written

	writing chan struct{} // full while DISKS is written; a mutex would stop simulated time
	label   label         // Record is nil if DISKS is missing or damaged
}

func (d *Disk) name(name string) string { return d.FS.PathJoin(d.Path, name) }

func (d *Disk) tree(name string) tree { return tree{d.FS, d.name(name)} }

func newID(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b) // never fails
	return hex.EncodeToString(b)
}

// inspect reads a directory, and changes nothing in it.
func (o *Options) inspect(path string) *Disk {
	d := &Disk{Path: path, FS: newGuard(o.FS, path, o.Timeout), writing: make(chan struct{}, 1), ballast: o.Ballast}
	d.readErr = d.read(o)
	d.location, _ = guarded(d.FS, func() (location, error) { return o.mounts().locationOf(path), nil }) // of a failed disk, it is unknown
	return d
}

func (d *Disk) read(o *Options) error {
	names, err := d.FS.List(d.Path)
	if err != nil {
		return err
	}
	slices.Sort(names)
	d.hasMetadata = slices.Contains(names, MetadataDir)
	own := []string{"lost+found", vfs.LockName, vfs.LockName + ".held", RecordName, o.MarkerName}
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

// readLabel leaves the record nil if DISKS is missing or damaged. Such a disk counts in no quorum.
func (d *Disk) readLabel() error {
	b, err := vfs.ReadFile(d.FS, d.name(RecordName), 2*slotBytes)
	if err == nil {
		d.label, err = decodeLabel(b)
	}
	if integrity.IsDamage(err) && d.FS.Err() == nil {
		return nil
	}
	if errs.Is(err, errs.Unsupported) {
		return NewerOrDamaged(err, d.name(RecordName))
	}
	return err
}

// NewerOrDamaged adds advice to the refusal of a file whose format number is too high and is not
// covered by a checksum. An empty file counts as damaged, and the next start writes it again.
func NewerOrDamaged(refusal error, file string) error {
	return fmt.Errorf("%w. If no newer version has opened it, %s is damaged: move it aside, run touch %s, and start again",
		refusal, file, errs.ShellWord(file))
}

// locate records where the disk is.
func (d *Disk) locate(e *Entry) { e.Path, e.Mount = d.Path, depth(d.location.mount.point) }

// newEntry returns the entry of a directory that becomes a disk.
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

// describe says what a directory is that is not a usable disk of the store.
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

// device returns the number of the directory's file system; false if it is unknown.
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

// takeLock locks the directory, and reads DISKS again: its last holder may have changed it.
func (d *Disk) takeLock() (err error) {
	if d.lock, err = vfs.LockDir(d.FS, d.Path); err != nil || d.ID == "" {
		return err
	}
	return d.readLabel()
}

func (d *Disk) close() {
	if d.lock != nil {
		_ = d.lock.Close() // nothing was written through it
	}
	d.FS.Fail(errClosed)
}

// initialize makes the locked directory the disk id, with a record. The marker is written last, so
// that a store with one disk stays one until its record is durable.
func (d *Disk) initialize(o *Options, id string, r *Record) error {
	if d.ID != "" {
		d.FS.marker.Store(nil)
		if err := d.FS.Remove(d.name(idPrefix + d.ID)); err != nil {
			return err
		}
	}
	d.ID, d.label = id, label{}
	f, err := vfs.OpenFile(d.FS, d.name(idPrefix+id), os.O_RDWR|os.O_CREATE, 0o600)
	if err == nil {
		err = errors.Join(f.Close(), d.probe(), vfs.SyncDir(d.FS, d.Path))
	}
	if err != nil {
		return err
	}
	d.FS.marker.Store(new(d.name(idPrefix + id)))
	if err := d.write(r, 0); err != nil {
		return err
	}
	return d.writeMarker(o)
}

// writeMarker gives the directory the format that older programs refuse.
func (d *Disk) writeMarker(o *Options) error {
	if d.format == Format {
		return nil
	}
	d.format = Format
	return o.WriteMarker(d.FS, d.Path)
}

// write syncs a record, unless a later one was written since the disk was opened. With a nil
// record, it only reserves an epoch.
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
	for vfs.IsNoSpace(err) && d.releaseBallast() { // on btrfs and ZFS, overwriting needs space too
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

// createLabel replaces the file DISKS by one with a single label.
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
	if _, err = f.WriteAt(b, off); err == nil {
		err = f.SyncData()
	}
	return errors.Join(err, f.Close())
}

// probe checks that the disk is mounted and can sync a write. A full disk passes.
func (d *Disk) probe() error {
	if err := d.overwrite(idPrefix+d.ID, []byte(d.ID+"\n"), 0); !isExhausted(err) {
		return err
	}
	return nil
}

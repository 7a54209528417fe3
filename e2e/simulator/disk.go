package simulator

import (
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/vfs"
)

const diskBytesMax = 2 << 30

// disk is an in-memory file system with a fixed mount point on a machine.
type disk struct {
	machine  *machine
	path     string
	syncTime time.Duration

	// Guarded by machine.mu.
	files     *vfs.Mem // replaced by a copy whenever a process ends
	unmounted bool
	limit     int64 // the capacity of files, except while a fault fills the disk

	damagedFiles sync.Map // has the paths of the files that a fault has ever damaged

	dead atomic.Bool // if set, every operation fails permanently
	// fault is the fault that inject has set, or nil.
	fault atomic.Pointer[func(vfs.Op) vfs.Fault]
}

func newDisk(m *machine, path string) *disk {
	d := &disk{machine: m, path: path, files: vfs.NewMem(), limit: m.plan.diskBytes()}
	d.files.SetCapacity(d.limit)
	d.syncTime = d.drawSyncTime()
	m.must(vfs.MkdirAll(d.files, path, 0o700), "formatting a disk")
	return d
}

func (d *disk) String() string { return d.machine.name + ":" + d.path }

// contents returns the current file system of the disk.
func (d *disk) contents() *vfs.Mem {
	d.machine.mu.Lock()
	defer d.machine.mu.Unlock()
	return d.files
}

// withFiles calls change with the file system of the disk, which is not replaced meanwhile.
func (d *disk) withFiles(change func(*vfs.Mem)) {
	d.machine.mu.Lock()
	defer d.machine.mu.Unlock()
	change(d.files)
}

// image returns a copy of the disk, like a snapshot of a block device that is taken after a sync.
func (d *disk) image() *vfs.Mem { return d.contents().CrashClone(vfs.Survival{Percent: 100}) }

// putBack replaces the contents of the disk with a copy of image. The node must be stopped.
func (d *disk) putBack(image *vfs.Mem) {
	d.machine.changeDisk(d, func() {
		d.files = image.Clone()
		endSharing(d.files) // the image may have been taken during a fault
		d.files.SetCapacity(d.limit)
	})
}

// blank reports whether the disk has no files that contain data.
func (d *disk) blank() bool { return len(regularFiles(d.contents(), d.path)) == 0 }

func (d *disk) isUnmounted() bool {
	d.machine.mu.Lock()
	defer d.machine.mu.Unlock()
	return d.unmounted
}

func (d *disk) hasMetadata() bool {
	_, err := d.contents().Stat(d.path + "/coordinator")
	return err == nil
}

// resize sets the capacity that is available to the store's files, up to the disk's limit.
func (d *disk) resize(bytes int64) {
	d.machine.mu.Lock()
	defer d.machine.mu.Unlock()
	d.files.SetCapacity(min(max(bytes, 1), d.limit))
}

// setLimit sets the capacity, and the limit to which it returns after a fault.
func (d *disk) setLimit(bytes int64) {
	d.machine.mu.Lock()
	defer d.machine.mu.Unlock()
	d.limit = min(bytes, d.machine.plan.diskBytes())
	d.files.SetCapacity(d.limit)
}

func (d *disk) used() int64 {
	u, err := d.contents().GetDiskUsage(d.path)
	d.machine.must(err, "measuring a disk")
	return int64(u.UsedBytes)
}

// inject applies fault to the operations of the disk until undo is called.
func (d *disk) inject(fault func(vfs.Op) vfs.Fault) (undo func()) {
	d.fault.Store(&fault)
	return func() { d.fault.CompareAndSwap(&fault, nil) }
}

// regularFiles returns the paths of all non-empty files below dir, recursively.
func regularFiles(fs vfs.FS, dir string) (names []string) {
	entries, _ := fs.List(dir) // the node may have removed the directory
	for _, entry := range entries {
		name := fs.PathJoin(dir, entry)
		if info, err := fs.Stat(name); err == nil && info.IsDir() {
			names = append(names, regularFiles(fs, name)...)
		} else if err == nil && info.Size() > 0 {
			names = append(names, name)
		}
	}
	return names
}

// mounts is the file system that one process sees. It routes each call to the disk that is mounted
// at the first element of the path. If no disk is mounted there, it uses a root file system that
// has only empty mount points.
type mounts struct {
	vfs.FS    // the root file system
	diskBytes uint64

	mu    sync.Mutex
	disks map[string]vfs.FS
}

func newMounts(diskBytes int64) *mounts {
	return &mounts{FS: vfs.NewMem(), diskBytes: uint64(diskBytes), disks: map[string]vfs.FS{}}
}

// mount mounts fs at path, or unmounts path if fs is nil. Open files remain usable.
func (m *mounts) mount(path string, fs vfs.FS) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_ = m.FS.MkdirAll(path, 0o700) // the root file system never fails
	m.disks[path] = fs
}

func (m *mounts) at(name string) vfs.FS {
	first, _, _ := strings.Cut(strings.TrimPrefix(name, "/"), "/")
	m.mu.Lock()
	defer m.mu.Unlock()
	if fs := m.disks["/"+first]; fs != nil {
		return fs
	}
	return m.FS
}

// The following methods implement vfs.FS and vfs.Opener.

func (m *mounts) Create(name string, c vfs.Category) (vfs.File, error) {
	return m.at(name).Create(name, c)
}

func (m *mounts) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	return m.at(name).Open(name, opts...)
}

func (m *mounts) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	return vfs.OpenFile(m.at(name), name, flag, perm)
}

func (m *mounts) OpenReadWrite(name string, c vfs.Category, opts ...vfs.OpenOption) (vfs.File, error) {
	return m.at(name).OpenReadWrite(name, c, opts...)
}

func (m *mounts) ReuseForWrite(from, to string, c vfs.Category) (vfs.File, error) {
	return m.at(to).ReuseForWrite(from, to, c)
}

func (m *mounts) OpenDir(name string) (vfs.File, error)  { return m.at(name).OpenDir(name) }
func (m *mounts) Link(from, to string) error             { return m.at(to).Link(from, to) }
func (m *mounts) Rename(from, to string) error           { return m.at(to).Rename(from, to) }
func (m *mounts) Remove(name string) error               { return m.at(name).Remove(name) }
func (m *mounts) RemoveAll(name string) error            { return m.at(name).RemoveAll(name) }
func (m *mounts) MkdirAll(d string, p os.FileMode) error { return m.at(d).MkdirAll(d, p) }
func (m *mounts) Lock(name string) (io.Closer, error)    { return m.at(name).Lock(name) }
func (m *mounts) List(dir string) ([]string, error)      { return m.at(dir).List(dir) }
func (m *mounts) Stat(name string) (vfs.FileInfo, error) { return m.at(name).Stat(name) }

// GetDiskUsage always reports diskBytes as the total size, so that a disk whose capacity was
// lowered looks as if other programs had filled it.
func (m *mounts) GetDiskUsage(name string) (vfs.DiskUsage, error) {
	u, err := m.at(name).GetDiskUsage(name)
	free := min(u.AvailBytes, m.diskBytes)
	return vfs.DiskUsage{AvailBytes: free, TotalBytes: m.diskBytes, UsedBytes: m.diskBytes - free}, err
}

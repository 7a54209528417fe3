package vfs

import (
	"io"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// ODirect is the OpenFile flag for direct I/O. It is 0 on systems that do not support it.
const ODirect = syscall.O_DIRECT

func newOSFile(f *os.File) File { return linuxFile{osFile{f}} }

type linuxFile struct{ osFile }

func (f linuxFile) SyncData() error {
	return retry(func() error { return unix.Fdatasync(int(f.Fd())) })
}

// StartSync calls sync_file_range(2). It does nothing if that call is unsupported or blocked by a
// system call filter.
func (f linuxFile) StartSync(off, length int64) error {
	err := retry(func() error { return unix.SyncFileRange(int(f.Fd()), off, length, unix.SYNC_FILE_RANGE_WRITE) })
	switch err {
	case unix.ENOSYS, unix.EPERM, unix.EINVAL, unix.EOPNOTSUPP, unix.ESPIPE:
		return nil
	}
	return err
}

// SyncTo syncs the whole file, because the users of this package need guarantees, not hints.
func (f linuxFile) SyncTo(int64) (bool, error) { return true, f.SyncData() }

func (f linuxFile) Preallocate(off, length int64) error {
	return retry(func() error { return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, off, length) })
}

func (f linuxFile) Prefetch(off, length int64) error {
	return unix.Fadvise(int(f.Fd()), off, length, unix.FADV_WILLNEED)
}

// Fallocate reserves the first length bytes, and extends the file to that size.
func (f linuxFile) Fallocate(length int64) error {
	return retry(func() error { return unix.Fallocate(int(f.Fd()), 0, 0, length) })
}

// Punch calls fallocate(2) with FALLOC_FL_PUNCH_HOLE. It refuses on btrfs, which shows the hole but
// keeps the whole extent allocated while any other part of it is in use.
func (f linuxFile) Punch(off, length int64) error {
	if onBtrfs(f.File) {
		return unix.EOPNOTSUPP
	}
	err := retry(func() error {
		return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, length)
	})
	if err == unix.EINVAL || err == unix.EPERM { // from some FUSE servers and system call filters
		return unix.EOPNOTSUPP
	}
	return err
}

func onBtrfs(f *os.File) bool {
	var fs unix.Statfs_t
	return unix.Fstatfs(int(f.Fd()), &fs) == nil && uint32(fs.Type) == unix.BTRFS_SUPER_MAGIC
}

// CopiesOnWrite reports whether dir is on btrfs, ZFS or bcachefs.
func (osFS) CopiesOnWrite(dir string) bool {
	const zfsMagic = 0x2fc12fc1
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return false
	}
	return slices.Contains([]uint32{unix.BTRFS_SUPER_MAGIC, zfsMagic, unix.BCACHEFS_SUPER_MAGIC}, uint32(fs.Type))
}

// IsInMemory reports whether a directory of the operating system is known to be on a tmpfs.
func IsInMemory(dir string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(dir, &fs) == nil && uint32(fs.Type) == unix.TMPFS_MAGIC
}

// These are the ioctl(2) requests BTRFS_IOC_START_SYNC and BTRFS_IOC_WAIT_SYNC.
const btrfsStartCommit, btrfsAwaitCommit = 0x80089418, 0x40089416

// SettleUsage commits the transaction of btrfs, which otherwise updates its usage only every 30 s.
// Unlike syncfs(2), that does not write the dirty pages of other programs.
func (osFS) SettleUsage(dir string) {
	d, err := os.Open(dir)
	if err != nil {
		return
	}
	defer d.Close()
	if onBtrfs(d) && unix.IoctlSetInt(int(d.Fd()), btrfsStartCommit, 0) == nil {
		_ = unix.IoctlSetInt(int(d.Fd()), btrfsAwaitCommit, 0) // the usage is then only late
	}
}

// vectorMax is the maximum number of buffers in one system call (IOV_MAX).
const vectorMax = 1024

// WriteVAt calls pwritev(2) until all buffers are written.
func (f linuxFile) WriteVAt(bufs [][]byte, off int64) (int, error) {
	total, rest := 0, consumeBuffers(slices.Clone(bufs), 0)
	for len(rest) > 0 {
		n := 0
		err := retry(func() (err error) {
			n, err = unix.Pwritev(int(f.Fd()), rest[:min(len(rest), vectorMax)], off+int64(total))
			return err
		})
		if err == nil && n == 0 {
			err = io.ErrShortWrite
		}
		if err != nil {
			return total, &os.PathError{Op: "pwritev", Path: f.Name(), Err: err}
		}
		total += n
		rest = consumeBuffers(rest, n)
	}
	return total, nil
}

// consumeBuffers removes the first n bytes from bufs, and any empty buffers that then come first.
func consumeBuffers(bufs [][]byte, n int) [][]byte {
	for len(bufs) > 0 && n >= len(bufs[0]) {
		n -= len(bufs[0])
		bufs = bufs[1:]
	}
	if n > 0 {
		bufs[0] = bufs[0][n:]
	}
	return bufs
}

func retry(op func() error) error {
	for {
		if err := op(); err != unix.EINTR {
			return err
		}
	}
}

func tryFlock(f File) error {
	return retry(func() error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) })
}

func isLocked(err error) bool { return err == unix.EWOULDBLOCK }

// Map maps the first length bytes for reading.
func (f linuxFile) Map(length int64) ([]byte, func() error, error) {
	b, err := unix.Mmap(int(f.Fd()), 0, int(length), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, nil, err
	}
	return b, func() error { return unix.Munmap(b) }, nil
}

// disableReadahead advises the kernel of random access to a mapping, so that a page fault reads
// only the page that is needed.
func disableReadahead(mapped []byte) { _ = unix.Madvise(mapped, unix.MADV_RANDOM) } // a failure only leaves readahead on

// ReadCached calls preadv2(2) with RWF_NOWAIT.
func (f linuxFile) ReadCached(p []byte, off int64) (n int) {
	if c, err := f.SyscallConn(); err == nil { // Control keeps the descriptor open during the call
		_ = c.Control(func(fd uintptr) { n, _ = unix.Preadv2(int(fd), [][]byte{p}, off, unix.RWF_NOWAIT) })
	}
	return max(n, 0)
}

// DropCache calls posix_fadvise(2) with POSIX_FADV_DONTNEED.
func (f linuxFile) DropCache() {
	if c, err := f.SyscallConn(); err == nil {
		_ = c.Control(func(fd uintptr) { _ = unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED) })
	}
}

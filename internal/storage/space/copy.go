package space

import (
	"fmt"
	"syscall"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// CopyHeadroom returns what a copy of the metadata must leave free on a disk of the given size. The
// Raft log needs that for its next segments, and a database for the files that it writes when it is
// opened. A failure of either ends the process.
func CopyHeadroom(disk int64) int64 { return min(max(disk/300, 4*mib), 32*mib, disk/8) }

// NoRoom is the cause of the refusal of a copy of the metadata that does not fit.
type NoRoom struct {
	Dir          string
	Needed, Free int64
}

// Lacking returns how much more space must be free.
func (e NoRoom) Lacking() int64 { return e.Needed - e.Free }

func (e NoRoom) Error() string {
	return fmt.Sprintf("no space for a copy of the metadata in %s: it needs %s, so %s more must be free on that disk",
		e.Dir, mibText(e.Needed), mibText(e.Lacking()))
}

// Unwrap makes the refusal count as the full disk that it prevents.
func (NoRoom) Unwrap() error { return syscall.ENOSPC }

// CheckCopy returns errs.StorageFull, caused by NoRoom, unless the disk of dir has room for a copy
// of the given size and for CopyHeadroom. A disk that does not report its size passes.
func CheckCopy(fs vfs.FS, dir string, size int64) error {
	u, err := fs.GetDiskUsage(dir)
	known := err == nil && u.TotalBytes > 0
	cause := NoRoom{Dir: dir, Needed: size + CopyHeadroom(int64(u.TotalBytes)), Free: int64(u.AvailBytes)}
	if known && cause.Lacking() > 0 {
		return errs.WrapKind("space.CheckCopy", errs.StorageFull, cause)
	}
	return nil
}

package node

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"

	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/storage/space"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// spoolName is the name that a spool file has for a moment. A crash can leave it on an empty file,
// which the next one replaces.
const spoolName = "spool.tmp"

// spoolDir creates the files for the gateway's slow clients, on the disk with the most room.
type spoolDir struct {
	b    *backend
	path string // the data directory, for a node with one disk

	naming throttle.Mutex // guards spoolName
}

// spoolDisk is a data directory that may take spool files.
type spoolDisk struct {
	fs      vfs.FS
	path    string
	reserve func(total uint64) uint64
}

type spoolFile struct {
	vfs.File
	spoolDisk
}

// Room returns the free bytes above the reserve, or 0 if they are unknown.
func (d spoolDisk) Room() int64 {
	u, err := d.fs.GetDiskUsage(d.path)
	if err != nil {
		return 0
	}
	return int64(u.AvailBytes) - int64(d.reserve(u.TotalBytes))
}

// disks returns the data directories that respond.
func (s *spoolDir) disks() (all []spoolDisk) {
	volumes := s.b.own()
	if len(volumes) == 0 {
		return []spoolDisk{{s.b.opt.files(), s.path, s.reserveWithoutVolume}}
	}
	for _, v := range volumes {
		switch {
		case v.disk == nil:
			all = append(all, spoolDisk{v.fs, s.path, v.Reserve})
		case !v.failed() && !v.disk.FS.Stalled():
			all = append(all, spoolDisk{v.fs, v.disk.Path, v.Reserve})
		}
	}
	return all
}

func (s *spoolDir) reserveWithoutVolume(total uint64) uint64 {
	if c := s.b.openedCoord.Load(); c != nil {
		return c.Reserve(total)
	}
	return uint64(cmp.Or(s.b.cfg.VolumeReserve, space.Reserve(int64(total), 0)))
}

// Create implements payload.SpoolDir.
func (s *spoolDir) Create() (payload.SpoolFile, error) {
	var best spoolDisk
	var most int64
	for _, d := range s.disks() {
		if room := d.Room(); room > most && !s.takesLimitedMemory(d) {
			best, most = d, room
		}
	}
	if most == 0 {
		return nil, errs.E("", errs.StorageFull, "no data directory is on a disk with free space above its reserve")
	}
	s.naming.Lock()
	defer s.naming.Unlock()
	f, err := createUnnamed(best.fs, filepath.Join(best.path, spoolName))
	if err != nil {
		return nil, err
	}
	return spoolFile{f, best}, nil
}

// takesLimitedMemory reports whether the files on a disk may count toward a memory limit.
func (s *spoolDir) takesLimitedMemory(d spoolDisk) bool {
	return s.b.opt.FS == nil && memlimit.Bytes() != memlimit.None && vfs.IsInMemory(d.path)
}

func createUnnamed(fs vfs.FS, name string) (vfs.File, error) {
	if err := fs.Remove(name); err != nil && !vfs.IsNotExist(err) {
		return nil, err
	}
	f, err := vfs.OpenFile(fs, name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	if err := fs.Remove(name); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

package disks

import (
	"errors"
	"fmt"
	"os"
	"path"

	"minikv/internal/vfs"
)

// A copy that was put back from a backup is intact, and the DISKS beside it still calls it current.
// To tell it (K9), each start and each clean stop leaves a stamp in the copies, and then the same
// one in the record. A stamp is an empty file, so no bad sector can change it.
//
// A release that does not know stamps drops the one in the record, and with it the check.
const stampFormat = "STAMP-%d-%d"

func parseStamp(name string) (g Generation, ok bool) {
	_, err := fmt.Sscanf(name, stampFormat, &g.Epoch, &g.Change)
	return g, err == nil
}

// stamp replaces the stamp of the copies, and returns the one for the record. After a failure, as
// on a full disk, that is the previous one.
func (s *Set) stamp(m *Mirror) Generation {
	r := s.Record()
	names, err := m.List(MetadataDir)
	if err != nil {
		return r.Stamp
	}
	name := fmt.Sprintf(stampFormat, r.Generation.Epoch, r.Generation.Change)
	f, err := vfs.OpenFile(m, path.Join(MetadataDir, name), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil || errors.Join(f.Sync(), f.Close(), vfs.SyncDir(m, MetadataDir)) != nil {
		return r.Stamp
	}
	for _, old := range names {
		if _, ok := parseStamp(old); ok && old != name {
			_ = m.Remove(path.Join(MetadataDir, old)) // or the next start does
		}
	}
	return r.Generation
}

// newestStamp returns the stamp of the copy on a disk, or zero.
func (d *Disk) newestStamp() (newest Generation) {
	names, _ := d.FS.List(d.name(MetadataDir)) // a copy that cannot be listed is not used either
	for _, name := range names {
		if g, ok := parseStamp(name); ok && g.compare(newest) > 0 {
			newest = g
		}
	}
	return newest
}

// isRolledBack reports whether the copy on a disk is older than the record says.
func (s *Set) isRolledBack(d *Disk) bool { return d.newestStamp().compare(s.Record().Stamp) < 0 }

var errRolledBack = errors.New("it was put back from an older copy, and lacks the writes since")

package disks

import (
	"errors"
	"fmt"
	"os"
	"path"

	"minikv/internal/vfs"
)

// stampFormat is the file name of a stamp, which detects a copy of the metadata that was rolled
// back to a backup (K9). Such a copy is intact, and the DISKS file next to it still lists it as
// current. Each start and each clean stop therefore writes a new stamp to the copies, and then the
// same stamp to the record. A stamp is an empty file, so no bad sector can change it.
//
// A release that does not know stamps drops the stamp from the record, which disables the check.
const stampFormat = "STAMP-%d-%d"

func parseStamp(name string) (g Generation, ok bool) {
	_, err := fmt.Sscanf(name, stampFormat, &g.Epoch, &g.Change)
	return g, err == nil
}

// stamp writes a new stamp to all copies of the metadata, and returns the stamp to store in the
// record. If writing fails, for example on a full disk, it returns the previous stamp.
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
			_ = m.Remove(path.Join(MetadataDir, old)) // If this fails, the next start removes the old stamp.
		}
	}
	return r.Generation
}

// newestStamp returns the stamp of the disk's copy of the metadata, or zero if it has none.
func (d *Disk) newestStamp() (newest Generation) {
	names, _ := d.FS.List(d.name(MetadataDir)) // A copy that cannot be listed is not used anyway.
	for _, name := range names {
		if g, ok := parseStamp(name); ok && g.compare(newest) > 0 {
			newest = g
		}
	}
	return newest
}

// isRolledBack reports whether the disk's copy of the metadata has an older stamp than the record,
// which means that an older copy was put back.
func (s *Set) isRolledBack(d *Disk) bool { return d.newestStamp().compare(s.Record().Stamp) < 0 }

var errRolledBack = errors.New("it was put back from an older copy, and lacks the writes since")

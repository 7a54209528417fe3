package consensus

import (
	"strings"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// quarantine takes a damaged snapshot out of the list, and keeps it for people.
func (s *snapshotStore) quarantine(id string) error { return s.rename(id, id+badSuffix) }

// takeBack puts snapshots that are whole back into the list, and says whether there were any. The
// first release set aside what it could not read for whatever reason, such as a newer format.
func (s *snapshotStore) takeBack() (bool, error) {
	const op = "consensus.takeBack"
	names, err := s.fs.List(s.dir)
	if err != nil {
		return false, errs.Wrap(op, err)
	}
	found := false
	for _, name := range names {
		id, aside := strings.CutSuffix(name, badSuffix)
		if !aside {
			continue
		}
		m, err := s.readMetaIn(name, id)
		if err == nil {
			err = s.checkSize(name, m)
		}
		if errs.Is(err, errs.Corrupt) || vfs.IsNotExist(err) {
			continue
		}
		if err == nil {
			err = s.rename(name, id)
		}
		if err != nil {
			return found, errs.Wrap(op, err)
		}
		found = true
	}
	return found, nil
}

// checkSize says errs.Corrupt when files of the snapshot in the folder are missing or cut.
func (s *snapshotStore) checkSize(folder string, m *raft.SnapshotMeta) error {
	size, err := tarSize(s.fs, s.fs.PathJoin(s.dir, folder, snapshotDB))
	if err == nil && size != m.Size {
		err = errs.E("consensus.checkSize", errs.Corrupt, "the snapshot has %d bytes, not %d", size, m.Size)
	}
	return err
}

func (s *snapshotStore) rename(from, to string) error {
	if err := s.fs.Rename(s.fs.PathJoin(s.dir, from), s.fs.PathJoin(s.dir, to)); err != nil {
		return err
	}
	return vfs.SyncDir(s.fs, s.dir)
}

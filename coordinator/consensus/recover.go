package consensus

import (
	"fmt"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// recover brings the state up to the newest snapshot (C4), and checks that the log continues from
// that snapshot.
func (n *Node) recover() error {
	const op = "consensus.recover"
	newest, err := n.restoreNewest()
	if err != nil {
		return err
	}
	first, err := n.log.FirstIndex()
	if err != nil {
		return err
	}
	if first > newest+1 || first+newest == 0 { // a snapshot is missing, or the directory is new
		if found, err := n.snaps.takeBack(); err != nil {
			return err
		} else if found {
			if newest, err = n.restoreNewest(); err != nil {
				return err
			}
		}
	}
	if err := n.log.alignWithSnapshot(n.snaps.newest()); err != nil {
		return err
	}
	if first, err = n.log.FirstIndex(); err != nil {
		return err
	}
	at, err := n.state.covered()
	if err != nil {
		return err
	}
	if first > newest+1 {
		return errs.E(op, errs.Corrupt, "the Raft log begins at entry %d, the newest usable snapshot ends at %d", first, newest)
	}
	if first == 0 && newest == 0 && at > 0 {
		return errs.E(op, errs.Corrupt, "the metadata is at entry %d, but the Raft log is missing", at)
	}
	if first == 0 && n.opts.Transport != nil { // a crash may have interrupted fsm.Restore
		n.snaps.dropFallback()
	}
	return nil
}

// restoreNewest restores the newest snapshot if the state is behind it, and returns the snapshot's
// index. It quarantines damaged snapshots. Raft then uses the next older snapshot, so the log must
// reach back to that one. Any other failure, such as a full disk or a permission error, does not
// mean that the snapshot is damaged, and aborts the start.
func (n *Node) restoreNewest() (uint64, error) {
	const op = "consensus.recover"
	at, err := n.state.covered()
	if err != nil {
		return 0, errs.Wrap(op, err)
	}
	ids, err := n.snaps.ids()
	if err != nil {
		return 0, errs.Wrap(op, err)
	}
	for _, id := range ids {
		m, err := n.snaps.readMeta(id)
		if err == nil && at < m.Index {
			err = n.restoreOne(m)
		}
		if err == nil {
			return m.Index, nil
		}
		if !errs.Is(err, errs.Corrupt) {
			return 0, errs.Wrap(op, fmt.Errorf("snapshot %s: %w", id, err))
		}
		n.opts.Log.Error("moved a damaged snapshot aside", zap.String("id", id), zap.Error(err))
		if err := n.snaps.quarantine(id); err != nil {
			return 0, errs.Wrap(op, err)
		}
	}
	return 0, nil
}

func (n *Node) restoreOne(m *raft.SnapshotMeta) error {
	if err := n.snaps.checkSize(m.ID, m); err != nil {
		return err
	}
	if _, err := n.snaps.verifiedMeta(m.ID); err != nil {
		return err
	}
	// A process that was killed may not have synced the snapshot's name.
	if err := vfs.SyncDir(n.snaps.fs, n.snaps.dir); err != nil {
		return err
	}
	return n.state.restore(n.snaps.database(m.ID), m.Index)
}

var keyCurrentTerm = []byte("CurrentTerm") // the key that hashicorp/raft uses

// bootstrap makes this node the only voter of a new group, unless it already has Raft state.
func (n *Node) bootstrap(conf *raft.Config, trans raft.Transport) error {
	if err := n.forgetUnusedTerm(); err != nil {
		return err
	}
	used, err := raft.HasExistingState(n.log, n.log, n.snaps)
	if err != nil || used {
		return err
	}
	return raft.BootstrapCluster(conf, n.log, n.log, n.snaps, trans, raft.Configuration{
		Servers: []raft.Server{{Suffrage: raft.Voter, ID: n.id, Address: trans.LocalAddr()}},
	})
}

// forgetUnusedTerm undoes an interrupted bootstrap. Raft stores term 1 before the entry that names
// the voters, and after a crash between the two writes it would treat the unused directory as
// initialized.
func (n *Node) forgetUnusedTerm() error {
	last, err := n.log.LastIndex()
	if err != nil || last > 0 || n.newestSnapshot() > 0 {
		return err
	}
	if at, err := n.state.covered(); err != nil || at > 0 {
		return err
	}
	if term, err := n.log.GetUint64(keyCurrentTerm); err != nil || term != 1 {
		return err
	}
	return n.log.SetUint64(keyCurrentTerm, 0)
}

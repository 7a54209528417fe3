package node

import (
	"go.uber.org/zap"

	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/node/datadir"
	"minikv/internal/object"
)

// A cluster that has lost its coordinators looks like one at its first start, and its volumes are
// empty if all objects were inline. Each node therefore remembers that it was a member, and such a
// node keeps a new store from being founded (E5 in package membership).

// recallMembership sets b.wasMember from the data directory. It must be called after the volumes
// are opened and before the coordinator is. hadVolume says whether the volume of a node with one
// disk existed before this start.
func (b *backend) recallMembership(hadVolume bool) error {
	founded, err := b.dir.Founded()
	if err != nil {
		return err
	}
	hasCoordinator, err := b.dir.HasCoordinator()
	if err != nil {
		return err
	}
	membership := b.dir.Membership()
	inferred := membership == datadir.Unrecorded && b.seemsToHaveJoined(hadVolume, hasCoordinator)
	if founded || inferred || membership == datadir.Joined {
		b.markJoined()
	}
	return nil
}

// seemsToHaveJoined judges the directory of a release that recorded no membership. When in doubt
// it returns true, because a new cluster that waits loses nothing.
func (b *backend) seemsToHaveJoined(hadVolume, hasCoordinator bool) bool {
	// A volume's format is raised when it joins, and earlier only with several disks or a named code.
	formatTells := hadVolume && b.diskSet == nil && !b.cfg.Disks.NamesCode() && b.cfg.Has(config.RoleVolume)
	if formatTells && b.own()[0].Format() >= object.VolumeFormatPieces {
		return true
	}
	if b.cfg.Has(config.RoleCoordinator) { // a coordinator that is still there speaks for itself
		return !hasCoordinator
	}
	return !formatTells
}

// markJoined records that this node is or was a member. A full disk must not keep it from serving,
// so a failure is only logged.
func (b *backend) markJoined() {
	b.wasMember.Store(true)
	if err := b.dir.MarkJoined(); err != nil {
		b.log.Warn("cannot write the JOINED marker", zap.Error(err))
	}
}

// refuseFormerMember returns errs.Conflict if a single process would create a store in the
// directory of a cluster node.
func refuseFormerMember(dir *datadir.Dir) error {
	if dir.Membership() == datadir.NeverJoined {
		return nil
	}
	if there, err := dir.HasMetadata(); there || err != nil {
		return err
	}
	return errs.E("node.Open", errs.Conflict, "%s belonged to a cluster, and has no metadata: set --node and --cluster or --join as before, "+
		"or restore a backup (minikv restore). For a new, empty store, use an empty data directory", dir.Path)
}

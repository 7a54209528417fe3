package meta

import (
	"slices"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// removeLost marks permanently lost volumes as removed, in a cluster that is being restored from a
// backup.
func removeLost(db *kv.DB, b *kv.Batch, lost []uint32) error {
	left := 0
	err := scanTable(db, []byte{tableVolumes}, func(_, v []byte) (bool, error) {
		row := new(metapb.VolumeRow)
		if err := decodeRow(v, row); err != nil {
			return false, err
		}
		if row.State != VolumeRemoved && !slices.Contains(lost, row.Number) {
			left++
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	if left == 0 {
		return errs.E("meta.Rebase", errs.Invalid, "no volume would be left")
	}
	for _, number := range lost {
		row := new(metapb.VolumeRow)
		found, err := load(db, volumeKey(number), row)
		if err != nil {
			return err
		}
		if !found {
			return errs.E("meta.Rebase", errs.Invalid, "there is no volume %d", number)
		}
		row.State, row.Silent = VolumeRemoved, false
		if err := putRow(b, volumeKey(number), row); err != nil {
			return err
		}
	}
	return nil
}

// withoutLost removes the lost volumes from a shard of a cluster that is being restored. The shard
// gets new members once the cluster runs. No quorum of the former members is needed, because no
// process of the old cluster can write to the restored one.
//
// A move in progress is canceled. Its joining volumes are kept as leaving ones, because they may
// have blobs that otherwise only lost volumes had. A shard that has lost all members stays
// unchanged, and cannot be read.
func withoutLost(row *metapb.ShardRow, lost []uint32, epoch uint64) {
	gone := func(v uint32) bool { return slices.Contains(lost, v) }
	members := slices.DeleteFunc(slices.Clone(row.Members), gone)
	unaffected := len(members) == len(row.Members) && !slices.ContainsFunc(row.Joining, gone)
	if len(members) == 0 || unaffected {
		return
	}
	row.Leaving = slices.DeleteFunc(slices.Concat(row.Leaving, row.Joining), func(v uint32) bool {
		return gone(v) || slices.Contains(members, v)
	})
	row.Members, row.Joining = members, nil
	row.FlippedEpoch = epoch
}

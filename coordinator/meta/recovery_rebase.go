package meta

import (
	"encoding/binary"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// The range of plausible clock readings in Unix seconds, 2026 to 2099, and the highest epoch that a
// restore may choose. The index of a volume stores epochs in 32 bits, and a bucket ID stores a log
// index in 48 bits, so there is room until 2106.
const (
	plausibleSecondsMin = 1767225600
	plausibleSecondsMax = 4102444800
	epochLast           = 1<<32 - 1<<20 // leaves room for a century of hourly epochs
)

// firstEpoch returns the epoch at which a restored cluster begins, normally the current Unix
// second. Another cluster may have been restored from the same backup or an older one, and volumes
// and gateways may have seen its epochs and IDs. That cluster began at an earlier second, and its
// epoch rises only hourly, so the new epoch is higher.
//
// If the clock is implausible or not above used, the highest epoch of the backup, some clock is
// wrong. firstEpoch then picks a random epoch above used instead of failing, because a restore is
// an emergency.
func firstEpoch(used uint64, seconds int64, random uint32) (uint64, error) {
	if seconds >= plausibleSecondsMin && seconds < plausibleSecondsMax && uint64(seconds) > used {
		return uint64(seconds), nil
	}
	next := used + 1<<16 + uint64(random>>8)
	if next > epochLast {
		return 0, errs.E("meta.Rebase", errs.LimitExceeded, "the backup has used epoch %d; there is no room above it", used)
	}
	return next, nil
}

// entriesBits is how far a restore shifts the first epoch left to get the first log index. That
// leaves 65,536 entries for each second, which no log reaches.
const entriesBits = 16

// RestoredIndexMin is a log index that only restored stores exceed.
const RestoredIndexMin = plausibleSecondsMin << entriesBits

// Rebase turns the rows in db, which come from a backup, into those of a new cluster. The old
// cluster may have continued after the backup, and its coordinators, in-flight requests and shard
// tables must never be mistaken for those of the new one. The new cluster therefore has a new ID,
// no sessions, and higher epochs than were ever used. The applied index rises with the epoch,
// because the IDs of buckets and versions are positions in the log.
//
// id must be random, seconds is the current Unix time, and lost has the numbers of the volumes that
// are permanently lost.
func Rebase(db *kv.DB, id []byte, seconds int64, lost ...uint32) error {
	const op = "meta.Rebase"
	c := new(metapb.ClusterRow)
	found, err := load(db, clusterKey, c)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if !found || len(id) != idLen {
		return errs.E(op, errs.Invalid, "there is no cluster in it")
	}
	index, term, err := db.Applied()
	if err != nil {
		return errs.Wrap(op, err)
	}
	epoch, err := firstEpoch(max(c.Epoch, index>>entriesBits), seconds, binary.BigEndian.Uint32(id))
	if err != nil {
		return err
	}
	ahead := epoch - c.Epoch
	c.Id, c.Epoch = id, epoch
	// Objects that were written, and perhaps locked, after the backup have no rows. Keep protects
	// their blobs from garbage collection.
	c.Keep = true
	// The data of the histories may have been deleted since the backup.
	if endsHistoryAtRebase.at(c.Level) && !c.Loaded {
		c.HistoryFloor = &metapb.Moment{Stamp: stamp(epoch<<entriesBits, 0, 0), TimeMs: seconds * msPerSecond}
	}
	c.RestoredWithData = c.Loaded && recordsRestoredData.at(c.Level)
	c.Isolated, c.Loaded = c.Isolated || c.Loaded, false
	// A gateway may outlive the restore with cached permissions that are newer than the backup.
	// Invalidate them, even if the backup has no identities.
	c.IdentityIndex = epoch << entriesBits
	c.IdentityFloor = c.IdentityIndex
	b := db.NewBatch()
	if err := writeRebased(db, b, c, term, ahead, lost); err != nil {
		b.Close()
		return errs.Wrap(op, err)
	}
	return errs.Wrap(op, b.Commit())
}

// writeRebased adds to b the new cluster's row c, and the changes of other rows that Rebase needs.
// term is the Raft term of the backup, and ahead is by how much the cluster's epoch has risen.
func writeRebased(db *kv.DB, b *kv.Batch, c *metapb.ClusterRow, term, ahead uint64, lost []uint32) error {
	index := c.Epoch << entriesBits
	if err := putRow(b, clusterKey, c); err != nil {
		return err
	}
	if err := b.SetApplied(index, term); err != nil {
		return err
	}
	dropLost := func(row *metapb.ShardRow) { withoutLost(row, lost, c.Epoch) }
	if err := rebaseShards(db, b, ahead, dropLost); err != nil {
		return err
	}
	if len(lost) > 0 {
		if err := removeLost(db, b, lost); err != nil {
			return err
		}
	}
	// Requests to the old cluster must find no session in the new one.
	for _, table := range []byte{tableSessions, tableResults} {
		if err := b.DeleteRange([]byte{table}, prefixEnd([]byte{table})); err != nil {
			return err
		}
	}
	if err := forgetSessions(db, b); err != nil {
		return err
	}
	// Background work would act on outdated rows, so it waits for the operator.
	if err := pauseExpiry(db, b); err != nil {
		return err
	}
	if err := releaseWorkers(db, b); err != nil {
		return err
	}
	if err := pauseConversion(db, b); err != nil {
		return err
	}
	if err := endTimeline(db, b); err != nil {
		return err
	}
	// This follows releaseWorkers, because it overwrites the rows of the pairs' workers.
	return rebasePairs(db, b, c.Id, index)
}

func rebaseShards(db *kv.DB, b *kv.Batch, ahead uint64, change func(*metapb.ShardRow)) error {
	return scanTable(db, []byte{tableShards}, func(k, v []byte) (bool, error) {
		row := new(metapb.ShardRow)
		if err := decodeRow(v, row); err != nil {
			return false, err
		}
		row.Epoch += ahead
		change(row)
		return true, putRow(b, append([]byte(nil), k...), row)
	})
}

// forgetSessions resets the session counter, since Rebase deletes all sessions.
func forgetSessions(db *kv.DB, b *kv.Batch) error {
	stats := new(metapb.StatsAnswer)
	if found, err := load(db, statsKey, stats); err != nil || !found {
		return err
	}
	stats.Sessions = 0
	return putRow(b, statsKey, stats)
}

func putRow(b *kv.Batch, key []byte, m proto.Message) error {
	v, err := marshal.Marshal(m)
	if err != nil {
		return err
	}
	return b.Set(key, v)
}

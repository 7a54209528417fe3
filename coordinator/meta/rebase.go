package meta

import (
	"cmp"
	"encoding/binary"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// What a clock may say that is believed: 2026 to 2099, in Unix seconds. Epochs have 32 bits in the
// index of a volume, and entries have 48 in the ids of buckets, so there is room until 2106.
const (
	plausibleSecondsMin = 1767225600
	plausibleSecondsMax = 4102444800
	epochLast           = 1<<32 - 1<<20 // leaves a century of hours
)

// firstEpoch is where a restored cluster begins: at the Unix seconds. Another cluster may have been
// restored from the same backup, or from an older one, and volumes and gateways have seen its
// epochs and ids. Those began at an earlier second, and epochs tick hourly. If this second is not
// above what the backup has used, some clock was wrong. Then it is a chance number above that: a
// restore is an emergency, and no time to refuse.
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

// entriesBits is how many bits of an index are for the entries of one second: no log has 65,536 in
// one.
const entriesBits = 16

// Rebase makes the rows of db those of another cluster that begins where this one stood. A backup
// is the state of then, and what came after it is another history: coordinators, requests on their
// way and shard tables of the old one must never be taken for the restored one's. So it has a new
// id, which is random, no sessions, and epochs above all that were ever used. The applied index
// rises with the epoch, because ids of buckets and versions are places in the log. seconds are the
// Unix time, lost the numbers of volumes that will never be back.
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
	b := db.NewBatch()
	ahead := epoch - c.Epoch
	c.Id, c.Epoch = id, epoch
	c.Keep = true // what was written, and perhaps locked, after the backup has no row
	if len(lost) > 0 {
		c.Level = max(c.Level, levelFewerMembers)
	}
	if c.Level >= object.LevelSoftDelete { // the bytes of the history may be gone since the backup
		c.HistoryFloor = &metapb.Moment{Stamp: stamp(epoch<<entriesBits, 0, 0), TimeMs: seconds * msPerSecond}
	}
	// A gateway may outlive the restore with rules that came after the backup, if that has none, too.
	c.IdentityIndex = epoch << entriesBits
	c.IdentityFloor = c.IdentityIndex
	if err = putRow(b, clusterKey, c); err == nil {
		err = b.SetApplied(epoch<<entriesBits, term)
	}
	if err == nil {
		err = rebaseShards(db, b, ahead, func(row *metapb.ShardRow) { withoutLost(row, lost, epoch) })
	}
	if err == nil && len(lost) > 0 {
		err = removeLost(db, b, lost)
	}
	for _, table := range []byte{tableSessions, tableResults} {
		if err == nil {
			err = b.DeleteRange([]byte{table}, prefixEnd([]byte{table}))
		}
	}
	if err == nil {
		err = forgetSessions(db, b)
	}
	if err == nil {
		err = pauseExpiry(db, b)
	}
	if err == nil {
		err = releaseWorkers(db, b)
	}
	if err == nil {
		err = cmp.Or(endTimeline(db, b), rebasePairs(db, b, id, epoch<<entriesBits))
	}
	if err != nil {
		b.Close()
		return errs.Wrap(op, err)
	}
	return errs.Wrap(op, b.Commit())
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

// forgetSessions keeps the count of sessions right.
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

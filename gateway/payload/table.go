package payload

import (
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// table is a validated view of the shard table in one version of the layout.
type table struct {
	l       *metapb.Layout
	pool    *metapb.PoolRow
	durable bool // the fsync policy requires blobs to be synced before they count
}

// poolNumber is the number of the replicated pool. Every run's base id has this pool.
const poolNumber = 0

// tableOf returns the table of a layout, or errs.Unavailable if the layout has no complete shard
// table.
func tableOf(l *metapb.Layout) (table, error) {
	const op = "payload.tableOf"
	if l == nil || len(l.Pools) == 0 {
		return table{}, errs.E(op, errs.Unavailable, "the cluster has no pool yet")
	}
	p := l.Pools[poolNumber]
	if p.Shards == 0 || p.BlobSize == 0 || p.Replication == 0 || len(l.Shards) != int(p.Shards) {
		return table{}, errs.E(op, errs.Unavailable, "the shard table is incomplete")
	}
	f := l.GetCluster().GetFsync()
	return table{l: l, pool: p, durable: f != "interval" && f != "never"}, nil
}

// shard returns the row of a blob's shard. It returns nil for a piece whose pool is not in the
// table.
func (t *table) shard(id object.BlobID) *metapb.ShardRow {
	if id.Coded() {
		return layout.Of(t.l, id)
	}
	return t.l.Shards[id.Shard(t.pool.Shards)]
}

// version returns a number that changes when the blob's shard, or any slot of its stripe, moves.
func (t *table) version(id object.BlobID) (sum uint64) {
	if !id.Coded() {
		return t.shard(id).Epoch
	}
	for _, row := range layout.Group(t.l, id.Shard(t.pool.Shards)) {
		sum += row.Epoch
	}
	return sum
}

func (t *table) epoch() uint64 { return t.l.GetCluster().GetEpoch() }

// multiVolume reports whether blobs may have more than one replica, now or before the write ends.
func (t *table) multiVolume() bool { return t.pool.Replication > 1 || len(t.l.Volumes) > 1 }

// hasMajority reports whether the volumes for which has returns true are a majority of the shard's
// current members and, during a move, also of its members after the move. The counts come from the
// shard's row and not from the pool, because shards adopt a new replication factor one at a time.
func (t *table) hasMajority(row *metapb.ShardRow, has func(volume uint32) bool) bool {
	var now, then int // the volumes that count, among the current and the future members
	var stay int      // the number of future members
	for _, v := range row.Members {
		stays := !slices.Contains(row.Leaving, v)
		if stays {
			stay++
		}
		if has(v) {
			now++
			if stays {
				then++
			}
		}
	}
	for _, v := range row.Joining {
		if !slices.Contains(row.Members, v) {
			stay++
			if has(v) {
				then++
			}
		}
	}
	return now >= quorum(len(row.Members)) && then >= quorum(stay)
}

// spans is layout.Spans for the shard's current members, and for its members after a move. Both
// count, because the move may either end or be canceled.
func (t *table) spans(row *metapb.ShardRow, has, could func(volume uint32) bool) bool {
	if !layout.Spans(t.l, row.Members, has, could) {
		return false
	}
	if len(row.Joining)+len(row.Leaving) == 0 {
		return true
	}
	leaves := func(v uint32) bool { return slices.Contains(row.Leaving, v) }
	next := slices.DeleteFunc(writers(make([]uint32, 0, 4), row), leaves)
	return layout.Spans(t.l, next, has, could)
}

// quorum returns how many of n replicas must have a blob.
func quorum(n int) int { return n/2 + 1 }

// writers appends to dst the volumes on which a blob of the shard is prepared: the members and the
// joining volumes.
func writers(dst []uint32, row *metapb.ShardRow) []uint32 {
	dst = append(dst, row.Members...)
	for _, v := range row.Joining {
		if !slices.Contains(dst, v) {
			dst = append(dst, v)
		}
	}
	return dst
}

// readers appends to dst the volumes that may have a blob of the shard, with the leaving volumes
// last.
func readers(dst []uint32, row *metapb.ShardRow) []uint32 {
	for _, v := range row.Members {
		if !slices.Contains(row.Leaving, v) {
			dst = append(dst, v)
		}
	}
	for _, more := range [2][]uint32{row.Joining, row.Leaving} {
		for _, v := range more {
			if !slices.Contains(dst, v) {
				dst = append(dst, v)
			}
		}
	}
	return dst
}

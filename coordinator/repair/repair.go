package repair

import (
	"context"
	"time"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/internal/stripe"
	"minikv/proto/metapb"
)

// Volumes does what volumes are asked for. Rows say where they are.
type Volumes interface {
	// Fetch has a volume get blobs from others; each has its own outcome. At most object.FetchBlobsMax
	// and object.CareBytesMax, from at most object.FetchSourcesMax sources.
	Fetch(ctx context.Context, to *metapb.VolumeRow, wants []object.Want, sources []*metapb.VolumeRow) ([]object.Fetched, error)
	// Check asks a volume what it has of blobs: at most object.CheckBlobsMax; deep,
	// object.CareBytesMax.
	Check(ctx context.Context, at *metapb.VolumeRow, c object.Check) (object.Checked, error)
	// List gives up to limit blobs of a volume after the given one; fewer mean the end.
	List(ctx context.Context, at *metapb.VolumeRow, after object.BlobID, limit int) ([]object.BlobInfo, error)
	// ListShard is List of one shard.
	ListShard(ctx context.Context, at *metapb.VolumeRow, shard, shards uint32, after object.BlobID, limit int) ([]object.BlobInfo, error)
	// ListPrepared is List of blobs that the volume does not know to be committed.
	ListPrepared(ctx context.Context, at *metapb.VolumeRow, after object.BlobID, limit int) ([]object.BlobInfo, error)
	// Digests tells what a volume holds of each of so many shards.
	Digests(ctx context.Context, at *metapb.VolumeRow, shards uint32) ([]object.ShardDigest, error)
}

// topology is a layout made ready for questions.
type topology struct {
	*metapb.Layout
	volumes map[uint32]*metapb.VolumeRow
}

func readTopology(ctx context.Context, m upkeep.Metadata) (*topology, error) {
	a, err := m.Read(ctx, &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	if err != nil {
		return nil, err
	}
	t := &topology{Layout: a.GetLayout(), volumes: map[uint32]*metapb.VolumeRow{}}
	if len(t.GetCluster().GetId()) == 0 || len(t.Pools) == 0 || len(t.Shards) != int(t.Pools[0].Shards) {
		return nil, errs.E("repair.layout", errs.Unavailable, "the cluster is not initialized yet")
	}
	for _, v := range t.Volumes {
		t.volumes[v.Number] = v
	}
	return t, nil
}

// shard is the row of a blob's shard. It is empty for a piece of an unknown pool.
func (t *topology) shard(id object.BlobID) *metapb.ShardRow {
	if row := layout.Of(t.Layout, id); row != nil {
		return row
	}
	return &metapb.ShardRow{}
}

// sources are the replicas that may have a blob, but one; where to begin depends on the blob, so
// that load spreads. Leaving ones come last.
func (t *topology) sources(id object.BlobID, except uint32, usable func(uint32) bool) []uint32 {
	row := t.shard(id)
	var all []uint32
	seen := map[uint32]bool{except: true}
	for i, list := range [][]uint32{row.Members, row.Joining, row.Leaving} {
		for j := range list {
			v := list[j]
			if i == 0 {
				v = list[(j+int(id.Hash()>>40))%len(list)]
			}
			if !seen[v] && t.volumes[v] != nil && usable(v) {
				seen[v] = true
				all = append(all, v)
			}
		}
	}
	return all
}

// liveness is what is known of a blob's run.
type liveness struct {
	alive  bool
	length int64 // of the blob
}

// readLiveness reads which blobs are alive, and their lengths, in order.
func readLiveness(ctx context.Context, m upkeep.Metadata, ids []object.BlobID) ([]liveness, error) {
	q := &metapb.RunStatesQuery{}
	place := map[object.RunBase]int{}
	for _, id := range ids {
		base := id.Run()
		if _, ok := place[base]; !ok {
			place[base] = len(q.Bases)
			q.Bases = append(q.Bases, base[:])
		}
	}
	a, err := m.Read(ctx, &metapb.Query{Q: &metapb.Query_RunStates{RunStates: q}})
	if err != nil {
		return nil, err
	}
	states := a.GetRunStates().GetStates()
	if len(states) != len(q.Bases) {
		return nil, errs.E("repair.lives", errs.Other, "%d states of %d runs", len(states), len(q.Bases))
	}
	out := make([]liveness, len(ids))
	for i, id := range ids {
		s := states[place[id.Run()]]
		if s.State == meta.RunAlive {
			out[i] = livenessOf(id, s)
		}
	}
	return out, nil
}

// livenessOf finds a blob in its living run: all blobs are as long as the run's blobs are, but the
// last.
func livenessOf(id object.BlobID, s *metapb.RunState) liveness {
	before, named := layout.Position(s.Ranges, id)
	from := before * uint64(s.BlobSize)
	if !named || from >= s.Length {
		return liveness{}
	}
	return liveness{alive: true, length: int64(stripe.StoredLen(id.Code(), int(min(uint64(s.BlobSize), s.Length-from))))}
}

// Report proposes missing rows for suspects, those alive and on replicas of their shard, and
// gives how many were new.
func Report(ctx context.Context, m upkeep.Metadata, rows []*metapb.MissingRow) (int, error) {
	const op = "repair.Report"
	ids := make([]object.BlobID, 0, len(rows))
	for _, r := range rows {
		id, err := object.BlobIDFrom(r.Blob)
		if err != nil {
			return 0, errs.Wrap(op, err)
		}
		ids = append(ids, id)
	}
	known, err := readLiveness(ctx, m, ids)
	if err != nil {
		return 0, errs.Wrap(op, err)
	}
	living := rows[:0:0]
	for i, r := range rows {
		if known[i].alive {
			living = append(living, r)
		}
	}
	if len(living) == 0 {
		return 0, nil
	}
	r, err := upkeep.Propose(ctx, m, op, &metapb.Command{Op: &metapb.Command_ReportMissing{ReportMissing: &metapb.ReportMissing{Rows: living}}})
	return int(r.GetReleased().GetReleased()), err
}

// Clock is time as the queue sees it.
type Clock interface {
	Now() time.Time
	After(d time.Duration) <-chan time.Time
}

package repair

import (
	"context"
	"time"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/storage/stripe"
	"minikv/proto/metapb"
)

// Volumes is the interface through which this package calls volumes. Each volume is identified by
// its row, which has its address.
type Volumes interface {
	// Fetch makes a volume copy blobs from other volumes, and returns one outcome for each blob. A
	// call is limited to object.FetchBlobsMax blobs, object.CareBytesMax bytes and
	// object.FetchSourcesMax sources.
	Fetch(ctx context.Context, to *metapb.VolumeRow, wants []object.Want, sources []*metapb.VolumeRow) ([]object.Fetched, error)
	// Check returns a volume's verdict on each of the given blobs. A call is limited to
	// object.CheckBlobsMax blobs, and a deep check also to object.CareBytesMax bytes.
	Check(ctx context.Context, at *metapb.VolumeRow, c object.Check) (object.Checked, error)
	// List returns up to limit of a volume's blobs, starting after the given one. A shorter page marks
	// the end.
	List(ctx context.Context, at *metapb.VolumeRow, after object.BlobID, limit int) ([]object.BlobInfo, error)
	// ListShard is like List, but returns only the blobs of one shard.
	ListShard(ctx context.Context, at *metapb.VolumeRow, shard, shards uint32, after object.BlobID, limit int) ([]object.BlobInfo, error)
	// ListPrepared is like List, but returns only the blobs that the volume does not know to be
	// committed.
	ListPrepared(ctx context.Context, at *metapb.VolumeRow, after object.BlobID, limit int) ([]object.BlobInfo, error)
	// Digests returns a summary of the blobs that a volume holds in each shard. shards is the number
	// of replicated shards.
	Digests(ctx context.Context, at *metapb.VolumeRow, shards uint32) ([]object.ShardDigest, error)
}

// topology is a layout with an index of its volumes by number.
type topology struct {
	*metapb.Layout
	volumes map[uint32]*metapb.VolumeRow
}

func readTopology(ctx context.Context, m upkeep.Metadata) (*topology, error) {
	l, err := metaquery.Layout(ctx, m.Read)
	if err != nil {
		return nil, err
	}
	t := &topology{Layout: l, volumes: map[uint32]*metapb.VolumeRow{}}
	if len(t.GetCluster().GetId()) == 0 || len(t.Pools) == 0 || len(t.Shards) != int(t.Pools[0].Shards) {
		return nil, errs.E("repair.layout", errs.Unavailable, "the cluster is not initialized yet")
	}
	for _, v := range t.Volumes {
		t.volumes[v.Number] = v
	}
	return t, nil
}

// shard returns the row of a blob's shard, or an empty row for a piece of an unknown pool.
func (t *topology) shard(id object.BlobID) *metapb.ShardRow {
	if row := layout.Of(t.Layout, id); row != nil {
		return row
	}
	return &metapb.ShardRow{}
}

// sources returns the usable volumes of a blob's shard other than except: the members, then the
// joining volumes, then the leaving ones. Members come first because they should have every blob.
// A joining volume may not have received the blob yet, and a former member may be out of date, but
// either can have the last intact copy.
func (t *topology) sources(id object.BlobID, except uint32, usable func(uint32) bool) []uint32 {
	row := t.shard(id)
	var all []uint32
	// A member that a running move removes is in Leaving too, and must be returned only once.
	seen := map[uint32]bool{except: true}
	for i, list := range [][]uint32{row.Members, row.Joining, row.Leaving} {
		for j := range list {
			v := list[j]
			if i == 0 {
				// Start at a member that depends on the blob, to spread the load.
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

// liveness records whether the metadata references a blob, and the blob's length.
type liveness struct {
	alive  bool
	length int64 // in bytes, as stored; 0 if the blob is not alive
}

// readLiveness reads from the metadata whether each blob is alive, and its length. The results are
// in the order of ids.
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

// livenessOf looks up a blob in the state of its live run. Every blob of a run has the run's blob
// size, except that the last may be shorter.
func livenessOf(id object.BlobID, s *metapb.RunState) liveness {
	before, named := layout.Position(s.Ranges, id)
	from := before * uint64(s.BlobSize)
	if !named || from >= s.Length {
		return liveness{}
	}
	return liveness{alive: true, length: int64(stripe.StoredLen(id.Code(), int(min(uint64(s.BlobSize), s.Length-from))))}
}

// Report writes the given missing rows, except those whose blob is not alive or whose volume is not
// a replica of the blob's shard. It returns the number of rows that were new.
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
	cmd := &metapb.Command{Op: &metapb.Command_ReportMissing{ReportMissing: &metapb.ReportMissing{Rows: living}}}
	r, err := upkeep.Propose(ctx, m, op, cmd)
	return int(r.GetReleased().GetReleased()), err
}

// Clock is the source of time for this package.
type Clock interface {
	Now() time.Time
	After(d time.Duration) <-chan time.Time
}

package races

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/coordinator/meta"
	"minikv/coordinator/repair"
	"minikv/coordinator/upkeep"
	"minikv/e2e/harness"
	hist "minikv/e2e/history"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
	"minikv/volume"
)

const (
	codedVolumes   = 9
	codedHistories = 4 // per cluster; each loses one disk, and the last loses two
	codedRepairMax = 10 * time.Minute
)

func codedCluster(t *testing.T, seed uint64) (recorded []*hist.History) {
	s := openSim(t, seed, func(s *sim) {
		s.coded, s.blob = &simStripes{acked: map[object.BlobID][]uint32{}}, 4*simBlob
		s.encrypt = s.rng.IntN(2) == 1
		for n := uint32(simNodes + 1); n <= codedVolumes+codedHistories; n++ {
			s.vols[n] = &simVol{s: s, name: fmt.Sprint("v", n), number: n, fs: vfs.NewMem()}
		}
	})
	defer s.close()
	gates := s.openGates()
	operator, last := &simMeta{s: s, from: "operator"}, uint32(codedVolumes)
	var large []int // the numbers of the large objects whose put was acknowledged
	for i := range codedHistories {
		in := slices.DeleteFunc(s.layout(operator).Volumes, func(v *metapb.VolumeRow) bool { return v.State != meta.VolumeIn })
		lost := in[s.random(len(in))]
		var failure sync.WaitGroup
		majority := s.layout(operator).Shards[0].Members[:2]
		twice := i == codedHistories-1
		// Lose both volumes before the writes begin, because a write that only these two had confirmed
		// would be lost.
		if twice {
			s.vols[majority[0]].lost.Store(true)
			s.vols[majority[1]].lost.Store(true)
		}
		failure.Go(func() {
			harness.Pause(t.Context(), time.Duration(s.random(int(2*time.Second))))
			switch {
			case twice:
				for _, row := range in {
					if slices.Contains(majority, row.Number) {
						last++
						s.replace(operator, row, last, meta.VolumeOut)
					}
				}
			case i%2 == 0:
				s.vols[lost.Number].wipe()
			default:
				last++
				s.replace(operator, lost, last, meta.VolumeRemoved)
			}
		})
		ctx, stop := context.WithCancel(t.Context())
		// Also write large objects, because most values of a history are too small for stripes.
		failure.Go(func() {
			for ; ctx.Err() == nil; harness.Pause(ctx, 100*time.Millisecond) {
				if n := s.random(1 << 30); (simStore{gates[n%len(gates)]}).Put(t.Context(), fmt.Sprint("large/", n), largeBody(n), hist.Condition{}) == nil {
					large = append(large, n)
				}
			}
		})
		h, _ := simHistory(t, s, gates, seed+uint64(i))
		recorded = append(recorded, h)
		stop()
		failure.Wait()
		s.awaitRepaired(operator)
	}
	for _, n := range large {
		s.awaitReadable(simStore{gates[0]}, fmt.Sprint("large/", n))
		got, err := simStore{gates[0]}.Get(t.Context(), fmt.Sprint("large/", n))
		require.NoError(t, err)
		require.True(t, bytes.Equal(largeBody(n), got.Body), "large/%d has other bytes", n)
	}
	s.coded.mu.Lock()
	defer s.coded.mu.Unlock()
	require.Positive(t, s.coded.published, "no stripe was written")
	t.Logf("%d stripes were published, and %d pieces rebuilt", s.coded.published, s.coded.rebuilt)
	return recorded
}

func largeBody(n int) []byte { return harness.Noise(uint64(n), 4*simBlob+n%(5*simBlob)) }

// simStripes tracks the pieces that are written in a cluster with an erasure-coded pool.
type simStripes struct {
	mu                 sync.Mutex
	acked              map[object.BlobID][]uint32 // the volumes that have confirmed each piece as durable
	published, rebuilt int
}

func (x *simStripes) confirm(id object.BlobID, volume uint32) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.acked[id] = append(x.acked[id], volume)
}

// check verifies for a published run that all pieces of each stripe were durable on different
// volumes (I23).
func (x *simStripes) check(t *testing.T, w *metapb.Written) {
	x.mu.Lock()
	defer x.mu.Unlock()
	var used []uint32
	for id := range layout.Stored(w.GetRun()) {
		if !id.Coded() {
			continue
		}
		if id.Slot() == 0 {
			used, x.published = nil, x.published+1
		}
		i := slices.IndexFunc(x.acked[id], func(v uint32) bool { return !slices.Contains(used, v) })
		if i < 0 {
			t.Errorf("I23: piece %s was published, confirmed by %d; its siblings are on %d", id, x.acked[id], used)
			return
		}
		used = append(used, x.acked[id][i])
	}
}

// configure gives a coordinator the 4+2 pool, and the volume clients that it needs for shard moves
// and repair.
func (x *simStripes) configure(s *sim, name string, cfg *coordinator.Config) {
	cfg.Code, cfg.Moves, cfg.Care, cfg.CompareEvery = "4+2", simMoves{simRepairVolumes{s, name}}, simRepairVolumes{s, name}, 20*time.Second
	cfg.Volumes = nil
	for n := range uint32(codedVolumes) {
		cfg.Volumes = append(cfg.Volumes, &metapb.VolumeRow{
			Number: n + 1, Id: simVolumeID(n + 1), Node: simName("n", int(n%simNodes)), Format: object.VolumeFormatPieces,
		})
	}
}

func simVolumeID(number uint32) []byte { return append(make([]byte, 15), byte(number)) }

// wipe removes all blobs from a volume, as if its segments were lost. The coordinators are not
// notified.
func (v *simVol) wipe() {
	for ; ; harness.Pause(context.Background(), simTimeout) {
		if vol := v.current(); vol != nil {
			page, err := vol.List(object.BlobID{}, math.MaxInt32)
			for _, b := range page {
				_, err = vol.Store.Evict(context.Background(), b.ID)
			}
			if err == nil {
				return
			}
		}
	}
}

// replace makes a volume permanently unreachable, registers a new volume on the same node, and sets
// the lost volume's state.
func (s *sim) replace(operator *simMeta, lost *metapb.VolumeRow, number, state uint32) {
	s.vols[lost.Number].lost.Store(true)
	commands := []*metapb.Command{
		{Op: &metapb.Command_RegisterVolume{RegisterVolume: &metapb.RegisterVolume{
			Id: simVolumeID(number), Node: lost.Node, Format: object.VolumeFormatPieces,
		}}},
		{Op: &metapb.Command_SetVolumeState{SetVolumeState: &metapb.SetVolumeState{Number: lost.Number, To: state, Force: true}}},
	}
	for _, c := range commands {
		for {
			if _, err := operator.Propose(s.t.Context(), c); err == nil {
				break
			}
			harness.Pause(s.t.Context(), simTimeout)
		}
	}
}

func (s *sim) layout(operator *simMeta) *metapb.Layout {
	for ; ; harness.Pause(s.t.Context(), simTimeout) {
		if a, err := operator.Read(s.t.Context(), &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}}); err == nil {
			return a.GetLayout()
		}
	}
}

// awaitRepaired waits until no shard is on a lost volume and a deep verify finds every piece and
// replica intact.
func (s *sim) awaitRepaired(operator *simMeta) {
	verifier := repair.Verifier{Metadata: operator, Volumes: simRepairVolumes{s, "operator"}, Clock: upkeep.RealClock{}}
	for deadline := time.Now().Add(codedRepairMax); ; harness.Pause(s.t.Context(), 5*time.Second) {
		l := s.layout(operator)
		moving := slices.ContainsFunc(layout.All(l), func(row *metapb.ShardRow) bool {
			return slices.ContainsFunc(row.Members, func(v uint32) bool { return s.vols[v].lost.Load() })
		})
		did, err := repair.Verified{}, error(nil)
		if !moving {
			did, err = verifier.Verify(s.t.Context(), repair.VerifyOptions{Deep: true, Repair: true},
				func(repair.Problem) error { return nil }, func(repair.Verified) error { return nil })
			require.Zero(s.t, did.Lost)
		}
		if !moving && err == nil && did.Sound() {
			pool := layout.HealthOf(l, l.Cluster.DefaultPool, nil, nil)
			require.Equal(s.t, layout.Survival{Volumes: 2, Nodes: 1, Zones: 1}, pool.Survival)
			return
		}
		require.True(s.t, time.Now().Before(deadline), "not mended: moving %t, %+v, %v", moving, did, err)
	}
}

// simRepairVolumes gives package repair access to the simulated volumes.
type simRepairVolumes struct {
	s    *sim
	from string
}

// askVolume calls do on a volume through the simulated network. The result is valid only if err is
// nil.
func askVolume[T any](ctx context.Context, c simRepairVolumes, number uint32, do func(*volume.Server) (T, error)) (got T, err error) {
	err = c.s.vols[number].call(ctx, c.from, func(v *volume.Server) (err error) {
		got, err = do(v)
		return err
	})
	return got, err
}

func (c simRepairVolumes) fetch(ctx context.Context, to uint32, wants []object.Want) ([]object.Fetched, error) {
	return askVolume(ctx, c, to, func(v *volume.Server) ([]object.Fetched, error) {
		got := v.Fetch(ctx, wants, func(number uint32) (volume.Source, error) { return simVolume{c.s.vols[number], c.s.vols[to].name}, nil })
		c.s.coded.mu.Lock()
		defer c.s.coded.mu.Unlock()
		for i, w := range wants {
			if got[i].Outcome == object.FetchCopied && w.ID.Coded() && len(w.From) == 0 {
				c.s.coded.rebuilt++
			}
		}
		return got, nil
	})
}

func (c simRepairVolumes) Fetch(ctx context.Context, to *metapb.VolumeRow, wants []object.Want, _ []*metapb.VolumeRow) ([]object.Fetched, error) {
	return c.fetch(ctx, to.Number, wants)
}

func (c simRepairVolumes) Check(ctx context.Context, at *metapb.VolumeRow, q object.Check) (object.Checked, error) {
	return askVolume(ctx, c, at.Number, func(v *volume.Server) (object.Checked, error) { return v.Check(ctx, q) })
}

func (c simRepairVolumes) List(ctx context.Context, at *metapb.VolumeRow, after object.BlobID, limit int) ([]object.BlobInfo, error) {
	return askVolume(ctx, c, at.Number, func(v *volume.Server) ([]object.BlobInfo, error) { return v.List(after, limit) })
}

func (c simRepairVolumes) ListShard(ctx context.Context, at *metapb.VolumeRow, shard, shards uint32, after object.BlobID, limit int) ([]object.BlobInfo, error) {
	return simMoves{c}.ListShard(ctx, at.Number, shard, shards, after, limit)
}

func (c simRepairVolumes) ListPrepared(ctx context.Context, at *metapb.VolumeRow, after object.BlobID, limit int) ([]object.BlobInfo, error) {
	return askVolume(ctx, c, at.Number, func(v *volume.Server) ([]object.BlobInfo, error) { return v.ListPrepared(after, limit, math.MaxUint64) })
}

func (c simRepairVolumes) Digests(ctx context.Context, at *metapb.VolumeRow, shards uint32) ([]object.ShardDigest, error) {
	return askVolume(ctx, c, at.Number, func(v *volume.Server) ([]object.ShardDigest, error) { return v.ShardDigests(int(shards)) })
}

// simMoves gives the leader's shard moves access to the simulated volumes.
type simMoves struct{ c simRepairVolumes }

func (m simMoves) Fence(ctx context.Context, number, shard, shards uint32, epoch uint64) error {
	return m.c.s.vols[number].call(ctx, m.c.from, func(v *volume.Server) error { return v.Fence(ctx, shard, shards, epoch) })
}

func (m simMoves) ListShard(ctx context.Context, number, shard, shards uint32, after object.BlobID, limit int) ([]object.BlobInfo, error) {
	return askVolume(ctx, m.c, number, func(v *volume.Server) ([]object.BlobInfo, error) {
		return v.ListShard(int(shard), int(shards), after, limit)
	})
}

func (m simMoves) Fetch(ctx context.Context, number uint32, wants []object.Want) ([]object.Fetched, error) {
	return m.c.fetch(ctx, number, wants)
}

package rebalance

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// loseBlob deletes a blob from a volume, and records that in a missing row.
func (w *world) loseBlob(v uint32, id object.BlobID) {
	w.t.Helper()
	w.mu.Lock()
	delete(w.volumes[v].blobs, id)
	w.mu.Unlock()
	w.do(&metapb.Command{Op: &metapb.Command_ReportMissing{ReportMissing: &metapb.ReportMissing{Rows: []*metapb.MissingRow{
		{Blob: id[:], Volume: v, Reason: meta.MissingLost},
	}}}})
}

// repairAll gives each volume the blobs that its missing rows name, and clears the rows.
func (w *world) repairAll() {
	w.t.Helper()
	rows := w.missing()
	w.mu.Lock()
	for _, x := range rows {
		w.volumes[x.Volume].blobs[object.BlobID(x.Blob)] = true
	}
	w.mu.Unlock()
	w.do(&metapb.Command{Op: &metapb.Command_ClearMissing{ClearMissing: &metapb.ClearMissing{Rows: rows}}})
}

// TestMoveWaitsForOnlyCopyOnDownVolume checks that a joining volume also gets a blob whose only
// copy is on a volume that is down. If all reachable members lack blobs, the move must not rely on
// their lists. It could otherwise finish without the blob, or resume past the blob after the
// members are repaired.
func TestMoveWaitsForOnlyCopyOnDownVolume(t *testing.T) {
	for _, x := range []struct {
		name        string
		replication uint32
		holds, goes uint32 // holds has the only copy and is down; goes leaves the shard
	}{
		{"and stays", 2, 1, 2},
		{"and is replaced", 3, 1, 1},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1, x.replication, int(x.replication)+1)
				ids := putMany(w, 20)
				last := w.put("last")
				for v := uint32(1); v <= x.replication; v++ {
					if v != x.holds {
						w.loseBlob(v, last)
					}
				}
				w.volumes[x.holds].down = true
				w.setState(x.goes, meta.VolumeIn, meta.VolumeOut)
				m := New(w, w, Config{Up: w.up})
				ctx, cancel := context.WithCancel(t.Context())
				var wg sync.WaitGroup
				wg.Go(func() { m.Run(ctx) })
				time.Sleep(time.Minute)
				w.requireReplicated(append(ids, last)...)
				w.mu.Lock()
				w.volumes[x.holds].down = false
				w.mu.Unlock()
				w.repairAll()
				time.Sleep(time.Minute)
				cancel()
				wg.Wait()
				n, moving := countShards(w.layout(), x.goes)
				require.Zero(t, n)
				require.Zero(t, moving)
				w.requireReplicated(append(ids, last)...)
			})
		})
	}
}

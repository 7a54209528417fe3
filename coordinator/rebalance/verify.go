package rebalance

import (
	"context"
	"slices"

	"go.uber.org/zap"

	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// This file verifies the only member that a lowering has left to a shard (B12). With more members,
// a move does that.

// awaitsVerification reports whether the volumes that have left a shard must keep it until its
// member has been read.
func (m *Mover) awaitsVerification(f *facts, row *metapb.ShardRow) bool {
	if layout.IsSlot(row.Shard) || len(row.Members) != 1 || !slices.Contains(f.goal.Kept, row.Members[0]) {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	epoch, verified := m.verified[row.Shard]
	return !verified || epoch != row.Epoch
}

// startVerifying verifies shards one after another in the background, unless that is under way. A
// later step tries those again that fail.
func (m *Mover) startVerifying(ctx context.Context, l *metapb.Layout, rows []*metapb.ShardRow) {
	if len(rows) == 0 || !m.verifying.CompareAndSwap(false, true) {
		return
	}
	volumes := slices.Clone(l.Volumes)
	m.wg.Go(func() {
		defer m.verifying.Store(false)
		for _, row := range rows {
			if ctx.Err() != nil || m.checkPaused() != nil {
				return
			}
			j := &job{m: m, row: row, pool: l.Pools[0], volumes: volumes, epoch: l.GetCluster().GetEpoch(), verifies: true}
			if err := j.verify(ctx); err != nil {
				m.cfg.Log.Debug("cannot verify a shard now", zap.Uint32("shard", row.Shard), zap.Error(err))
			}
		}
	})
}

// verify makes the shard's member read its blobs, and fetch those from the former members that it
// lacks. A blob that none can supply gets a missing row, which holds the release back.
func (j *job) verify(ctx context.Context) error {
	if !j.m.cfg.Up(j.row.Members[0]) {
		return nil
	}
	former := slices.DeleteFunc(formerMembers(j.row), func(v uint32) bool { return !j.m.cfg.Up(v) })
	if err := j.copyAll(ctx, slices.Concat(j.row.Members, former)); err != nil {
		return err
	}
	j.m.mu.Lock()
	defer j.m.mu.Unlock()
	j.m.verified[j.row.Shard] = j.row.Epoch
	return nil
}

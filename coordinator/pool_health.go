package coordinator

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/storage/layout"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Health is the state of a volume according to its last heartbeat. It is not stored, so a new
// leader measures silence from the start of its term.
type Health string

// The values of Health, from best to worst.
const (
	Up      Health = "up"
	Suspect Health = "suspect" // silent for suspectAfter
	Down    Health = "down"    // silent for Config.DownAfter, or its node reports that its disk is out of use
)

// These constants set the timing of the leader's watch over volumes.
const (
	suspectAfter = 5 * time.Second
	watchEvery   = time.Second
)

// VolumeStatus is a volume as the leader sees it.
type VolumeStatus struct {
	Row    *metapb.VolumeRow
	Health Health
	Heard  time.Time           // time of the last heartbeat; zero if this coordinator received none
	Last   *coordpb.NodeVolume // the volume's last heartbeat, or nil if there was none
	Silent time.Duration
	Shards int // number of shards of which the volume is a member
	// Joining counts the shards that are moving to the volume. Kept counts those that have moved away,
	// but whose blobs it still stores.
	Joining, Kept int
	Missing       uint64 // number of blobs that the volume lacks
}

func (t *Topology) healthOf(silent time.Duration, v liveness.HeardVolume) Health {
	switch {
	case v.Broken || silent >= t.cfg.DownAfter:
		return Down
	case silent >= min(suspectAfter, t.cfg.DownAfter):
		return Suspect
	}
	return Up
}

// Volumes returns the status of each volume, sorted by number. It returns errs.NotLeader unless
// this coordinator is the leader.
func (t *Topology) Volumes(ctx context.Context) ([]VolumeStatus, error) {
	l, err := t.meta.layout(ctx)
	if err != nil {
		return nil, errs.Wrap("coordinator.Volumes", err)
	}
	a, err := t.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_MissingCounts{MissingCounts: &metapb.MissingCountsQuery{}}})
	if err != nil {
		return nil, errs.Wrap("coordinator.Volumes", err)
	}
	missing := map[uint32]uint64{}
	for _, n := range a.GetMissingCounts().GetCounts() {
		missing[n.Volume] += n.Count
	}
	return t.volumeStatuses(l, missing), nil
}

func (t *Topology) volumeStatuses(l *metapb.Layout, missing map[uint32]uint64) []VolumeStatus {
	now := t.cfg.Clock.Now()
	shards, joining := map[uint32]int{}, map[uint32]int{}
	kept := map[uint32]int{} // the shards that each volume has left, but not yet released
	for _, s := range layout.All(l) {
		for _, v := range s.Members {
			shards[v]++
		}
		for _, v := range s.Joining {
			joining[v]++
		}
		for _, v := range s.Leaving {
			if !slices.Contains(s.Members, v) {
				kept[v]++
			}
		}
	}
	out := make([]VolumeStatus, 0, len(l.GetVolumes()))
	for _, row := range l.GetVolumes() {
		silent, v := t.heartbeats.Silent(row.Id, now)
		if row.Address == "" {
			silent = 0 // the volume is in this process, and sends no heartbeats
		}
		n := row.Number
		out = append(out, VolumeStatus{
			Row: row, Health: t.healthOf(silent, v), Heard: v.At, Last: v.Last, Silent: silent, Shards: shards[n], Joining: joining[n],
			Kept: kept[n], Missing: missing[n],
		})
	}
	slices.SortFunc(out, func(a, b VolumeStatus) int { return cmp.Compare(a.Row.Number, b.Row.Number) })
	return out
}

// WatchOnce takes out the volumes that have sent no heartbeat for Config.OutAfter, provided that
// enough other volumes remain to take their shards.
func (t *Topology) WatchOnce(ctx context.Context) error {
	const op = "coordinator.Watch"
	l, err := t.meta.layout(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if len(l.GetCluster().GetId()) == 0 || len(l.GetPools()) == 0 {
		return nil
	}
	t.heartbeats.Keep(l)
	for _, row := range t.volumesToTakeOut(l) {
		_, err := t.meta.propose(ctx, op, &metapb.Command{Op: &metapb.Command_SetVolumeState{SetVolumeState: &metapb.SetVolumeState{
			Number: row.Number, From: meta.VolumeIn, To: meta.VolumeOut, Silent: true,
		}}})
		if err != nil {
			return err
		}
		t.cfg.Log.Warn("a volume sent no heartbeat for longer than out-after: moving its shards to other volumes", zap.Uint32("volume", row.Number),
			zap.String("node", row.Node), zap.String("id", hex.EncodeToString(row.Id)))
	}
	return nil
}

// volumesToTakeOut returns the volumes that have been silent for too long. It returns none if too
// few live volumes remain to hold all replicas, because the shards would have nowhere to move.
func (t *Topology) volumesToTakeOut(l *metapb.Layout) []*metapb.VolumeRow {
	now := t.cfg.Clock.Now()
	living := 0
	var silent []*metapb.VolumeRow
	for _, row := range l.Volumes {
		age, v := t.heartbeats.Silent(row.Id, now)
		switch {
		case row.State != meta.VolumeIn:
		case !meta.TakesShards(row) && age < t.cfg.OutAfter: // a volume with weight 0 cannot take over shards
		case row.Address == "" || t.healthOf(age, v) != Down:
			living++
		case age >= t.cfg.OutAfter:
			silent = append(silent, row)
		}
	}
	if living < int(l.Pools[0].Replication) {
		return nil
	}
	return silent
}

package rebalance

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Policy configures automatic rebalancing and the detection of slow and overloaded volumes. A zero
// duration selects the default.
type Policy struct {
	// Delay is how long the volumes must be unevenly full before shards move. The default is 10
	// minutes.
	Delay time.Duration
	// SlowWindow is how long a volume must lag behind the others before requests avoid it. The default
	// is one minute.
	SlowWindow time.Duration
	// LoadWindow is the period for most of which a volume must be slow or very busy to count as
	// overloaded. The default is one hour.
	LoadWindow time.Duration
	// Load reduces the share of overloaded volumes, so that shards move off them.
	Load bool
}

const (
	// urgentDelayDivisor shortens Policy.Delay after a change of the topology, or for an urgent move
	// such as one off a full disk. The remaining delay lets volumes that start together register.
	urgentDelayDivisor = 20
	// An overloaded volume loses a step (a tenth of its share of the data) at most once in stepWindows
	// load windows. It regains a step after quietWindows load windows without overload. No step is
	// lost while any disk is filled to stepFillMax or more.
	stepWindows  = 24
	quietWindows = 7 * 24
	stepFillMax  = 0.8
)

// trigger decides when an automatic rebalancing starts. Only Mover.Step uses it.
type trigger struct {
	topology string // the result of topologyOf at the last call of wait
	changed  bool   // the topology has changed since the volumes were last even
	uneven   bool
	since    time.Duration // when the volumes became uneven, by Clock.Elapsed
}

// topologyOf returns a string that changes when the replication factor, the number of slots, or a
// volume's state, location, weight or load steps change. It leaves out the capacity, which drifts
// on some file systems.
func topologyOf(l *metapb.Layout) string {
	s := fmt.Append(nil, l.Pools[0].Replication, len(l.Slots))
	for _, v := range l.Volumes {
		s = fmt.Appendln(s, v.Number, v.State, v.Node, v.Zone, v.Weight != nil, v.GetWeight(), v.LoadSteps)
	}
	return string(s)
}

// wait returns the time until an automatic rebalancing should start, and the first move that
// justifies it. The move is nil if no rebalancing is needed.
func (t *trigger) wait(now, delay time.Duration, l *metapb.Layout, p *plan) (left time.Duration, first *Move) {
	if topology := topologyOf(l); topology != t.topology {
		t.topology, t.changed = topology, t.changed || t.topology != ""
	}
	startSoon := t.changed
	for i := range p.moves {
		m := &p.moves[i]
		if m.Reason.required() {
			continue
		}
		urgent := m.Reason.Kind != ReasonFill && m.Reason.Kind != ReasonOverloaded
		if first == nil && (t.changed || urgent || m.gap > startGap) {
			first = m
		}
		startSoon = startSoon || urgent
	}
	if first == nil {
		t.uneven, t.changed = false, t.changed && p.blocked+len(p.moves)+len(p.running) > 0
		return 0, nil
	}
	if !t.uneven {
		t.uneven, t.since = true, now
	}
	if startSoon {
		delay /= urgentDelayDivisor
	}
	return max(0, t.since+delay-now), first
}

// startIfUneven starts a rebalancing, as an operator would, when the volumes have been uneven for
// long enough. If the start is still pending, it returns a note for operators that explains why.
func (m *Mover) startIfUneven(ctx context.Context, f *facts) (note string, err error) {
	l := f.layout
	if !m.cfg.Spread || l.GetRebalance().GetRunning() || l.GetRebalance().GetPaused() {
		m.trigger.uneven = false
		return "", nil
	}
	left, first := m.trigger.wait(m.cfg.Clock.Elapsed(), m.cfg.Policy.Delay, l, f.plan(true))
	if first == nil {
		return "", nil
	}
	if left > 0 {
		return fmt.Sprintf("automatic rebalancing starts in %v, because %s", max(time.Second, left.Round(time.Second)), first.Reason.Detail), nil
	}
	r, err := m.propose(ctx, &metapb.Command{Op: &metapb.Command_SetRebalance{SetRebalance: &metapb.SetRebalance{Running: new(true)}}})
	if err != nil {
		return "", err
	}
	m.cfg.Log.Info("rebalancing the shards", zap.String("reason", first.Reason.Detail))
	l.Rebalance = r.GetRebalance()
	return "", nil
}

// adjustShares reduces the share of the data that overloaded volumes get by one step, and restores
// a step to volumes that have been quiet for long enough. It returns notes about the overloaded
// volumes whose share cannot be reduced.
func (m *Mover) adjustShares(ctx context.Context, f *facts) (notes []string, err error) {
	l, policy := f.layout, m.cfg.Policy
	for i, row := range l.Volumes {
		var overloaded, quiet bool
		m.mu.Lock()
		if v := m.loads[row.Number]; v != nil {
			overloaded, quiet = v.overloaded, m.cfg.Clock.Elapsed()-v.quietSince >= quietWindows*policy.LoadWindow
		}
		m.mu.Unlock()
		steps, age := row.LoadSteps, m.cfg.Clock.Now().Sub(time.UnixMilli(row.LoadChangedMs)).Abs()
		switch {
		case steps > 0 && !policy.Load:
			steps = 0
		case overloaded && row.State == meta.VolumeIn:
			if why := m.whyShareIsKept(f, row); why != "" {
				notes = append(notes, nameOf(row)+" is overloaded; "+why)
			} else if age >= stepWindows*policy.LoadWindow && !l.GetRebalance().GetRunning() && !slices.ContainsFunc(layout.All(l), meta.Moving) {
				// No share is reduced while shards move, because the moves cause load themselves.
				steps++
			}
		case steps > 0 && quiet && age >= quietWindows*policy.LoadWindow:
			steps--
		}
		if steps == row.LoadSteps || l.GetRebalance().GetPaused() {
			continue
		}
		set := &metapb.SetLoadSteps{Number: row.Number, Steps: steps}
		r, err := m.propose(ctx, &metapb.Command{Op: &metapb.Command_SetLoadSteps{SetLoadSteps: set}})
		if err != nil {
			return nil, errs.Wrap("rebalance.adjustShares", err)
		}
		m.cfg.Log.Info("the share of a volume was changed because of its load", zap.Uint32("volume", row.Number), zap.String("node", row.Node),
			zap.Uint32("percent", 100-10*steps))
		l.Volumes[i] = r.GetVolume()
	}
	return notes, nil
}

// whyShareIsKept returns the reason why the share of an overloaded volume cannot be reduced, or ""
// if it can.
func (m *Mover) whyShareIsKept(f *facts, row *metapb.VolumeRow) string {
	switch {
	case !canMove(f.layout):
		return "no other volume can take its shards: add a node"
	case !m.cfg.Policy.Load:
		return "with rebalance.load, it would give up shards"
	case row.LoadSteps >= meta.LoadStepsMax:
		return "it has already given up half of its share: check its disk, or drain it"
	case slices.ContainsFunc(f.layout.Volumes, func(v *metapb.VolumeRow) bool {
		return v.State == meta.VolumeIn && f.volumes[v.Number].disk.Fill() >= stepFillMax
	}):
		return "it keeps its shards while a disk is 80 % full"
	}
	return ""
}

// receipt records the bytes that a move has copied to a volume, which the volume's last heartbeat
// may not include yet.
type receipt struct {
	volume uint32
	bytes  int64
	at     time.Time
}

// reportLag is how old the numbers in a heartbeat may be when it arrives. receiptMax is how long
// receipts are kept.
const (
	reportLag  = time.Second
	receiptMax = time.Minute
)

// facts gathers the planner's input for a layout: the condition of each volume, the shard sizes,
// the missing rows and the moves that keep failing.
func (m *Mover) facts(l *metapb.Layout) *facts {
	f := factsOf(l, m.cfg.Up)
	reported := map[uint32]time.Time{}
	for _, row := range l.GetVolumes() {
		c := f.volumes[row.Number]
		r, at := m.cfg.Report(row)
		c.disk = liveness.DiskOf(r)
		c.unreported = r == nil
		reported[row.Number] = at
		f.volumes[row.Number] = c
	}
	var replaced []uint32
	if m.cfg.Replaced != nil {
		replaced = m.cfg.Replaced()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replaced = replaced
	f.failing = map[uint32]failedMove{}
	for shard, failed := range m.failed {
		if failed.blocked() {
			f.failing[shard] = failed
		}
	}
	f.sizes, f.pieces = m.measured.sizes, m.measured.pieces
	f.missing, f.goal = m.missing, m.goal
	f.measuring = f.sizes == nil && m.cfg.Digests != nil
	for n, c := range f.volumes {
		c.replaced = slices.Contains(replaced, n)
		c.fresh, c.slow = m.fresh[n], m.loads[n] != nil && m.loads[n].slow
		for _, r := range m.receipts {
			if r.volume == n && r.at.After(reported[n].Add(-reportLag)) {
				c.received += r.bytes
			}
		}
		f.volumes[n] = c
	}
	return f
}

// observe saves the volume rows and missing counts that a step has read, for use between steps. It
// also starts a measurement of the shard sizes if one is due, and waits at most stepEvery for it.
func (m *Mover) observe(ctx context.Context, l *metapb.Layout, missing missingByShard) {
	holds := map[uint32]bool{}
	for _, row := range layout.All(l) {
		for _, v := range row.Members {
			holds[v] = true
		}
	}
	running, now := l.GetRebalance().GetRunning(), m.cfg.Clock.Now()
	m.mu.Lock()
	m.rows, m.missing = slices.Clone(l.Volumes), missing
	for _, row := range l.Volumes {
		// A volume without shards stays fresh until the rebalancing that fills it has ended.
		staysFresh := running && m.fresh[row.Number]
		m.fresh[row.Number] = !holds[row.Number] || staysFresh
	}
	m.receipts = slices.DeleteFunc(m.receipts, func(r receipt) bool { return now.Sub(r.at).Abs() > receiptMax })
	p := &m.progress
	starting := running && p.started != l.GetRebalance().GetStartedMs()
	idle := p.Planned+p.Moving+p.Blocked == 0
	belowTarget := m.goal.Target > m.goal.Factor
	m.mu.Unlock()

	minAge := m.cfg.Policy.Delay / urgentDelayDivisor
	wantsMoves := !idle || m.cfg.Spread || belowTarget
	switch {
	case starting, idle && len(Plan(l, false, allUp)) > 0:
		minAge = 0 // moves are about to begin, and their plan needs current sizes
	case !running && (!canMove(l) || !wantsMoves):
		return
	}
	run, done := m.measureIfDue(l, minAge)
	if run == nil {
		return
	}
	m.wg.Go(func() { run(ctx) })
	select {
	case <-done:
	case <-m.cfg.Clock.After(stepEvery):
	}
}

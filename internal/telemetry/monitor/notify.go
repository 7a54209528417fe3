package monitor

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/internal/ops"
)

// Notifier is the part of a node's gateway that lists and tests notification targets.
type Notifier interface {
	NotifyTargets() []ops.NotifyTarget
	TestNotifyTarget(ctx context.Context, id string) error
}

// SetNotifier sets the node's gateway, once it is open.
func (m *Monitor) SetNotifier(n Notifier) { m.notifier.Store(&n) }

func (m *Monitor) gateway(op string) (Notifier, error) {
	if n := m.notifier.Load(); n != nil {
		return *n, nil
	}
	return nil, errs.E(op, errs.Unavailable, "its gateway is still starting")
}

var callNotifyTargets = newNodeCall("notify/targets", func(m *Monitor, _ context.Context, _ *ops.None) (*[]ops.NotifyTarget, error) {
	g, err := m.gateway(ops.NotifyTargets.Name)
	if err != nil {
		return nil, err
	}
	return new(g.NotifyTargets()), nil
})

var callNotifyTest = newNodeCall("notify/test", func(m *Monitor, ctx context.Context, q *ops.NotifyTestRequest) (*ops.NotifyTestResult, error) {
	g, err := m.gateway(ops.NotifyTest.Name)
	if err != nil {
		return nil, err
	}
	// The test times out before the call does, so that the caller receives its error.
	ctx, cancel := context.WithTimeout(ctx, askTimeout-time.Second)
	defer cancel()
	r, start := &ops.NotifyTestResult{Gateway: m.Node}, time.Now()
	if err := g.TestNotifyTarget(ctx, q.Target); err != nil {
		r.Error = errs.Message(err)
	}
	r.DurationMs = milliseconds(time.Since(start))
	return r, nil
})

func (o *operations) notifyTargets(ctx context.Context, q *ops.None, _ ops.Progress) (*ops.NotifyTargetsAnswer, error) {
	replies, missing := callNotifyTargets.askEach(ctx, o, selection{gateways: true}.filter(o.peers(ctx, 0)), q)
	a := &ops.NotifyTargetsAnswer{Targets: []ops.NotifyTarget{}, Gateways: []string{}, Missing: missing}
	for _, r := range replies {
		a.Gateways = append(a.Gateways, r.node)
		for _, t := range *r.answer {
			i := slices.IndexFunc(a.Targets, func(known ops.NotifyTarget) bool {
				known.Gateways = t.Gateways
				return known.ID == t.ID && reflect.DeepEqual(known, t)
			})
			if i < 0 {
				i, a.Targets = len(a.Targets), append(a.Targets, t)
			}
			a.Targets[i].Gateways = append(a.Targets[i].Gateways, r.node)
		}
	}
	slices.SortStableFunc(a.Targets, func(a, b ops.NotifyTarget) int { return cmp.Compare(a.ID, b.ID) })
	return a, nil
}

func (o *operations) notifyTest(ctx context.Context, q *ops.NotifyTestRequest, _ ops.Progress) (*ops.NotifyTestAnswer, error) {
	all, _ := o.notifyTargets(ctx, new(ops.None), nil) // notifyTargets never fails
	var known, found []string
	for _, t := range all.Targets {
		known = append(known, t.ID)
		if t.Names(q.Target) {
			found = append(found, t.ID)
		}
	}
	switch found = slices.Compact(found); {
	case len(found) == 0:
		return nil, errs.E(ops.NotifyTest.Name, errs.NoSuchKey, "no gateway has the notification target %.128q; known: %s", q.Target,
			cmp.Or(strings.Join(slices.Compact(known), ", "), "none; define one in notify.targets"))
	case len(found) > 1:
		return nil, errs.E(ops.NotifyTest.Name, errs.Invalid, "%q names several targets; use one of %s", q.Target, strings.Join(found, ", "))
	}
	replies, missing := callNotifyTest.askEach(ctx, o, all.Gateways, &ops.NotifyTestRequest{Target: found[0]})
	a := &ops.NotifyTestAnswer{Target: found[0]}
	for _, r := range replies {
		a.Results = append(a.Results, *r.answer)
	}
	for _, m := range append(missing, all.Missing...) {
		a.Results = append(a.Results, ops.NotifyTestResult{Gateway: m.Node, Error: "cannot ask this gateway: " + m.Reason})
	}
	return a, nil
}

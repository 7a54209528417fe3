package replication

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"minikv/gateway/internal/sites"
	"minikv/internal/errs"
	"minikv/internal/lifecycle"
	"minikv/internal/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/pace"
	"minikv/internal/pairing"
	"minikv/proto/metapb"
)

// promotion is a call of replicate/promote-consistent.
type promotion struct {
	*Service
	request *ops.PromoteConsistentRequest
	notify  ops.Progress
	buckets []*promotedBucket

	notifiedAt time.Time
}

// promotedBucket is one bucket of a promotion.
type promotedBucket struct {
	*site
	point   *metapb.CompletePoint
	moment  ops.CutMoment
	plan    *cutPlan // nil for a bucket that is promoted already
	leftOut string   // why the bucket is not promoted
	notes   []string
}

// PromoteConsistent promotes standbys with the objects that their primary had at one log index, and
// waits until they serve clients.
func (s *Service) PromoteConsistent(ctx context.Context, q *ops.PromoteConsistentRequest, notify ops.Progress) (*ops.PromoteConsistentAnswer, error) {
	p := &promotion{Service: s, request: q, notify: notify}
	for _, wanted := range q.Buckets {
		b, err := p.open(ctx, wanted)
		if err != nil {
			return nil, err
		}
		p.buckets = append(p.buckets, b)
	}
	if err := p.planCuts(ctx); err != nil {
		return nil, err
	}
	if !q.DryRun {
		if err := p.startCuts(ctx); err != nil {
			return nil, err
		}
	}
	a := &ops.PromoteConsistentAnswer{Buckets: []ops.BucketCut{}, LeftOut: []ops.LeftOutPair{}}
	for _, b := range p.buckets {
		if b.leftOut != "" {
			a.LeftOut = append(a.LeftOut, ops.LeftOutPair{Bucket: b.Row.Name, Reason: b.leftOut})
			continue
		}
		describe := p.awaitCut
		if q.DryRun && b.plan != nil {
			describe = p.preview
		}
		cut, err := describe(ctx, b)
		if err != nil {
			return nil, err
		}
		a.Buckets = append(a.Buckets, *cut)
	}
	return a, nil
}

// open authorizes the caller for a bucket, and finds out whether the bucket can take part.
func (p *promotion) open(ctx context.Context, wanted ops.CutMoment) (*promotedBucket, error) {
	t, err := p.openSite(ctx, wanted.Bucket)
	if err != nil {
		return nil, err
	}
	// A cut lists keys, and writes and deletes objects.
	if err := p.authorizeExports(ctx, t.Row, standbyRules.exports(), standbyEffects...); err != nil {
		return nil, err
	}
	if !pairing.Unbound(t.State()) && !t.recentlyTimedOut() {
		_ = t.meet(ctx) // The other site is expected to be down.
	}
	w, err := t.reloadWithWorker(ctx)
	if err != nil {
		return nil, err
	}
	b := &promotedBucket{site: t, point: w.Replication.GetComplete(), notes: leftOutNotes(w.Replication.GetLeftOutHere(), "this site")}
	if b.isPromoted() {
		return b, nil
	}
	if b.leftOut = p.obstacle(b); b.leftOut != "" {
		return b, nil
	}
	b.moment = ops.CutMoment{Bucket: wanted.Bucket, Index: b.point.Position.Index, TimeMs: b.point.TimeMs}
	if wanted.Index > 0 && wanted.Index < b.moment.Index {
		b.moment = wanted
	}
	if b.point.Obstacle != "" {
		b.notes = append(b.notes, "the complete index has stopped at this moment: "+b.point.Obstacle)
	}
	return b, nil
}

// isPromoted reports whether the bucket is the primary since a promotion with a cut.
func (b *promotedBucket) isPromoted() bool {
	return b.Row.Pair.GetCut() != nil && pairing.Sends(b.State())
}

func (p *promotion) obstacle(b *promotedBucket) string {
	switch why := pairing.CutObstacle(b.Row.Pair, b.point); {
	case b.State().Role == pairing.Standby && !p.objects.HasLevel(object.LevelCut):
		return fmt.Sprintf("has no complete index, which needs format level %d before the primary fails; see minikv format", object.LevelCut)
	case why != "":
		return why
	case pairing.Sends(b.peerState) && !p.request.Force:
		return "has a running primary, " + b.remote.url() + "; run minikv replicate switch there, which loses no write, or add --force"
	case b.point.Obstacle != "" && !p.request.AcceptStopped:
		return fmt.Sprintf("is complete only up to %s; to go back to then, promote it alone. The cause: %s", timeText(b.point.TimeMs), b.point.Obstacle)
	}
	return ""
}

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// primary identifies the store of the bucket's primary.
func (b *promotedBucket) primary() string { return cmp.Or(string(b.point.Store), b.remote.Endpoint) }

// planCuts gives each bucket the lowest index among the buckets of its primary, and leaves out
// those that cannot go back that far.
func (p *promotion) planCuts(ctx context.Context) error {
	standbys := slices.DeleteFunc(slices.Clone(p.buckets), func(b *promotedBucket) bool { return b.leftOut != "" || b.isPromoted() })
	lowest := map[string]ops.CutMoment{}
	for _, b := range standbys {
		if m, found := lowest[b.primary()]; !found || b.moment.Index < m.Index {
			lowest[b.primary()] = b.moment
		}
	}
	for _, b := range standbys {
		m := lowest[b.primary()]
		b.moment.Index, b.moment.TimeMs = m.Index, m.TimeMs
		if m.Index < b.point.FirstIndex {
			b.leftOut = fmt.Sprintf("was not complete yet at %s, the moment of the bucket %s; promote it alone", timeText(m.TimeMs), m.Bucket)
			continue
		}
		plan, err := newCutPlan(object.WithCaller(ctx, nil), p.read, b.Row, object.TermIndex(b.point.Term, m.Index))
		switch {
		case err != nil:
			return err
		case plan.unsure && !p.request.Force:
			b.leftOut = "has lost the changes that tell which versions were removed or imported after " + timeText(m.TimeMs) +
				"; with --force, an older version may stand in for such a version"
		default:
			b.plan = plan
		}
	}
	return nil
}

// startCuts promotes the planned buckets with one command.
func (p *promotion) startCuts(ctx context.Context) error {
	op := &metapb.PromoteWithCut{Token: make([]byte, pairing.IDLen)}
	rand.Read(op.Token) // never fails
	for _, b := range p.buckets {
		if b.plan != nil {
			op.Buckets = append(op.Buckets, &metapb.CutStart{Bucket: sites.Ref(b.Row), Index: b.moment.Index, TimeMs: b.moment.TimeMs})
		}
	}
	if op.Buckets == nil {
		return nil
	}
	_, err := p.propose(object.WithCaller(ctx, nil), &metapb.Command{Op: &metapb.Command_PromoteWithCut{PromoteWithCut: op}})
	if errs.Is(err, errs.StaleIAM) {
		return errs.E("replication.PromoteConsistent", errs.Conflict, "a bucket has changed meanwhile, and none was promoted; try again")
	}
	if err != nil {
		return err
	}
	for _, b := range p.buckets {
		if b.plan != nil && b.peerState != nil {
			_ = b.meet(ctx) // See Promote.
		}
	}
	return nil
}

// preview lists what the cut of a bucket would do.
func (p *promotion) preview(ctx context.Context, b *promotedBucket) (*ops.BucketCut, error) {
	ctx = object.WithCaller(ctx, nil)
	rules, err := b.lifecycleRules(ctx)
	if err != nil {
		return nil, err
	}
	n := &metapb.CutProgress{Unsure: b.plan.unsure}
	var expiring []string
	var unlocked uint64
	err = b.plan.run(ctx, "", func(c keyCut) error {
		c.count(n)
		if c.kind == "" {
			return p.showProgress(b, n)
		}
		if isLocked(c.want.GetLock()) {
			unlocked++
		}
		for _, rule := range rules.NoncurrentExpirations(c.key) {
			if !slices.Contains(expiring, rule) {
				expiring = append(expiring, rule)
			}
		}
		return p.send(ops.CutEvent{Bucket: b.Row.Name, Key: &ops.CutKey{Key: c.key, Kind: c.kind}})
	})
	cut := b.describe(n)
	cut.Index, cut.TimeMs = b.moment.Index, b.moment.TimeMs
	cut.ExpiringRules, cut.Unlocked = expiring, unlocked
	return cut, err
}

// lifecycleRules returns nil if the bucket has none.
func (b *promotedBucket) lifecycleRules(ctx context.Context) (*lifecycle.Rules, error) {
	a, err := metaquery.GetConfig(ctx, b.read, &metapb.GetConfigQuery{Bucket: b.Row.Name, Names: []string{"lifecycle"}})
	if err != nil || len(a.GetDocuments()) == 0 {
		return nil, err
	}
	return lifecycle.Parse(a.Documents[0].Document)
}

// awaitCut waits until the pair's worker has completed the cut of a bucket. A dry run does not.
func (p *promotion) awaitCut(ctx context.Context, b *promotedBucket) (*ops.BucketCut, error) {
	const op, every = "replication.PromoteConsistent", 20 * time.Millisecond
	for {
		w, err := b.reloadWithWorker(ctx)
		switch n := w.GetReplication().GetCut(); {
		case err != nil:
			return nil, err
		case !b.isPromoted():
			return nil, errs.E(op, errs.Conflict, "the role of the bucket %s has changed meanwhile; see minikv replicate status", b.Row.Name)
		case !object.Cutting(b.Row) || p.request.DryRun:
			return b.describe(n), nil
		case n.GetError() != "":
			return nil, errs.E(op, errs.Unavailable, "the cut of the bucket %s has stopped: %s. It continues once that is solved; "+
				"minikv replicate promote --force abandons it", b.Row.Name, n.Error)
		default:
			if err := p.showProgress(b, n); err != nil {
				return nil, err
			}
		}
		if err := pace.Sleep(ctx, every); err != nil {
			return nil, err
		}
	}
}

func (b *promotedBucket) describe(n *metapb.CutProgress) *ops.BucketCut {
	cut := &ops.BucketCut{
		PairAnswer: *b.answer(), Index: object.IndexOf(b.Row.Pair.Cut.GetTermIndex()), TimeMs: b.Row.Pair.Cut.GetTimeMs(),
		Reverted: n.GetReverted(), Deleted: n.GetDeleted(), Undeleted: n.GetUndeleted(),
		Gone: n.GetGone(), GoneKeys: n.GetGoneKeys(), Unsure: n.GetUnsure(), Abandoned: n.GetAbandoned(),
	}
	cut.Notes = b.notes
	return cut
}

func (p *promotion) showProgress(b *promotedBucket, n *metapb.CutProgress) error {
	if time.Since(p.notifiedAt) < progressEvery {
		return nil
	}
	p.notifiedAt = time.Now()
	return p.send(ops.CutEvent{Bucket: b.Row.Name, Keys: n.GetReverted() + n.GetDeleted() + n.GetUndeleted() + n.GetGone()})
}

func (p *promotion) send(event ops.CutEvent) error {
	if p.notify(event) != nil {
		return errs.E("replication.PromoteConsistent", errs.Canceled, "the client has gone")
	}
	return nil
}

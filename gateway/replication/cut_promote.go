package replication

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/gateway/auth/iam"
	"minikv/gateway/replication/standbyrpc"
	"minikv/internal/errs"
	"minikv/internal/meta/lifecycle"
	"minikv/internal/meta/metaquery"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/throttle"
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
	wanted    ops.CutMoment
	hidesKeys bool // the caller may not read the bucket

	point   *metapb.CompletePoint
	contact contact
	moment  ops.CutMoment // its Bucket is the one that sets it
	leftOut *ops.LeftOutPair
	notes   []string

	plan    *cutPlan       // nil for a bucket that is left out, or promoted already
	preview *ops.BucketCut // what the plan would do
	size    uint64         // of the rows that the plan would write; 0 if no key changes
}

// PromoteConsistent promotes standbys with the objects that their primary had at one log index, and
// waits until they serve clients.
func (s *Service) PromoteConsistent(ctx context.Context, q *ops.PromoteConsistentRequest, notify ops.Progress) (*ops.PromoteConsistentAnswer, error) {
	p := &promotion{Service: s, request: q, notify: notify}
	steps := []func(context.Context) error{p.open, p.examineAll, p.chooseMoments, p.previewAll, p.checkRoom}
	if !q.DryRun {
		steps = append(steps, p.startCuts)
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	a := &ops.PromoteConsistentAnswer{Buckets: []ops.BucketCut{}, LeftOut: []ops.LeftOutPair{}}
	for _, b := range p.buckets {
		switch {
		case b.leftOut != nil:
			a.LeftOut = append(a.LeftOut, *b.leftOut)
		case q.DryRun && b.plan != nil:
			a.Buckets = append(a.Buckets, *b.preview)
		default:
			cut, err := p.awaitCut(ctx, b)
			if err != nil {
				return nil, err
			}
			a.Buckets = append(a.Buckets, *cut)
		}
	}
	return a, nil
}

// open authorizes the caller for each bucket. The right to promote is enough for a cut to the
// complete index. To see its keys, or to uncover older versions, the caller must be able to read.
func (p *promotion) open(ctx context.Context) error {
	for _, wanted := range p.request.Buckets {
		t, err := p.openSite(ctx, wanted.Bucket)
		if err != nil {
			return err
		}
		err = p.authorizeExports(ctx, t.Row, standbyRules.exports())
		hidesKeys := errs.Is(err, errs.AccessDenied) && wanted.Index == 0
		if err != nil && !hidesKeys {
			return err
		}
		p.buckets = append(p.buckets, &promotedBucket{site: t, wanted: wanted, hidesKeys: hidesKeys})
	}
	return nil
}

// examineAll contacts the primaries concurrently, so that the complete points of idle pairs are
// close together.
func (p *promotion) examineAll(ctx context.Context) error {
	group, shared := errgroup.WithContext(ctx)
	group.SetLimit(statusConcurrency)
	for _, b := range p.buckets {
		group.Go(func() error { return b.readPoint(shared) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, b := range p.buckets {
		if err := p.examine(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// readPoint brings the bucket's complete point up to date, and reads it.
func (b *promotedBucket) readPoint(ctx context.Context) error {
	if !pairing.Unbound(b.State()) && !b.recentlyTimedOut() {
		_ = b.meet(ctx) // The other site is expected to be down.
	}
	err := errs.RetryIfStale(func() error {
		w, err := b.reloadWithWorker(ctx)
		if err != nil {
			return err
		}
		return b.storeHeardPoint(ctx, w)
	})
	if err != nil {
		return err
	}
	w, err := b.reloadWithWorker(ctx)
	b.point = w.GetReplication().GetComplete()
	b.notes = leftOutNotes(w.GetReplication().GetLeftOutHere(), "this site")
	return err
}

// examine gives a bucket its own moment, or leaves it out.
func (p *promotion) examine(ctx context.Context, b *promotedBucket) error {
	if b.isPromoted() {
		return nil
	}
	why := pairing.CutObstacle(b.Row.Pair, b.point)
	if why != "" {
		return b.leaveOutUncut(ctx, why)
	}
	switch denial := b.authorizeCut(ctx); {
	case errs.Is(denial, errs.AccessDenied):
		b.leaveOut(b.remedyWithoutCut(), "cannot be changed by this user: %s", errs.Plain(denial))
	case denial != nil:
		return denial
	case pairing.Sends(b.peerState) && !p.request.Force:
		b.leaveOut(ops.RemedyForce, "has a running primary, %s; run minikv replicate switch there, which loses no write", b.remote.url())
	case b.point.Obstacle != "" && !p.request.AcceptStopped:
		b.leaveOut(ops.RemedyAlone, "is complete only up to %s. The cause: %s", timeText(b.point.TimeMs), b.point.Obstacle)
	case b.point.Obstacle != "":
		b.notes = append(b.notes, "the complete index has stopped at this moment: "+b.point.Obstacle)
	}
	b.moment = ops.CutMoment{Bucket: b.wanted.Bucket, Index: b.point.Position.Index, TimeMs: b.point.TimeMs}
	if b.wanted.Index > 0 && b.wanted.Index < b.moment.Index {
		b.moment = b.wanted
	}
	return nil
}

// authorizeCut returns an error if a policy denies the caller the writes and deletes of a cut.
func (b *promotedBucket) authorizeCut(ctx context.Context) error {
	bucket, _, err := b.accessRulesOf(ctx, b.Row)
	if err != nil {
		return err
	}
	return iam.RequesterOf(ctx).Authorize(iam.Work{Bucket: bucket, Effects: standbyEffects})
}

// leaveOutUncut leaves out a bucket that has no complete index to go back to.
func (b *promotedBucket) leaveOutUncut(ctx context.Context, why string) error {
	unchanged, err := b.isUnchangedSinceHandover(ctx)
	switch own := b.State(); {
	case pairing.Sends(own):
		b.leaveOut(ops.RemedyNone, "%s", why)
	case pairing.Unbound(own):
		b.leaveOut(ops.RemedyUnpair, "has never had a primary")
	case unchanged:
		b.leaveOut(ops.RemedyTakeBack, "has received nothing since it handed its role over")
	case own.Role == pairing.Diverged:
		b.leaveOut(b.remedyWithoutCut(), "%s, so the other site may have newer objects; if that one is the primary, run minikv replicate rejoin here", why)
	default:
		b.leaveOut(b.remedyWithoutCut(), "%s", why)
	}
	return err
}

// isUnchangedSinceHandover reports whether the bucket still has the objects with which it stopped
// being the primary, in a switch that the other site has not confirmed.
func (b *promotedBucket) isUnchangedSinceHandover(ctx context.Context) (bool, error) {
	if !b.State().Handover {
		return false, nil
	}
	q := &metapb.ChangesQuery{BucketId: b.Row.Id}
	a, err := b.read(ctx, &metapb.Query{Q: &metapb.Query_Changes{Changes: q}})
	arrived := a.GetChanges().GetFeed().GetArrived()
	return arrived != nil && max(arrived.Version, arrived.Change) < object.TermIndex(b.State().Term, 0), err
}

// remedyWithoutCut tells whether Promote needs force for the bucket.
func (b *promotedBucket) remedyWithoutCut() string {
	if own := b.State(); pairing.Sends(b.peerState) || own.Role == pairing.Diverged || len(own.Behind) > 0 {
		return ops.RemedyForceNoCut
	}
	return ops.RemedyNoCut
}

func (b *promotedBucket) leaveOut(remedy, format string, args ...any) {
	b.plan = nil
	b.leftOut = &ops.LeftOutPair{Bucket: b.Row.Name, Reason: fmt.Sprintf(format, args...), Remedy: remedy}
}

// isPromoted reports whether the bucket is the primary since a promotion with a cut.
func (b *promotedBucket) isPromoted() bool {
	return b.Row.Pair.GetCut() != nil && b.State().Role == pairing.Primary
}

// takesPart reports whether the promotion may still cut the bucket.
func (b *promotedBucket) takesPart() bool { return b.leftOut == nil && !b.isPromoted() }

// checkRoom leaves out all buckets unless the metadata has room for their cuts. A bucket whose cut
// is stuck serves no client, not even for the deletes that would free space (I11).
func (p *promotion) checkRoom(ctx context.Context) error {
	var size uint64
	var changed *promotedBucket
	for _, b := range p.buckets {
		if b.size > 0 {
			size, changed = size+b.size, b
		}
	}
	if changed == nil {
		return nil
	}
	// Until they are compacted, rows are in new tables, in older ones, and in a snapshot.
	const copies = 3
	var lack string
	switch err, room := changed.tryCutStep(ctx), p.objects.MetadataRoom(); {
	case errs.Is(err, errs.StorageFull):
		lack = errs.Plain(err)
	case err != nil:
		return err
	// Without any room, this node's coordinator is not the leader, which has just admitted a step.
	case room >= 0 && uint64(room) < copies*size:
		lack = fmt.Sprintf("the cut needs about %s for metadata, and %s are left", ops.BytesText(copies*size), ops.BytesText(uint64(room)))
	default:
		return nil
	}
	for _, b := range p.buckets {
		if b.plan != nil {
			b.leaveOut(b.remedyWithoutCut(), "has no room for its cut: %s. Free some space, and run the command again", lack)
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
			op.Buckets = append(op.Buckets, &metapb.CutStart{Bucket: standbyrpc.Ref(b.Row), Index: b.moment.Index, TimeMs: b.moment.TimeMs})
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

// previewAll finds out what the planned cuts would do.
func (p *promotion) previewAll(ctx context.Context) error {
	for _, b := range p.buckets {
		if b.plan == nil {
			continue
		}
		if err := p.previewCut(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// previewCut counts the keys that the cut of a bucket would change. A dry run also lists them.
func (p *promotion) previewCut(ctx context.Context, b *promotedBucket) error {
	rules, err := b.lifecycleRules(ctx)
	if err != nil {
		return err
	}
	n := &metapb.CutProgress{Unsure: b.plan.unsure}
	var expiring []string
	var unlocked uint64
	var setAsideMs int64
	listsKeys := p.request.DryRun && !b.hidesKeys
	err = b.plan.run(ctx, "", func(c keyCut) error {
		c.count(n)
		if c.kind == "" {
			return p.showProgress(b, n)
		}
		if c.changes() {
			b.size += c.size()
			setAsideMs = max(setAsideMs, b.msAfterMoment(c.newestMs))
		}
		if isLocked(c.want.GetLock()) {
			unlocked++
		}
		for _, rule := range rules.NoncurrentExpirations(c.key) {
			if !slices.Contains(expiring, rule) {
				expiring = append(expiring, rule)
			}
		}
		if !listsKeys {
			return p.showProgress(b, n)
		}
		return p.send(ops.CutEvent{Bucket: b.Row.Name, Key: &ops.CutKey{Key: c.key, Kind: c.kind}})
	})
	cut := b.describe(n)
	cut.Index, cut.TimeMs = b.moment.Index, b.moment.TimeMs
	cut.SetBy, cut.SetAsideMs = b.moment.Bucket, setAsideMs
	cut.CompleteMs = b.point.TimeMs
	cut.ExpiringRules, cut.Unlocked = expiring, unlocked
	b.preview = cut
	return err
}

// msAfterMoment returns how long after the bucket's moment a key was changed, given the time of its
// newest version. An import or a removal has no time of its own, so the last contact bounds it.
func (b *promotedBucket) msAfterMoment(newestMs int64) int64 {
	if newestMs < b.moment.TimeMs {
		newestMs = b.contact.TimeMs
	}
	return newestMs - b.moment.TimeMs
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
				"minikv replicate promote %[1]s --force abandons it", b.Row.Name, n.Error)
		default:
			if err := p.showProgress(b, n); err != nil {
				return nil, err
			}
		}
		if err := throttle.Sleep(ctx, every); err != nil {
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
	cut.Notes, cut.KeysHidden = b.notes, b.hidesKeys
	if b.hidesKeys {
		cut.GoneKeys = nil
	}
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

package replication

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// A pair is left out if its contact with the primary has ended this long before that of the
// primary's other pairs. A pair that the primary disowns gets only the time that a resting pair
// takes to notice that the whole primary was replaced.
const (
	silenceMax  = time.Minute
	disownedMax = restingMeetMax + exchangeTimeout
)

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// primary identifies the store of the bucket's primary.
func (b *promotedBucket) primary() string {
	return cmp.Or(string(b.point.GetStore()), b.remote.Endpoint)
}

// chooseMoments gives the standbys of each primary one moment, and leaves out those that cannot
// share it.
func (p *promotion) chooseMoments(ctx context.Context) error {
	recorded, err := p.recordedContacts(ctx)
	if err != nil {
		return err
	}
	byPrimary := map[string][]*promotedBucket{}
	for _, b := range p.buckets {
		b.contact = contact{TimeMs: b.point.GetTimeMs()}.orNewer(recorded[contactKey(b.Row)]).orNewer(p.contacts.of(b.Row).contact)
		byPrimary[b.primary()] = append(byPrimary[b.primary()], b)
	}
	for _, buckets := range byPrimary {
		leaveOutSilent(buckets)
		if err := p.planTogether(ctx, slices.DeleteFunc(buckets, func(b *promotedBucket) bool { return !b.takesPart() })); err != nil {
			return err
		}
	}
	return nil
}

// leaveOutSilent leaves out the pairs of one primary that have lost contact before the others.
func leaveOutSilent(buckets []*promotedBucket) {
	latest := slices.MaxFunc(buckets, func(x, y *promotedBucket) int { return cmp.Compare(x.contact.TimeMs, y.contact.TimeMs) })
	for _, b := range buckets {
		answers := pairing.Sends(b.peerState)
		if !b.takesPart() || answers {
			continue
		}
		switch silence := time.Duration(latest.contact.TimeMs-b.contact.TimeMs) * time.Millisecond; {
		case b.contact.Disowned && silence > disownedMax:
			b.leaveOut(ops.RemedyAlone, "was unpaired or replaced at its primary, and has had no contact since %s", timeText(b.contact.TimeMs))
		case silence > silenceMax:
			b.leaveOut(ops.RemedyAlone, "has had no contact with its primary since %s, but the bucket %s had until %s",
				timeText(b.contact.TimeMs), latest.Row.Name, timeText(latest.contact.TimeMs))
		}
	}
}

// planTogether plans the cuts of one primary's standbys at the lowest of their indexes. A bucket
// that is left out does not set the moment.
func (p *promotion) planTogether(ctx context.Context, standbys []*promotedBucket) error {
	slices.SortStableFunc(standbys, func(x, y *promotedBucket) int { return cmp.Compare(x.moment.Index, y.moment.Index) })
	var lowest *promotedBucket
	for _, b := range standbys {
		if lowest != nil {
			b.moment = lowest.moment
		}
		if err := p.planCut(ctx, b); err != nil {
			return err
		}
		if lowest == nil && b.plan != nil {
			lowest = b
		}
	}
	return nil
}

// planCut plans the cut of a bucket, or leaves it out if it cannot go back to its moment.
func (p *promotion) planCut(ctx context.Context, b *promotedBucket) error {
	m := b.moment
	moment := fmt.Sprintf("%s, the moment of the bucket %s", timeText(m.TimeMs), m.Bucket)
	if m.Index < b.point.FirstIndex {
		b.leaveOut(ops.RemedyAlone, "was not complete yet at %s", moment)
		return nil
	}
	plan, err := newCutPlan(ctx, p.read, b.Row, object.TermIndex(b.point.Term, m.Index))
	if err != nil {
		return err
	}
	if plan.unsure && !p.request.Force {
		b.leaveOut(ops.RemedyForce, "has lost the changes that tell which versions were removed or imported after %s; "+
			"with --force, an older version may stand in for such a version", moment)
		return nil
	}
	b.plan = plan
	return nil
}

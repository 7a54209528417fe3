// Package expiry is the leader's lifecycle scanner. Once a day, it scans the buckets that have
// lifecycle rules, one page at a time, and proposes the actions that are due. Each action names the
// state that the scan saw, so an object that changes before the command is applied is left alone.
// The scan's position is stored in the metadata, where the next leader continues.
//
// The main type is [Walker]. Begin with [Walker.Step]. [AbortIdleUploads] applies the store's own
// expiry of multipart uploads.
package expiry

import (
	"cmp"
	"context"
	"time"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/meta/lifecycle"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/metapb"
)

const (
	pageRows  = 1000
	queryRows = 10 // a query counts as much work as this many rows
	// fewBuckets is the size of the first query for the next bucket with rules, which is often near.
	fewBuckets = 8
	savePages  = 100 // the position is stored after this many pages without a due action
)

// Walker scans buckets for lifecycle actions that are due. It is not safe for concurrent use, and
// each term of a leader needs a new one.
type Walker struct {
	Metadata upkeep.Metadata
	Day      lifecycle.Day

	walk       *metapb.Walk // the scan's position; nil until it is read from the metadata
	unsaved    int          // pages scanned since the position was last stored
	noncurrent noncurrentCount
	// skipTo is the prefix at which the scan continues. The position alone does not show that the scan
	// has passed prefixes without keys.
	skipTo string
	work   int // of the latest step, in rows
}

// Work returns the work of the latest Step, as a fraction of a full page.
func (w *Walker) Work() float64 { return min(float64(w.work)/pageRows, 1) }

// noncurrentCount counts the noncurrent versions of a key that the scan has passed, across pages.
type noncurrentCount struct {
	key string
	n   int
}

// Step scans one page, and reports whether more work is waiting.
func (w *Walker) Step(ctx context.Context, now time.Time) (more bool, err error) {
	const op = "expiry.Step"
	w.work = queryRows
	if w.walk == nil {
		stats, err := metaquery.Stats(ctx, w.Metadata.Read)
		if err != nil || meta.ExpiryPaused(stats) {
			return false, errs.Wrap(op, err)
		}
		w.walk = stats.GetWalk().GetWalk()
	}
	if w.walk.GetBucket() == "" {
		if more, err = w.begin(ctx, now); err != nil || !more {
			return false, errs.Wrap(op, err)
		}
	}
	ctx, span := tracing.StartRoot(ctx, "lifecycle.page")
	span.Text("aws.s3.bucket", w.walk.GetBucket())
	counted := w.noncurrent
	if err = w.scanPage(ctx, now); err != nil {
		w.noncurrent = counted // the page is scanned again
	}
	span.End(err)
	return true, errs.Wrap(op, err)
}

// begin starts today's scan, unless it has already started or no bucket has lifecycle rules. It
// reports whether it has started one.
func (w *Walker) begin(ctx context.Context, now time.Time) (bool, error) {
	today := w.Day.Number(now)
	// Compute the day from the start time instead of using Walk.Day, because the length of a day may
	// have changed.
	if w.walk != nil && w.Day.Number(time.UnixMilli(w.walk.StartedMs)) == today {
		return false, nil
	}
	first, err := w.nextBucket(ctx, "")
	if err != nil || first == "" {
		return false, err
	}
	w.walk = &metapb.Walk{Day: today, Bucket: first, StartedMs: now.UnixMilli()}
	return true, nil
}

// nextBucket returns the name of the first bucket with lifecycle rules that sorts after the given
// name, or "" if there is none.
func (w *Walker) nextBucket(ctx context.Context, after string) (string, error) {
	for limit := uint32(fewBuckets); ; limit = pageRows {
		q := &metapb.ListBucketsQuery{After: after, Limit: limit}
		a, err := w.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_ListBuckets{ListBuckets: q}})
		if err != nil {
			return "", err
		}
		w.work += len(a.GetListBuckets().GetBuckets())
		for _, b := range a.GetListBuckets().GetBuckets() {
			after = b.Name
			if b.Expires {
				return after, nil
			}
		}
		if !a.GetListBuckets().GetTruncated() {
			return "", nil
		}
	}
}

var asker = &metapb.Asker{Level: meta.Level}

// scanPage examines the next page of the current bucket, and proposes the actions that are due.
func (w *Walker) scanPage(ctx context.Context, now time.Time) error {
	a, err := w.Metadata.Read(ctx, &metapb.Query{Asker: asker, Q: &metapb.Query_GetConfig{GetConfig: &metapb.GetConfigQuery{
		Bucket: w.walk.Bucket, Names: []string{meta.ExpiresName},
	}}})
	docs := a.GetGetConfig().GetDocuments()
	noRules := err == nil && len(docs) == 0
	readOnly := object.ReadOnly(a.GetGetConfig().GetBucket()) != ""
	if errs.Is(err, errs.NoSuchBucket) || noRules || readOnly {
		return w.skipBucket(ctx, now)
	}
	if err != nil {
		return err
	}
	rules, err := lifecycle.Parse(docs[0].Document)
	if err != nil { // skip the bucket, so that its bad rules do not block the others
		return cmp.Or(w.skipBucket(ctx, now), err)
	}
	p := page{Walker: w, rules: rules, now: now, next: &metapb.Walk{
		Day: w.walk.Day, Bucket: w.walk.Bucket, Uploads: w.walk.Uploads, StartedMs: w.walk.StartedMs,
		After: w.walk.After, AfterId: w.walk.AfterId,
	}}
	more, err := p.read(ctx)
	if err != nil {
		return err
	}
	b := a.GetGetConfig().Bucket
	if !more {
		p.lastPrefix = ""
	}
	if !more && !w.walk.Uploads {
		p.next = &metapb.Walk{Day: w.walk.Day, Bucket: w.walk.Bucket, Uploads: true, StartedMs: w.walk.StartedMs}
		more = true
	}
	if !more {
		if p.next, err = w.positionAfterBucket(ctx, now); err != nil {
			return err
		}
	}
	return w.save(ctx, &metapb.Expire{
		Bucket: &metapb.BucketRef{Name: b.Name, Id: b.Id, Revision: b.Revision}, Items: p.items, Walk: p.next,
	}, p.lastPrefix)
}

// skipBucket moves the scan on to the next bucket.
func (w *Walker) skipBucket(ctx context.Context, now time.Time) error {
	next, err := w.positionAfterBucket(ctx, now)
	if err != nil {
		return err
	}
	return w.save(ctx, &metapb.Expire{Walk: next}, "")
}

// positionAfterBucket returns the position at the start of the next bucket with lifecycle rules, or
// the end of the scan if there is none.
func (w *Walker) positionAfterBucket(ctx context.Context, now time.Time) (*metapb.Walk, error) {
	bucket, err := w.nextBucket(ctx, w.walk.Bucket)
	walk := &metapb.Walk{Day: w.walk.Day, Bucket: bucket, StartedMs: w.walk.StartedMs}
	if bucket == "" {
		walk.EndedMs = now.UnixMilli()
	}
	return walk, err
}

// save proposes the actions of a page together with the new position. A page without actions is
// proposed only every savePages pages, or at the end of the scan. If the bucket or its
// configuration has changed, the position stays, so the page is scanned again.
func (w *Walker) save(ctx context.Context, e *metapb.Expire, skipTo string) error {
	if w.unsaved++; len(e.Items) > 0 || w.unsaved >= savePages || e.Walk.Bucket == "" {
		expire := &metapb.Command{By: object.LifecycleActor, Op: &metapb.Command_Expire{Expire: e}}
		_, err := upkeep.Propose(ctx, w.Metadata, "expiry.Step", expire)
		if errs.Is(err, errs.StaleIAM) || errs.Is(err, errs.StaleBucket) || errs.Is(err, errs.NoSuchBucket) {
			w.noncurrent = noncurrentCount{}
			return nil
		}
		if err != nil {
			return err
		}
		w.unsaved = 0
	}
	w.walk, w.skipTo = e.Walk, skipTo
	return nil
}

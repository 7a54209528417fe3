// Package expiry is the leader's lifecycle scanner: once a day it scans the buckets that have
// lifecycle rules, a page at a time, and expires what is due. Each removal names what was seen, so
// what changes between a page and its entry stays. An entry keeps how far the walk is, and the next
// leader goes on there.
package expiry

import (
	"cmp"
	"context"
	"time"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/lifecycle"
	"minikv/internal/object"
	"minikv/internal/tracing"
	"minikv/proto/metapb"
)

const (
	pageRows  = 1000
	savePages = 100 // of which no row was due: then the place is kept, too
)

// Walker looks for what is due. For one goroutine, and one term.
type Walker struct {
	Metadata upkeep.Metadata
	Day      lifecycle.Day
	By       string // the actor of its commands; empty below object.LevelSoftDelete

	walk       *metapb.Walk // nil: not read yet
	unsaved    int          // pages
	noncurrent noncurrentCount
}

// noncurrentCount counts the older versions of a key, across pages.
type noncurrentCount struct {
	key string
	n   int
}

// Step looks at one page. It says whether there is more to do now.
func (w *Walker) Step(ctx context.Context, now time.Time) (more bool, err error) {
	const op = "expiry.Step"
	if w.walk == nil {
		a, err := w.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}})
		if err != nil || meta.ExpiryPaused(a.GetStats()) {
			return false, errs.Wrap(op, err)
		}
		w.walk = a.GetStats().GetWalk().GetWalk()
	}
	if w.walk.GetBucket() == "" {
		if more, err = w.begin(ctx, now); err != nil || !more {
			return false, errs.Wrap(op, err)
		}
	}
	ctx, span := tracing.StartRoot(ctx, "lifecycle.page")
	span.Text("aws.s3.bucket", w.walk.GetBucket())
	err = w.scanPage(ctx, now)
	span.End(err)
	return true, errs.Wrap(op, err)
}

// begin starts the walk of a day, if it has not been and a bucket has rules.
func (w *Walker) begin(ctx context.Context, now time.Time) (bool, error) {
	today := w.Day.Number(now)
	if w.walk != nil && w.Day.Number(time.UnixMilli(w.walk.StartedMs)) == today { // by this length of a day
		return false, nil
	}
	first, err := w.nextBucket(ctx, "")
	if err != nil || first == "" {
		return false, err
	}
	w.walk = &metapb.Walk{Day: today, Bucket: first, StartedMs: now.UnixMilli()}
	return true, nil
}

// nextBucket is the first bucket with rules after another one; "": there is none.
func (w *Walker) nextBucket(ctx context.Context, after string) (string, error) {
	for {
		a, err := w.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_ListBuckets{ListBuckets: &metapb.ListBucketsQuery{After: after, Limit: pageRows}}})
		if err != nil {
			return "", err
		}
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

// scanPage looks at the next rows of the walk's bucket and has removed what is due.
func (w *Walker) scanPage(ctx context.Context, now time.Time) error {
	a, err := w.Metadata.Read(ctx, &metapb.Query{Asker: asker, Q: &metapb.Query_GetConfig{GetConfig: &metapb.GetConfigQuery{
		Bucket: w.walk.Bucket, Names: []string{meta.ExpiresName},
	}}})
	docs := a.GetGetConfig().GetDocuments()
	if errs.Is(err, errs.NoSuchBucket) || err == nil && len(docs) == 0 || object.ReadOnly(a.GetGetConfig().GetBucket()) != "" {
		return w.skipBucket(ctx, now)
	}
	if err != nil {
		return err
	}
	rules, err := lifecycle.Parse(docs[0].Document)
	if err != nil { // it keeps no other bucket from its turn
		return cmp.Or(w.skipBucket(ctx, now), err)
	}
	p := page{Walker: w, rules: rules, now: now, next: &metapb.Walk{
		Day: w.walk.Day, Bucket: w.walk.Bucket, Uploads: w.walk.Uploads, StartedMs: w.walk.StartedMs,
	}}
	more, err := p.read(ctx)
	if err != nil {
		return err
	}
	b := a.GetGetConfig().Bucket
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
	})
}

// skipBucket goes on with the next bucket.
func (w *Walker) skipBucket(ctx context.Context, now time.Time) error {
	next, err := w.positionAfterBucket(ctx, now)
	if err != nil {
		return err
	}
	return w.save(ctx, &metapb.Expire{Walk: next})
}

// positionAfterBucket is the place behind the walk's bucket.
func (w *Walker) positionAfterBucket(ctx context.Context, now time.Time) (*metapb.Walk, error) {
	bucket, err := w.nextBucket(ctx, w.walk.Bucket)
	walk := &metapb.Walk{Day: w.walk.Day, Bucket: bucket, StartedMs: w.walk.StartedMs}
	if bucket == "" {
		walk.EndedMs = now.UnixMilli()
	}
	return walk, err
}

// save proposes what a page has found. If the bucket's rules have changed, the page is looked at
// again.
func (w *Walker) save(ctx context.Context, e *metapb.Expire) error {
	if w.unsaved++; len(e.Items) > 0 || w.unsaved >= savePages || e.Walk.Bucket != w.walk.Bucket {
		_, err := upkeep.Propose(ctx, w.Metadata, "expiry.Step", &metapb.Command{By: w.By, Op: &metapb.Command_Expire{Expire: e}})
		if errs.Is(err, errs.StaleIAM) || errs.Is(err, errs.StaleBucket) || errs.Is(err, errs.NoSuchBucket) {
			w.noncurrent = noncurrentCount{}
			return nil
		}
		if err != nil {
			return err
		}
		w.unsaved = 0
	}
	w.walk = e.Walk
	return nil
}

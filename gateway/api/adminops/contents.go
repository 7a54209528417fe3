package adminops

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"minikv/gateway/objects"
	"minikv/internal/meta/findings"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

// verifyContents reads objects and compares their data with their ETags and checksums. It stores
// the mismatches as findings, and clears the earlier findings of buckets that passed.
func (g *Operations) verifyContents(ctx context.Context, q *ops.ContentsRequest, progress ops.Progress) (*ops.ContentsAnswer, error) {
	p := throttle.New(nil, q.BytesPerSecond)
	totals := progress.Throttled()
	found, unread := findings.Set{}, map[string]bool{}
	wait := func(ctx context.Context, n int64) error { return p.Wait(ctx, n, nil) }
	result, err := g.Objects.VerifyContents(ctx, objects.ContentsOptions{Bucket: q.Bucket, Pace: wait},
		func(w objects.WrongContent) error {
			name := findings.Contents + w.Bucket
			// An unreadable object is not a finding here, because the failed read has already reported its
			// replicas. It only keeps the bucket's earlier findings from being cleared.
			if w.Kind == "unread" {
				unread[name] = true
			} else {
				found.Add(name, fmt.Sprintf("%s/%s: %s", w.Bucket, w.Key, w.Text))
			}
			wrong := &ops.WrongContent{Bucket: w.Bucket, Key: w.Key, Version: w.Version, Kind: w.Kind, Text: w.Text}
			return progress(ops.ContentsEvent{Wrong: wrong})
		},
		func(c objects.Contents) error { return totals(ops.ContentsEvent{Progress: contentsAnswer(c)}) })
	// An interrupted verification stores its findings too, but clears no earlier ones.
	complete := err == nil
	recordErr := found.Record(ctx, findings.Store{Read: g.Origins.Read, Do: g.Origins.Do}, func(name string) bool {
		bucket, ours := strings.CutPrefix(name, findings.Contents)
		requested := q.Bucket == "" || q.Bucket == bucket
		return complete && ours && requested && !unread[name]
	})
	if err := cmp.Or(err, recordErr); err != nil {
		return nil, err
	}
	return contentsAnswer(result), nil
}

func contentsAnswer(c objects.Contents) *ops.ContentsAnswer {
	return &ops.ContentsAnswer{
		Buckets: c.Buckets, Objects: c.Objects, Bytes: c.Bytes,
		Wrong: c.Wrong, Unread: c.Unread, Changed: c.Changed, Sealed: c.Sealed,
	}
}

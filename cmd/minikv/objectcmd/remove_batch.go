package objectcmd

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"minikv/cmd/minikv/transfer"
	"minikv/internal/client/s3client"
)

// inBatches returns a plan that deletes the objects of p with few requests, each as describe says.
// It starts only the objects that remain. Their own requests then report the exact errors.
func (r *Run) inBatches(ctx context.Context, describe func(*Result) s3client.Deletion, p plan) plan {
	if r.DryRun {
		return p
	}
	return func(start starter) error {
		var batch []Result
		flush := func() error {
			left, err := r.removeMany(ctx, batch, describe)
			batch = nil
			if err != nil {
				return err
			}
			return planOf(left)(start)
		}
		err := p(func(item Result) error {
			if item.Err != nil {
				return start(item)
			}
			otherBucket := len(batch) > 0 && batch[0].Source.Bucket != item.Source.Bucket
			if otherBucket || len(batch) == s3client.DeleteManyMax {
				if err := flush(); err != nil {
					return err
				}
			}
			batch = append(batch, item)
			return ctx.Err()
		})
		if err != nil {
			return err
		}
		return flush()
	}
}

// removeMany deletes objects of one bucket, and reports them. It returns those that may remain.
func (r *Run) removeMany(ctx context.Context, items []Result, describe func(*Result) s3client.Deletion) (left []Result, _ error) {
	if len(items) < 2 {
		return items, nil
	}
	deletions := make([]s3client.Deletion, len(items))
	for i := range items {
		deletions[i] = describe(&items[i])
	}
	outcomes, err := r.bucket(items[0].Source.Bucket).DeleteMany(ctx, deletions)
	if transfer.IsFatal(err) || errors.As(err, new(*url.Error)) {
		return nil, stopped{fmt.Errorf("stopped at %q: %w", items[0].Source, err)}
	}
	answered := err == nil // false if, for example, the server lacks DeleteObjects
	for i := range items {
		if !answered || outcomes[i] != nil {
			left = append(left, items[i])
			continue
		}
		r.update(func(t *Totals) { t.add(&items[i]) })
		r.finish(&items[i])
	}
	return left, nil
}

// stopped is an error that ends a Run, and not only the listing of one of its paths.
type stopped struct{ error }

func (e stopped) Unwrap() error { return e.error }

func anyState(item *Result) s3client.Deletion {
	return s3client.Deletion{Key: item.Source.Key, Version: item.Source.Version}
}

func onlyUnchanged(item *Result) s3client.Deletion {
	seen := &s3client.Entry{ETag: item.seen.etag, Size: item.seen.size, Modified: item.seen.modified}
	return s3client.Deletion{Key: item.Source.Key, Seen: seen}
}

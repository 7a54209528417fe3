package replication

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

const (
	// reportedMax limits the differences in the final report. The progress events include all of them.
	reportedMax = 100
	// catchUpTimeout limits the wait for the worker. A key that differs is compared again after the
	// worker has sent the changes that were pending.
	catchUpTimeout = 30 * time.Second
	roundsMax      = 3
)

// verification compares a bucket with one remote.
type verification struct {
	*Service
	destination
	config *config
	remote *remote
	deep   bool
	// stuck is true if the worker has failed to catch up, so that further waiting is useless.
	stuck bool
}

// finding is a key that differs at the remote, with its difference.
type finding struct {
	key string
	difference
}

// Verify compares the objects that the rules cover with those of the remotes.
func (s *Service) Verify(ctx context.Context, q *ops.ReplicateVerifyRequest, notify ops.Progress) (*ops.ReplicaReport, error) {
	report := new(ops.ReplicaReport)
	return report, s.eachActive(ctx, &q.ReplicationScope, func(c *config, r *remote) error {
		// The report reveals keys, so the caller must be allowed to read the replicated objects.
		if err := s.authorizeExports(ctx, c.bucket, c.rulesOf(r).exports()); err != nil {
			return err
		}
		l, err := s.link(ctx, c, r)
		if err != nil {
			return err
		}
		v := &verification{Service: s, destination: l.destination(), config: c, remote: r, deep: q.Deep}
		otherKeys := map[string]uint64{}
		for page := (keyPage{}); !page.done; {
			if page, err = v.page(ctx, page.last, !q.Deep); err != nil {
				return v.failed(err)
			}
			found, err := v.check(ctx, page.keys)
			if err != nil {
				return err
			}
			report.Keys += uint64(page.examined)
			if err := recordFindings(report, r, found, notify); err != nil {
				return err
			}
			for _, name := range page.otherKeys {
				otherKeys[name]++
			}
		}
		if pair, ok := v.destination.(*standby); ok {
			report.Notes = append(pair.setupNotes(ctx), otherKeyNotes(otherKeys)...)
		}
		return nil
	})
}

func recordFindings(report *ops.ReplicaReport, r *remote, found []finding, notify ops.Progress) error {
	for _, f := range found {
		if f.kind == differenceKept {
			report.Kept++
			continue
		}
		d := ops.ReplicaDifference{Remote: r.Name, Key: f.key, Kind: f.kind, Detail: f.detail}
		report.Differences++
		if len(report.First) < reportedMax {
			report.First = append(report.First, d)
		}
		if err := notify(ops.ReplicaEvent{Difference: &d}); err != nil {
			return err
		}
	}
	return notify(ops.ReplicaEvent{Progress: &ops.ReplicaReport{Keys: report.Keys, Differences: report.Differences, Kept: report.Kept}})
}

func (v *verification) failed(err error) error {
	return errs.E("replication.Verify", errs.Unavailable, "cannot compare with %s: %s", v.remote.url(), errorText(err))
}

// check returns the keys that differ. It compares differing keys again after the worker has caught
// up, to exclude changes that were still being replicated.
func (v *verification) check(ctx context.Context, keys []string) (found []finding, err error) {
	for round := 1; len(keys) > 0; round++ {
		before, _, err := v.workerOf(ctx, v.config, v.remote, 0)
		if err != nil {
			return nil, err
		}
		differing, err := v.compareAll(ctx, keys)
		if err != nil || len(differing) == 0 {
			return found, err
		}
		after, err := v.catchUp(ctx)
		if err != nil {
			return nil, err
		}
		workerWasIdle := after == object.PositionNumber(before.Position) && !object.Walking(before)
		if workerWasIdle || v.stuck || round == roundsMax {
			return append(found, differing...), nil
		}
		keys = keys[:0]
		for _, f := range differing {
			keys = append(keys, f.key)
		}
	}
	return found, nil
}

// catchUp waits until the worker has sent all changes that were made before the call, and returns
// the number of the last one. It sets v.stuck if the worker is paused or takes too long.
func (v *verification) catchUp(ctx context.Context) (head uint64, err error) {
	for began, first := time.Now(), true; !v.stuck; first = false {
		w, _, err := v.workerOf(ctx, v.config, v.remote, 0)
		if err != nil {
			return 0, err
		}
		if first {
			head = w.Head
		}
		if object.PositionNumber(w.Position) >= head && !object.Walking(w) {
			break
		}
		v.stuck = w.Restored || time.Since(began) > catchUpTimeout
		if err := throttle.Sleep(ctx, pollEvery); err != nil {
			return 0, err
		}
	}
	return head, nil
}

func (v *verification) compareAll(ctx context.Context, keys []string) (found []finding, err error) {
	results := make([]difference, len(keys))
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(keyConcurrency)
	for i, key := range keys {
		group.Go(func() (err error) {
			results[i], err = v.compareKey(running, key)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	for i, d := range results {
		if d.kind != "" {
			found = append(found, finding{keys[i], d})
		}
	}
	return found, nil
}

// compareKey compares one key, and retries after transient errors. It reports a key that cannot be
// compared as an "unreadable" difference, unless the remote is down.
func (v *verification) compareKey(ctx context.Context, key string) (difference, error) {
	for try := 1; ; try++ {
		d, err := v.compare(ctx, key, v.deep)
		if err == nil {
			return d, nil
		}
		if try < transientTriesMax && isTransient(err) && s3client.Pause(ctx, try) {
			continue
		}
		if down := v.probe(ctx); down != nil {
			return d, v.failed(down)
		}
		return difference{"unreadable", errorText(err)}, nil
	}
}

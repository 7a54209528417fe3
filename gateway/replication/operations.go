package replication

import (
	"context"
	"slices"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// Operations returns the handlers of the admin operations for remotes, replication rules and pairs.
func (s *Service) Operations() []ops.Handler {
	return []ops.Handler{
		handle(ops.RemoteAdd, s.AddRemote), handle(ops.RemoteSet, s.SetRemote),
		handle(ops.RemoteList, s.Remotes), handle(ops.RemoteRemove, s.RemoveRemote),
		handle(ops.ReplicateAdd, s.Add), handle(ops.ReplicateList, s.Rules), handle(ops.ReplicateRemove, s.Remove),
		handle(ops.ReplicateStatus, s.Status), ops.Handle(ops.ReplicateWait, s.Wait), ops.Handle(ops.ReplicateVerify, s.Verify),
		handle(ops.ReplicateResync, s.Resync), handle(ops.ReplicateSkip, s.Skip), handle(ops.ReplicateResume, s.Resume),
		handle(ops.ReplicateStandby, s.Standby), handle(ops.ReplicatePrimary, s.Primary), handle(ops.ReplicateSwitch, s.Switch),
		handle(ops.ReplicatePromote, s.Promote), ops.Handle(ops.ReplicateRejoin, s.Rejoin), handle(ops.ReplicateUnpair, s.Unpair),
		ops.Handle(ops.ReplicatePromoteConsistent, s.PromoteConsistent),
	}
}

func handle[Q, A any](op ops.Op[Q, A], f func(context.Context, *Q) (*A, error)) ops.Handler {
	return ops.Handle(op, func(ctx context.Context, q *Q, _ ops.Progress) (*A, error) { return f(ctx, q) })
}

// authorizedConfig reads the configuration of a bucket. It returns errs.AccessDenied unless the
// operation's caller may use the bucket.
func (s *Service) authorizedConfig(ctx context.Context, bucket string) (*config, error) {
	if bucket == "" {
		return nil, errs.E("replication", errs.Invalid, "a bucket is required")
	}
	c, err := s.config(ctx, bucket)
	if err == nil && !iam.RequesterOf(ctx).MayUse(bucket, c.bucket.Owner) {
		return nil, errs.E("replication", errs.AccessDenied, "this request needs the root credentials of the account that owns the bucket %s, "+
			"or a policy that allows %s (%s to only read)", bucket, ops.RightSetBucketTarget, ops.RightGetBucketTarget)
	}
	return c, err
}

// updateConfig reads and authorizes a bucket's configuration, and calls f to modify and store it.
// It starts over if the configuration was changed concurrently.
func (s *Service) updateConfig(ctx context.Context, bucket string, f func(*config) error) error {
	return errs.RetryIfStale(func() error {
		c, err := s.authorizedConfig(ctx, bucket)
		if err != nil {
			return err
		}
		return f(c)
	})
}

// eachRemote calls f for each remote that the request selects and that its caller may use.
func (s *Service) eachRemote(ctx context.Context, q *ops.ReplicationScope, f func(*config, *remote) error) (err error) {
	all := make([]*config, 1)
	if q.Bucket != "" || q.Remote != "" {
		all[0], err = s.authorizedConfig(ctx, q.Bucket)
	} else {
		all, err = s.configs(ctx)
	}
	if err == nil && q.Remote != "" {
		_, err = all[0].requireRemote(q.Remote)
	}
	if err != nil {
		return err
	}
	for _, c := range all {
		for _, r := range c.remotes {
			if q.Remote != "" && r != c.remote(q.Remote) {
				continue
			}
			if err := f(c, r); err != nil {
				return err
			}
		}
	}
	return nil
}

// eachActive is like eachRemote, but is limited to the remotes of one bucket that have an enabled
// rule. It returns errs.NoSuchKey if there is no such remote.
func (s *Service) eachActive(ctx context.Context, q *ops.ReplicationScope, f func(*config, *remote) error) error {
	if q.Bucket == "" {
		return errs.E("replication", errs.Invalid, "a bucket is required")
	}
	found := false
	err := s.eachRemote(ctx, q, func(c *config, r *remote) error {
		if len(c.rulesOf(r)) == 0 {
			return nil
		}
		found = true
		return f(c, r)
	})
	if err == nil && !found {
		err = errs.E("replication", errs.NoSuchKey, "the bucket %s has no such enabled replication rule; add one with minikv replicate add", q.Bucket)
	}
	return err
}

// workerOf reads the row of a remote's worker, and at most parked of the worker's parked changes.
func (s *Service) workerOf(ctx context.Context, c *config, r *remote, parked uint32) (*metapb.WorkerRow, []*metapb.ParkedRow, error) {
	a, err := s.query(ctx, &metapb.ReplicationQuery{BucketId: c.bucket.Id, Worker: object.ReplicatorOf(r.Name), Limit: parked})
	if err != nil {
		return nil, nil, err
	}
	if len(a.Workers) == 0 {
		return nil, nil, errs.E("replication", errs.Conflict, "the replication rules of the bucket %s were changed meanwhile; try again", c.bucket.Name)
	}
	return a.Workers[0], a.Parked, nil
}

// Resync starts a walk (a full scan) that covers all existing objects, and overwrites the remote's
// objects that differ.
func (s *Service) Resync(ctx context.Context, q *ops.ReplicateResyncRequest) (*ops.ReplicationAnswer, error) {
	// All remotes are checked first, so that a refusal starts no walk.
	err := s.eachActive(ctx, &q.ReplicationScope, func(c *config, r *remote) error {
		if isPeer(c.bucket, r) && !pairing.Sends(c.bucket.Pair.State) {
			return invalid("the bucket %s is not the primary; run minikv replicate resync there", c.bucket.Name)
		}
		if q.Delete && !isPeer(c.bucket, r) && !slices.ContainsFunc(c.rulesOf(r), (*bucketconfig.ReplicationRule).Deletes) {
			return invalid("no rule of the remote %s replicates deletions, so nothing is deleted there; leave out --delete, or name another remote with --remote", r.Name)
		}
		if q.Delete || isPeer(c.bucket, r) {
			return s.authorizeExports(ctx, c.bucket, c.rulesOf(r).exports(), iam.DeleteObject)
		}
		return s.authorizeExports(ctx, c.bucket, c.rulesOf(r).exports())
	})
	if err != nil {
		return nil, err
	}
	err = s.eachActive(ctx, &q.ReplicationScope, func(c *config, r *remote) error {
		_, err := s.update(ctx, &metapb.UpdateReplication{
			BucketId: c.bucket.Id, Worker: object.ReplicatorOf(r.Name),
			Walk: true, Resync: true, Delete: q.Delete, Deep: q.Deep,
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	return s.states(ctx, &q.ReplicationScope, false)
}

// Resume resumes the replication workers of a bucket, which are paused after the store was restored
// from a backup.
func (s *Service) Resume(ctx context.Context, q *ops.ReplicationScope) (*ops.ReplicationAnswer, error) {
	err := s.eachActive(ctx, q, func(c *config, r *remote) error {
		return s.updateWorker(ctx, &metapb.UpdateWorker{BucketId: c.bucket.Id, Name: object.ReplicatorOf(r.Name), Resume: true})
	})
	if err != nil {
		return nil, err
	}
	return s.states(ctx, q, false)
}

func (s *Service) updateWorker(ctx context.Context, op *metapb.UpdateWorker) error {
	_, err := s.propose(ctx, &metapb.Command{Op: &metapb.Command_UpdateWorker{UpdateWorker: op}})
	return err
}

// Skip abandons the parked changes that have failed. The changes that wait behind them are tried
// next.
func (s *Service) Skip(ctx context.Context, q *ops.ReplicateSkipRequest) (*ops.ReplicateSkipped, error) {
	a := new(ops.ReplicateSkipped)
	err := s.eachActive(ctx, &q.ReplicationScope, func(c *config, r *remote) error {
		query := &metapb.ReplicationQuery{BucketId: c.bucket.Id, Worker: object.ReplicatorOf(r.Name), Key: q.Key, Limit: pageSize}
		for more, first := true, true; more; first = false {
			page, err := s.query(ctx, query)
			if err != nil || len(page.Workers) == 0 {
				return err
			}
			op := &metapb.UpdateReplication{BucketId: query.BucketId, Worker: query.Worker, AcceptOmitted: q.All && first}
			for _, p := range page.Parked {
				query.After = p.Key
				if p.Error != "" && !p.Skipped {
					op.Skip = append(op.Skip, &metapb.ParkedRow{Key: p.Key, Number: p.Number})
				}
			}
			if _, err := s.update(ctx, op); err != nil {
				return err
			}
			a.Changes, more = a.Changes+uint64(len(op.Skip)), page.Truncated && q.All
			w := page.Workers[0]
			if op.AcceptOmitted {
				a.Omitted, a.Lost = a.Omitted+object.Omitted(w), a.Lost+w.Lost
				if err := s.updateWorker(ctx, &metapb.UpdateWorker{BucketId: w.BucketId, Name: w.Name, Acknowledge: true}); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err == nil && !q.All && a.Changes == 0 {
		err = errs.E("replication.Skip", errs.NoSuchKey, "the key %q has no parked change that has failed; minikv replicate status lists them", q.Key)
	}
	return a, err
}

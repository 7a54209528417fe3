package replication

import (
	"context"
	"slices"
	"time"

	"minikv/gateway/documents"
	"minikv/internal/object"
	"minikv/internal/pairing"
	"minikv/proto/metapb"
)

// The values of x-amz-replication-status.
const (
	statusPending   = "PENDING"
	statusCompleted = "COMPLETED"
	statusFailed    = "FAILED"
	statusReplica   = "REPLICA"
)

const (
	statusCacheMax = 1024        // buckets whose rules and workers are kept
	statusCacheTTL = time.Second // for which workers that were read can say that an object is sent
)

// bucketStatus is what was last read of a bucket. It is not changed.
type bucketStatus struct {
	revision uint64
	links    map[string]*link // by the name of the worker; they have no client
	workers  []*metapb.WorkerRow
	readAt   time.Time
}

// Header returns the x-amz-replication-status of a version; "": it has none, or that is unknown. It
// reads nothing for a bucket without rules. A nil Service has no rules.
func (s *Service) Header(ctx context.Context, b *metapb.BucketRow, key string, row *metapb.ObjectRow) string {
	status := pairStatus(b, row)
	if status == "" && s != nil && (b.Replicates || b.Pair != nil) && b.Alias == "" {
		status = s.sourceStatus(ctx, b, key, row)
	}
	if status == "" && isReplica(b, key, row) {
		return statusReplica
	}
	return status
}

func (s *Service) sourceStatus(ctx context.Context, b *metapb.BucketRow, key string, row *metapb.ObjectRow) string {
	s.mu.Lock()
	k := s.statusCache[string(b.Id)]
	s.mu.Unlock()
	if k == nil || k.revision < b.Revision {
		c, err := s.config(ctx, b.Name)
		if err != nil || string(c.bucket.Id) != string(b.Id) {
			return ""
		}
		k = &bucketStatus{revision: c.bucket.Revision, links: map[string]*link{}}
		for _, r := range c.remotes {
			k.links[object.ReplicatorOf(r.Name)] = &link{Service: s, bucket: c.bucket, remote: r, rules: c.rulesOf(r)}
		}
	}
	troubled := func(w *metapb.WorkerRow) bool { return w.Replication.GetParked()+w.Replication.GetSkipped() > 0 }
	if time.Since(k.readAt) < statusCacheTTL && !slices.ContainsFunc(k.workers, troubled) {
		if status := k.status(key, row, nil); status != statusPending {
			return status
		}
	}
	a, err := s.query(ctx, &metapb.ReplicationQuery{BucketId: b.Id, Key: key, Limit: keyPageSize})
	if err != nil {
		return ""
	}
	k = &bucketStatus{revision: k.revision, links: k.links, workers: a.Workers, readAt: time.Now()}
	s.mu.Lock()
	if len(s.statusCache) >= statusCacheMax {
		clear(s.statusCache)
	}
	s.statusCache[string(b.Id)] = k
	s.mu.Unlock()
	return k.status(key, row, a.Parked)
}

// status is the worst one over all remotes.
func (k *bucketStatus) status(key string, row *metapb.ObjectRow, parked []*metapb.ParkedRow) string {
	order, worst := []string{"", statusCompleted, statusPending, statusFailed}, 0
	for _, w := range k.workers {
		if l := k.links[w.Name]; l != nil {
			if rule := l.rules.match(key, row); rule != nil && inScope(w, rule, row) {
				worst = max(worst, slices.Index(order, l.statusAt(w, rule, key, row, parked)))
			}
		}
	}
	return order[worst]
}

func (l *link) statusAt(w *metapb.WorkerRow, rule *documents.ReplicationRule, key string, row *metapb.ObjectRow, parked []*metapb.ParkedRow) string {
	failed := slices.ContainsFunc(parked, func(p *metapb.ParkedRow) bool {
		byWalk := p.Number == 0 && (!p.Skipped || row.ModifiedMs <= p.SinceMs) // such a row names no version
		return p.Worker == w.Name && (byWalk || string(p.Version) == string(row.Version))
	})
	switch {
	case failed || l.omitReason(row, rule) != "":
		return statusFailed
	case isPeer(l.bucket, l.remote) && l.bucket.Pair.State.Role == pairing.Standby: // from when it was the primary
	case !isPeer(l.bucket, l.remote) && row.ReplacedMs != 0 && object.StampIndex(object.StoredAt(row)) < w.Replication.GetCreated():
		return "" // of existing objects, only the current versions are sent
	case object.Unsent(w, key, row):
		return statusPending
	}
	return statusCompleted
}

package replication

import (
	"context"
	"slices"
	"time"

	"minikv/gateway/bucketconfig"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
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
	statusCacheMax = 1024 // buckets whose rules and workers are cached
	// statusCacheTTL is how long cached worker rows may be used to report a status other than PENDING.
	statusCacheTTL = time.Second
)

// bucketStatus is an immutable cache entry with a bucket's replication rules and worker rows.
type bucketStatus struct {
	revision uint64
	links    map[string]*link // keyed by worker name; these links have no S3 client
	workers  []*metapb.WorkerRow
	readAt   time.Time
}

// Header returns the x-amz-replication-status of a version, or "" if the version has none or the
// status is unknown. It reads no metadata for a bucket without rules or a pair. It may be called on
// a nil Service.
func (s *Service) Header(ctx context.Context, b *metapb.BucketRow, key string, row *metapb.ObjectRow) string {
	status := pairStatus(b, row)
	if status == "" && s != nil && mayBeSource(b) {
		status = s.sourceStatus(ctx, b, key, row)
	}
	if status == "" && isReplica(b, key, row) {
		return statusReplica
	}
	return status
}

// mayBeSource reports whether b has rules or a pair, and is not read through an alias.
func mayBeSource(b *metapb.BucketRow) bool { return (b.Replicates || b.Pair != nil) && b.Alias == "" }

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

// status returns the worst replication status of a version over all remotes.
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

func (l *link) statusAt(w *metapb.WorkerRow, rule *bucketconfig.ReplicationRule, key string, row *metapb.ObjectRow, parked []*metapb.ParkedRow) string {
	failed := slices.ContainsFunc(parked, func(p *metapb.ParkedRow) bool {
		// A key that a walk has parked has no version in its row, so the row applies to all versions,
		// except those written after a skipped failure.
		byWalk := p.Number == 0 && (!p.Skipped || row.ModifiedMs <= p.SinceMs)
		return p.Worker == w.Name && (byWalk || string(p.Version) == string(row.Version))
	})
	switch {
	case failed || l.omitReason(row, rule) != "":
		return statusFailed
	// At a standby, such a version dates from the site's time as the primary, and counts as completed.
	case isPeer(l.bucket, l.remote) && l.bucket.Pair.State.Role == pairing.Standby:
	case !isPeer(l.bucket, l.remote) && row.ReplacedMs != 0 && object.StampIndex(object.StoredAt(row)) < w.Replication.GetCreated():
		// Of the versions that are older than the worker, only the current ones are sent.
		return ""
	case object.Unsent(w, key, row):
		return statusPending
	}
	return statusCompleted
}

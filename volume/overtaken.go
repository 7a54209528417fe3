package volume

import (
	"context"
	"sync"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// A deletion can overtake a replica that is still on its way, or whose sender has given it up while
// its bytes wait in the network. The store keeps no trace of a blob that it never had, so such a
// replica would bring deleted data back, even after an erasure. A restart ends the connections that
// carry those bytes, so the record of the deletions is only in memory.

const (
	// overtakenFor is longer than a connection keeps bytes that it cannot deliver.
	overtakenFor = 20 * time.Minute
	// overtakenMax limits each of the two generations to about 1 MiB.
	overtakenMax = 50_000
)

// overtaken is the set of the blobs that were recently deleted for good.
type overtaken struct {
	mu           sync.RWMutex
	newer, older deletions
}

// deletions is one generation of deleted blobs.
type deletions struct {
	ids         map[object.BlobID]struct{}
	first, last time.Time
}

func (d *deletions) has(id object.BlobID) bool {
	_, ok := d.ids[id]
	return ok && time.Since(d.last) < overtakenFor
}

func (o *overtaken) add(ids []object.BlobID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Now()
	for _, id := range ids {
		if len(o.newer.ids) >= overtakenMax || now.Sub(o.newer.first) >= overtakenFor {
			o.older = o.newer
			o.newer = deletions{ids: map[object.BlobID]struct{}{}, first: now}
		}
		o.newer.ids[id] = struct{}{}
		o.newer.last = now
	}
}

func (o *overtaken) has(id object.BlobID) bool {
	o.mu.RLock()
	defer o.mu.RUnlock()
	return o.newer.has(id) || o.older.has(id)
}

// DeleteForGood is like Delete, but a volume of a cluster also refuses to prepare the blobs
// afterwards. That includes those that it has, because repair may have overtaken their replicas.
func (s *Server) DeleteForGood(ctx context.Context, ids ...object.BlobID) error {
	if s.fences.byShard.Load() != nil {
		s.overtaken.add(ids)
	}
	return s.Delete(ctx, ids...)
}

// unlessOvertaken calls prepare, and returns errs.Aborted if one of its blobs was deleted before it
// was stored.
func (s *Server) unlessOvertaken(ctx context.Context, ids []object.BlobID, prepare func() (bool, error)) (durable bool, err error) {
	if err := s.dropOvertaken(ctx, ids); err != nil {
		return false, err
	}
	durable, err = prepare()
	if err := s.dropOvertaken(ctx, ids); err != nil {
		return false, err
	}
	return durable, err
}

// dropOvertaken deletes the overtaken blobs among ids, and returns errs.Aborted if there are any.
func (s *Server) dropOvertaken(ctx context.Context, ids []object.BlobID) (refusal error) {
	for _, id := range ids {
		if !s.overtaken.has(id) {
			continue
		}
		if err := s.Delete(context.WithoutCancel(ctx), id); err != nil {
			return err
		}
		refusal = errs.E("volume.Prepare", errs.Aborted, "blob %s was deleted before it arrived", id)
	}
	return refusal
}

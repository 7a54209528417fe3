package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"minikv/internal/throttle"
)

const (
	// blocks is how many times the sequence of turns ABBA is repeated when two servers are compared.
	blocks = 8

	// These constants limit the objects that fill writes in advance, by count and by approximate total
	// bytes: setMax and setBytes for reads, and deleteMax and deleteBytes for deletes. The limits in
	// bytes never reduce the count below objectsMin.
	setMax, setBytes       = 2000, 256 << 20
	deleteMax, deleteBytes = 10_000, 1 << 30
	objectsMin             = 4

	fillTries = 5
)

// measure prepares, warms up and measures one operation on each store. It returns the samples in
// the order of r.stores. After an error, they may be partial or nil.
func (r *run) measure(ctx context.Context, op Op) ([]*samples, error) {
	sets := make([][]uint64, len(r.stores)) // for each store, the objects that its clients read
	results := make([]*samples, len(r.stores))
	for i, s := range r.stores {
		results[i] = newSamples()
		r.status.set(Progress{Server: s.server.Origin, Op: op, Doing: "preparing"}, nil, 0)
		if err := s.fill(ctx, op); err != nil {
			return nil, err
		}
		sets[i] = s.readSet(op)
		if err := r.warmUp(ctx, s, op, sets[i]); err != nil {
			return nil, err
		}
	}
	turns := []int{0}
	if len(r.stores) == 2 {
		turns = nil
		for range blocks {
			turns = append(turns, 0, 1, 1, 0)
		}
	}
	each := int64(len(turns) / len(r.stores)) // number of turns of each store
	for n, i := range turns {
		if ctx.Err() != nil {
			break
		}
		s := r.stores[i]
		l := &load{op: op, set: sets[i], rate: r.cfg.Rate, length: r.cfg.Duration / time.Duration(each)}
		if r.cfg.Objects > 0 {
			l.length, l.limit = 0, true
			l.left.Store(max(1, r.cfg.Objects/each))
		}
		// Spread the deletes over the remaining turns, so that objects are left for the last one.
		if op == Delete && each > 1 {
			l.limit = true
			l.left.Store(max(1, int64(len(s.liveObjects())/turnsOf(turns[n:], i))))
		}
		r.status.set(Progress{Server: s.server.Origin, Op: op, Doing: "measuring"}, results[i], l.length*time.Duration(len(turns)-n))
		s.run(ctx, l, results[i])
	}
	for i, m := range results {
		if m.requests == 0 && m.firstErr != nil && ctx.Err() == nil {
			return results, fmt.Errorf("%s: no request completed: %w", r.stores[i].server.Origin, m.firstErr)
		}
	}
	return results, ctx.Err()
}

// turnsOf returns how many of the turns belong to the store with the given index.
func turnsOf(turns []int, store int) (n int) {
	for _, i := range turns {
		if i == store {
			n++
		}
	}
	return n
}

// warmUp applies an unmeasured load to a store. It returns an error if all requests fail, because
// there is then no point in measuring.
func (r *run) warmUp(ctx context.Context, s *store, op Op, set []uint64) error {
	if r.cfg.WarmUp <= 0 {
		return nil
	}
	// Warm up with Stat instead, because the measurement needs the objects to delete.
	if op == Delete {
		op, set = Stat, s.liveObjects()
	}
	m := newSamples()
	r.status.set(Progress{Server: s.server.Origin, Op: op, Doing: "warming up"}, m, r.cfg.WarmUp)
	s.run(ctx, &load{op: op, set: set, rate: r.cfg.Rate, length: r.cfg.WarmUp}, m)
	if m.requests == 0 && m.firstErr != nil && ctx.Err() == nil {
		return fmt.Errorf("%s: %w", s.server.Origin, m.firstErr)
	}
	return ctx.Err()
}

// readSet returns the objects that all clients share for reading in op. It returns nil for
// operations in which each client uses only its own objects.
func (s *store) readSet(op Op) []uint64 {
	if op == Get || op == Stat || op == List || op == BatchGet {
		return s.liveObjects()
	}
	return nil
}

// liveObjects returns the numbers of all objects that the clients have written and not deleted.
func (s *store) liveObjects() []uint64 {
	var all []uint64
	for _, c := range s.clients {
		all = append(all, c.live...)
	}
	return all
}

// fill writes the objects that op needs, in addition to those that earlier operations have left.
func (s *store) fill(ctx context.Context, op Op) error {
	n := int64(len(s.clients))
	most, bytes := int64(setMax), int64(setBytes)
	if op == Delete {
		most, bytes = deleteMax, deleteBytes
	}
	if s.cfg.Objects > 0 {
		most = min(most, s.cfg.Objects)
	}
	want := min(most, max(objectsMin, bytes/max(1, s.cfg.Sizes.mean())))
	switch op {
	case Put:
		return nil
	case BatchPut: // checkREST needs one object
		want = 1
	case Mixed: // each client needs objects of its own
		want = max(want, 2*n)
	}
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i, c := range s.clients {
		own := want / n
		if int64(i) < want%n {
			own++
		}
		wg.Go(func() { errs[i] = c.fill(ctx, int(own)) })
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return fmt.Errorf("%s: %w", s.server.Origin, err)
		}
	}
	if op.IsBatch() {
		return s.checkREST(ctx)
	}
	return ctx.Err()
}

func (c *client) fill(ctx context.Context, want int) error {
	failed := 0
	for len(c.live) < want && ctx.Err() == nil {
		err := c.connect(ctx)
		if err == nil {
			err = c.do(Put, nil).err
		}
		failed++
		if err == nil {
			failed = 0
			continue
		}
		var f *Fault
		refused := errors.As(err, &f) && f.Status < 500
		if refused || failed == fillTries {
			return err
		}
		throttle.NoteRetry(ctx, err)
		_ = throttle.Sleep(ctx, 10*clientBackoff.After(failed))
	}
	return ctx.Err()
}

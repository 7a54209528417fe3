package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"minikv/internal/pace"
)

const (
	// blocks is how many times ABBA is repeated when two servers are compared.
	blocks = 8

	// Objects that are written to be read, or deleted: so many, but not many more bytes,
	// and a few in any case.
	setMax, setBytes       = 2000, 256 << 20
	deleteMax, deleteBytes = 10_000, 1 << 30
	objectsMin             = 4

	fillTries = 5
)

// measure does one operation at each store; results are in their order, as far as it came.
func (r *run) measure(ctx context.Context, op Op) ([]*samples, error) {
	sets := make([][]uint64, len(r.stores)) // what all clients of a store read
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
	each := int64(len(turns) / len(r.stores)) // turns of one store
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
		if op == Delete && each > 1 { // so that some are left for the last turn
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

// turnsOf counts those of one store.
func turnsOf(turns []int, store int) (n int) {
	for _, i := range turns {
		if i == store {
			n++
		}
	}
	return n
}

// warmUp loads a store without counting. If nothing works, there is nothing to measure.
func (r *run) warmUp(ctx context.Context, s *store, op Op, set []uint64) error {
	if r.cfg.WarmUp <= 0 {
		return nil
	}
	if op == Delete { // whose objects are needed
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

// readSet returns the objects that all clients read in an operation, or nil.
func (s *store) readSet(op Op) []uint64 {
	if op == Get || op == Stat || op == List || op == BatchGet {
		return s.liveObjects()
	}
	return nil
}

// liveObjects are the numbers of the objects that are there.
func (s *store) liveObjects() []uint64 {
	var all []uint64
	for _, c := range s.clients {
		all = append(all, c.live...)
	}
	return all
}

// fill writes what an operation needs, beyond what earlier ones left.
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
	case BatchPut: // one object, for checkREST
		want = 1
	case Mixed: // where each client reads its own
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
		if failed == fillTries || errors.As(err, &f) && f.Status < 500 {
			return err
		}
		_ = pace.Sleep(ctx, 10*clientBackoff.After(failed))
	}
	return ctx.Err()
}

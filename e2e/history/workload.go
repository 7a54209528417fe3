package history

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/throttle"
)

// Weights sets the relative frequency of each operation. The zero value selects a default mix of
// all operations.
type Weights struct {
	Get, Head, Put, PutIf, Delete, DeleteIf, Copy, Move, List, Batch int
}

// PerKey is a mix in which every operation touches one key, so that each key is checked separately.
var PerKey = Weights{Get: 30, Head: 8, Put: 22, PutIf: 22, Delete: 10, DeleteIf: 8}

var defaultWeights = Weights{Get: 24, Head: 6, Put: 18, PutIf: 16, Delete: 8, DeleteIf: 5, Copy: 5, Move: 5, List: 10, Batch: 8}

// Workload describes a random load. The clients' operations depend on the seed and on the responses
// that they receive.
type Workload struct {
	Seed    uint64
	Weights Weights
	Prefix  string // the common prefix of all keys, which listings use
	// SizeMax is the largest size of a body, in bytes. Most bodies are much smaller. Zero means 4 KiB.
	SizeMax int
	// Ops is the number of operations per client. If it is zero, clients run until the context is
	// done.
	Ops int
	// Pause is the longest time that a client sleeps between two operations, which limits the length
	// of a history. Zero means no pause.
	Pause time.Duration
	// Timeout limits each operation. An operation that times out has the outcome Unknown. Zero means 5
	// seconds.
	Timeout time.Duration
	// UnknownMax limits the number of writes without a response, because each of them can double the
	// time of a check. Once the limit is reached, clients start only reads. Zero means no limit.
	UnknownMax int
	// ReadBack makes a client follow half of its operations, without a pause, with a batch that gets
	// all keys. After a write, that batch arrives before followers have applied the write.
	ReadBack bool
}

// refusedPause is how long a client sleeps after a refused operation.
const refusedPause = 5 * time.Millisecond

// Run runs one client for each store until ctx is done or the client has sent w.Ops operations. It
// returns when the last operation has finished, because ctx does not cancel operations in flight.
func (w Workload) Run(ctx context.Context, r *Recorder, stores []Store) {
	if w.Weights == (Weights{}) {
		w.Weights = defaultWeights
	}
	if w.SizeMax == 0 {
		w.SizeMax = 4 << 10
	}
	if w.Timeout == 0 {
		w.Timeout = 5 * time.Second
	}
	var ids, unknown atomic.Int64
	var wg sync.WaitGroup
	for i, s := range stores {
		c := &client{w: w, r: r, s: s, rng: rand.New(rand.NewPCG(w.Seed, uint64(i))), known: make([]Value, len(r.keys)), unknown: &unknown}
		wg.Go(func() { c.run(ctx, &ids) })
	}
	wg.Wait()
}

// Settle reads every key, and lists them if the workload has listings, so that the history includes
// the effects of the last writes.
func (w Workload) Settle(ctx context.Context, r *Recorder, s Store) {
	const client = 1 << 20
	for k := range r.keys {
		r.Do(ctx, client, s, Op{Kind: Get, Key: k})
	}
	if w.Weights.List > 0 || w.Weights == (Weights{}) {
		r.Do(ctx, client, s, Op{Kind: List, Prefix: w.Prefix, Limit: KeysMax})
	}
}

// client sends a sequence of random operations to one Store.
type client struct {
	w     Workload
	r     *Recorder
	s     Store
	rng   *rand.Rand
	known []Value // the last value that the client has seen for each key

	unknown *atomic.Int64 // counts the writes of all clients that got no response
}

func (c *client) run(ctx context.Context, ids *atomic.Int64) {
	id := int(ids.Add(1) - 1)
	for n := 0; ctx.Err() == nil && (c.w.Ops == 0 || n < c.w.Ops); n++ {
		op := c.choose()
		res := c.do(ctx, id, op)
		c.learn(&op, &res)
		if res.Outcome == Unknown {
			if op.Kind.writes() {
				c.unknown.Add(1)
			}
			// The operation may still be running, so continue under a new client number.
			id = int(ids.Add(1) - 1)
		}
		if c.w.ReadBack && res.Outcome == Done && c.rng.IntN(2) == 0 {
			c.do(ctx, id, c.getAll())
		}
		c.rest(ctx, res.Outcome)
	}
}

func (c *client) do(ctx context.Context, id int, op Op) Result {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.w.Timeout)
	defer cancel()
	return c.r.Do(ctx, id, c.s, op)
}

func (c *client) getAll() Op {
	op := Op{Kind: Batch}
	for k := range c.r.keys {
		op.Ops = append(op.Ops, Op{Kind: Get, Key: k})
	}
	return op
}

func (c *client) rest(ctx context.Context, o Outcome) {
	d := time.Duration(0)
	switch {
	case o == Refused:
		d = refusedPause
	case c.w.Pause > 0:
		d = rand.N(c.w.Pause)
	}
	_ = throttle.Sleep(ctx, d) // the caller checks ctx
}

// learn remembers the values that an operation has seen or written, for later If-Match conditions.
func (c *client) learn(op *Op, res *Result) {
	if res.Outcome != Done {
		return
	}
	switch op.Kind {
	case Get, Head:
		if res.Value != Foreign {
			c.known[op.Key] = res.Value
		}
	case Put:
		c.known[op.Key] = op.Value
	case List:
		for _, it := range res.Items {
			if it.Value != Foreign {
				c.known[it.Key] = it.Value
			}
		}
	}
}

func (c *client) choose() Op {
	w := c.w.Weights
	k := c.rng.IntN(len(c.r.keys))
	if most := c.w.UnknownMax; most > 0 && c.unknown.Load() >= int64(most) {
		return Op{Kind: Get, Key: k}
	}
	n := c.rng.IntN(w.Get + w.Head + w.Put + w.PutIf + w.Delete + w.DeleteIf + w.Copy + w.Move + w.List + w.Batch)
	for _, x := range []struct {
		weight int
		make   func() Op
	}{
		{w.Get, func() Op { return Op{Kind: Get, Key: k} }},
		{w.Head, func() Op { return Op{Kind: Head, Key: k} }},
		{w.Put, func() Op { return c.put(k) }},
		{w.PutIf, func() Op { return c.conditional(c.put(k)) }},
		{w.Delete, func() Op { return Op{Kind: Delete, Key: k} }},
		{w.DeleteIf, func() Op { return c.matching(Op{Kind: Delete, Key: k}) }},
		{w.Copy, func() Op { return Op{Kind: Copy, From: k, Key: c.another(k)} }},
		{w.Move, func() Op { return Op{Kind: Move, From: k, Key: c.another(k)} }},
		{w.List, c.list},
		{w.Batch, c.batch},
	} {
		if n -= x.weight; n < 0 {
			return x.make()
		}
	}
	return Op{Kind: Get, Key: k}
}

func (c *client) another(key int) int {
	return (key + 1 + c.rng.IntN(max(1, len(c.r.keys)-1))) % len(c.r.keys)
}

func (c *client) put(key int) Op {
	size := BodyMin + c.rng.IntN(512)
	if c.rng.IntN(16) == 0 {
		size = c.rng.IntN(c.w.SizeMax + 1)
	}
	return Op{Kind: Put, Key: key, Value: c.r.NewValue(size)}
}

// conditional turns a put into a create-if-absent or a compare-and-swap, with equal probability.
func (c *client) conditional(op Op) Op {
	if c.rng.IntN(2) == 0 {
		op.When = IfAbsent
		return op
	}
	return c.matching(op)
}

// matching adds If-Match with the last value seen, if there is one.
func (c *client) matching(op Op) Op {
	if v := c.known[op.Key]; v != 0 {
		op.When, op.Match = IfMatch, v
	}
	return op
}

func (c *client) list() Op {
	op := Op{Kind: List, Prefix: c.w.Prefix, Limit: 1 + c.rng.IntN(len(c.r.keys)+1)}
	if c.rng.IntN(2) == 0 {
		op.After = c.r.keys[c.rng.IntN(len(c.r.keys))]
	}
	return op
}

// batch returns a batch of two to four operations. Usually they are all of the same kind, which is
// the best test of atomicity.
func (c *client) batch() Op {
	op := Op{Kind: Batch}
	n := 2 + c.rng.IntN(3)
	same := c.rng.IntN(4)
	for i := range n {
		k := (c.rng.IntN(len(c.r.keys)) + i) % len(c.r.keys)
		what := same
		if same == 3 {
			what = c.rng.IntN(4)
		}
		switch what {
		case 0:
			op.Ops = append(op.Ops, Op{Kind: Get, Key: k})
		case 1:
			p := c.put(k)
			if c.rng.IntN(4) == 0 {
				p = c.conditional(p)
			}
			op.Ops = append(op.Ops, p)
		case 3:
			op.Ops = append(op.Ops, Op{Kind: Move, From: k, Key: c.another(k)})
		default:
			op.Ops = append(op.Ops, Op{Kind: Delete, Key: k})
		}
	}
	return op
}

package history

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Recorder runs operations against stores and records their requests and responses. It is safe for
// concurrent use.
type Recorder struct {
	keys  []string
	etag  func(body []byte) string
	start time.Time

	mu      sync.Mutex // guards the fields below
	entries []Entry
	bodies  map[Value][]byte
	etags   map[string]Value
	next    Value
}

// NewRecorder returns a recorder for at most KeysMax keys, none of which may exist yet. etag
// computes the ETag that the store gives a body. If it is nil, MD5 is used.
func NewRecorder(keys []string, etag func(body []byte) string) *Recorder {
	if etag == nil {
		etag = MD5
	}
	keys = slices.Clone(keys)
	slices.Sort(keys)
	return &Recorder{
		keys: keys, etag: etag, start: time.Now(), next: 1, bodies: map[Value][]byte{}, etags: map[string]Value{},
	}
}

// History returns the operations that have been recorded so far, without those still in flight.
func (r *Recorder) History() *History {
	r.mu.Lock()
	defer r.mu.Unlock()
	return &History{Keys: r.keys, Entries: slices.Clone(r.entries)}
}

// NewValue creates a value whose body has size bytes, or BodyMin if that is more.
func (r *Recorder) NewValue(size int) Value {
	r.mu.Lock()
	v := r.next
	r.next++
	r.mu.Unlock()
	body := Body(v, size)
	etag := r.etag(body)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bodies[v], r.etags[etag] = body, v
	return v
}

// Do runs and records one operation for the given client number. After an Unknown outcome, that
// number must not be used again, because its operation may still be running.
func (r *Recorder) Do(ctx context.Context, client int, s Store, op Op) Result {
	call := time.Since(r.start)
	res := r.run(ctx, s, &op)
	e := Entry{Client: client, Op: op, Result: res, Call: int64(call), Return: int64(time.Since(r.start))}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.entries = append(r.entries, e)
	return res
}

func (r *Recorder) run(ctx context.Context, s Store, op *Op) Result {
	switch op.Kind {
	case Get:
		o, err := s.Get(ctx, r.keys[op.Key])
		return r.read(&o, true, err)
	case Head:
		o, err := s.Head(ctx, r.keys[op.Key])
		return r.read(&o, false, err)
	case Put:
		body, cond := r.body(op.Value), r.condition(op)
		return Result{Outcome: outcomeOf(s.Put(ctx, r.keys[op.Key], body, cond))}
	case Delete:
		return Result{Outcome: outcomeOf(s.Delete(ctx, r.keys[op.Key], r.condition(op)))}
	case Copy:
		return Result{Outcome: outcomeOf(s.Copy(ctx, r.keys[op.From], r.keys[op.Key]))}
	case Move:
		return Result{Outcome: outcomeOf(s.Move(ctx, r.keys[op.From], r.keys[op.Key]))}
	case List:
		return r.list(ctx, s, op)
	}
	return r.batch(ctx, s, op)
}

func (r *Recorder) body(v Value) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bodies[v]
}

func (r *Recorder) condition(op *Op) Condition {
	c := Condition{When: op.When}
	if op.When == IfMatch {
		c.ETag = r.etag(r.body(op.Match))
	}
	return c
}

// read converts the response to a read into a Result. It identifies the value by the ETag. If body
// is set, the body must belong to the same value, or the result is Foreign.
func (r *Recorder) read(o *Object, body bool, err error) Result {
	if err != nil {
		return Result{Outcome: outcomeOf(err)}
	}
	v := r.valueOfETag(o.ETag)
	if body && ParseBody(o.Body) != v {
		v = Foreign
	}
	return Result{Outcome: Done, Value: v}
}

func (r *Recorder) valueOfETag(etag string) Value {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v, ok := r.etags[etag]; ok {
		return v
	}
	return Foreign
}

// list runs a List. It records an unknown key as an item with the value Foreign, which fails the
// check.
func (r *Recorder) list(ctx context.Context, s Store, op *Op) Result {
	page, err := s.List(ctx, op.Prefix, op.After, op.Limit)
	res := Result{Outcome: outcomeOf(err), More: page.More}
	for _, o := range page.Objects {
		k, found := slices.BinarySearch(r.keys, o.Key)
		if !found {
			res.Items = append(res.Items, Item{0, Foreign})
			continue
		}
		res.Items = append(res.Items, Item{k, r.valueOfETag(o.ETag)})
	}
	return res
}

func (r *Recorder) batch(ctx context.Context, s Store, op *Op) Result {
	ops := make([]BatchOp, len(op.Ops))
	for i := range op.Ops {
		o := &op.Ops[i]
		ops[i] = BatchOp{Kind: o.Kind, Key: r.keys[o.Key], Cond: r.condition(o)}
		if o.Kind == Move {
			ops[i].From = r.keys[o.From]
		}
		if o.Kind == Put {
			ops[i].Body = r.body(o.Value)
		}
	}
	answers, err := s.Batch(ctx, ops)
	res := Result{Outcome: outcomeOf(err)}
	for i := range answers {
		sub := Result{Outcome: Done}
		if i < len(ops) && ops[i].Kind == Get {
			sub = Result{Outcome: Absent}
			if answers[i].Found == Yes {
				sub = r.read(&answers[i].Object, answers[i].Object.Body != nil, nil)
			}
		}
		sub.Found = answers[i].Found
		res.Results = append(res.Results, sub)
	}
	return res
}

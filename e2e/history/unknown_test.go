package history

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
)

// unresponsiveStore is a Store that fails every write with an unknown outcome.
type unresponsiveStore struct {
	Store
	writes *atomic.Int64
}

var errNoResponse = errors.New("no answer")

func (s unresponsiveStore) failWrite() error { s.writes.Add(1); return errNoResponse }

func (s unresponsiveStore) Put(context.Context, string, []byte, Condition) error {
	return s.failWrite()
}
func (s unresponsiveStore) Delete(context.Context, string, Condition) error { return s.failWrite() }
func (s unresponsiveStore) Copy(context.Context, string, string) error      { return s.failWrite() }
func (s unresponsiveStore) Move(context.Context, string, string) error      { return s.failWrite() }
func (s unresponsiveStore) Batch(context.Context, []BatchOp) ([]BatchResult, error) {
	return nil, s.failWrite()
}
func (s unresponsiveStore) Get(context.Context, string) (Object, error)  { return Object{}, ErrAbsent }
func (s unresponsiveStore) Head(context.Context, string) (Object, error) { return Object{}, ErrAbsent }
func (s unresponsiveStore) List(context.Context, string, string, int) (Page, error) {
	return Page{}, nil
}

// After UnknownMax writes without a response, clients must only read, so that the history can still
// be checked in time.
func TestUnansweredWritesAreBounded(t *testing.T) {
	for _, most := range []int{0, 3} {
		var writes atomic.Int64
		r := NewRecorder([]string{"a", "b"}, nil)
		stores := []Store{unresponsiveStore{writes: &writes}, unresponsiveStore{writes: &writes}}
		Workload{Seed: 1, Ops: 100, UnknownMax: most}.Run(t.Context(), r, stores)
		if n := int(writes.Load()); most > 0 && n >= most+len(stores) || most == 0 && n < 50 {
			t.Errorf("%d writes were not answered, %d at most", n, most)
		}
	}
}

// A put gets no response and takes effect much later, after many copies that got no response
// either. The checker tries the put first, and must be able to revise that choice without trying
// every order of the copies.
func TestCheckBacktracksPastPendingWrites(t *testing.T) {
	h := &History{Keys: []string{"a", "b", "c", "d", "e", "f"}}
	add := func(op Op, result Result) {
		at := int64(2 * len(h.Entries))
		h.Entries = append(h.Entries, Entry{Client: len(h.Entries), Op: op, Result: result, Call: at, Return: at + 1})
	}
	for k := range h.Keys {
		add(Op{Kind: Put, Key: k, Value: Value(k + 1)}, Result{Outcome: Done})
	}
	const late = 100
	add(Op{Kind: Put, Key: 0, Value: late}, Result{Outcome: Unknown})
	for from := range h.Keys {
		for to := 1; to < len(h.Keys); to++ {
			if from != to {
				add(Op{Kind: Copy, From: from, Key: to}, Result{Outcome: Unknown})
			}
		}
	}
	add(Op{Kind: Get, Key: 0}, Result{Outcome: Done, Value: 1})
	add(Op{Kind: Get, Key: 0}, Result{Outcome: Done, Value: late})
	if err := Check(h, 0); err != nil {
		t.Fatal(err)
	}
}

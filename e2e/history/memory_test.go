package history

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fault is a bug that the in-memory store simulates.
type fault string

const (
	honest       fault = ""
	staleRead    fault = "stale read"    // reads sometimes return the previous version
	lostUpdate   fault = "lost update"   // checking a condition and writing are not atomic
	tornBatch    fault = "torn batch"    // a batch is written key by key
	tornMove     fault = "torn move"     // both keys briefly hold the object
	shortListing fault = "short listing" // a page sometimes lacks its last key
	twoMoments   fault = "page of two moments"
	appliedTwice fault = "effect twice" // a write without a response is applied again later
	tornBody     fault = "torn body"    // a read sometimes returns a half-zeroed body
	lostAck      fault = "acknowledged and lost"
)

// memory is one client's Store. It keeps the objects in a map, and can simulate a bug.
type memory struct {
	*sharedMemory
	delays *rand.Rand // guarded by mu
}

// sharedMemory is the state that all clients of an in-memory store share.
type sharedMemory struct {
	fault       fault
	lossPercent int // the percentage of writes whose response is lost

	mu      sync.Mutex // guards the fields below
	objects map[string][]byte
	before  map[string][]byte
	rng     *rand.Rand
	late    []func() // writes without a response that will be applied later
}

// newMemory returns the clients of a new store. Each draws its own delays, so that in simulated
// time the seed alone decides the order of their steps.
func newMemory(f fault, clients, lose int, seed uint64) (stores []Store) {
	shared := &sharedMemory{fault: f, lossPercent: lose, objects: map[string][]byte{}, before: map[string][]byte{}, rng: rand.New(rand.NewPCG(seed, 2))}
	for range clients {
		stores = append(stores, &memory{shared, rand.New(rand.NewPCG(seed, shared.rng.Uint64()))})
	}
	return stores
}

var errLost = errors.New("the connection broke")

// misbehaves reports whether the bug f strikes now. That happens in one of 20 calls, if the store
// has that bug.
func (m *memory) misbehaves(f fault) bool { return m.fault == f && m.rng.IntN(20) == 0 }

// applyLateWrite occasionally applies the oldest delayed write. The caller must hold m.mu.
func (m *memory) applyLateWrite() {
	if len(m.late) > 0 && m.rng.IntN(8) == 0 {
		m.late[0]()
		m.late = m.late[1:]
	}
}

// yield briefly releases m.mu, so that other clients can run. The caller must hold m.mu.
func (m *memory) yield() {
	delay := time.Duration(1 + m.delays.Int64N(int64(100*time.Millisecond)))
	m.mu.Unlock()
	time.Sleep(delay)
	m.mu.Lock()
}

func (m *memory) set(key string, body []byte) {
	m.before[key] = m.objects[key]
	if body == nil {
		delete(m.objects, key)
		return
	}
	m.objects[key] = body
}

func (m *memory) check(key string, c Condition) error {
	body, there := m.objects[key]
	switch {
	case c.When == IfAbsent && there:
		return ErrPrecondition
	case c.When == IfMatch && !there:
		return ErrAbsent
	case c.When == IfMatch && MD5(body) != c.ETag:
		return ErrPrecondition
	}
	return nil
}

// write calls f, or simulates a lost response. In that case f runs now, later or never.
func (m *memory) write(f func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applyLateWrite()
	m.yield()
	if m.rng.IntN(100) >= m.lossPercent {
		return f()
	}
	switch m.rng.IntN(3) {
	case 0:
		_ = f()
		if m.fault == appliedTwice {
			m.late = append(m.late, func() { _ = f() })
		}
	case 1:
		m.late = append(m.late, func() { _ = f() })
	}
	return errLost
}

func (m *memory) Get(_ context.Context, key string) (Object, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applyLateWrite()
	m.yield()
	body, there := m.objects[key]
	if m.misbehaves(staleRead) {
		body, there = m.before[key], m.before[key] != nil
	}
	if !there {
		return Object{}, ErrAbsent
	}
	o := Object{Key: key, ETag: MD5(body), Body: body}
	if m.misbehaves(tornBody) {
		o.Body = slices.Concat(body[:len(body)/2], bytes.Repeat([]byte{0}, len(body)-len(body)/2))
	}
	return o, nil
}

func (m *memory) Head(ctx context.Context, key string) (Object, error) {
	o, err := m.Get(ctx, key)
	o.Body = nil
	return o, err
}

func (m *memory) Put(_ context.Context, key string, body []byte, cond Condition) error {
	return m.write(func() error {
		if err := m.check(key, cond); err != nil {
			return err
		}
		if m.fault == lostUpdate {
			m.yield()
		}
		if !m.misbehaves(lostAck) {
			m.set(key, body)
		}
		return nil
	})
}

func (m *memory) Delete(_ context.Context, key string, cond Condition) error {
	return m.write(func() error {
		if err := m.check(key, cond); err != nil {
			return err
		}
		m.set(key, nil)
		return nil
	})
}

func (m *memory) Copy(_ context.Context, from, to string) error {
	return m.write(func() error {
		body, there := m.objects[from]
		if !there {
			return ErrAbsent
		}
		m.set(to, body)
		return nil
	})
}

func (m *memory) Move(_ context.Context, from, to string) error {
	return m.write(func() error {
		body, there := m.objects[from]
		if !there {
			return ErrAbsent
		}
		m.set(to, body)
		if m.fault == tornMove {
			m.yield()
		}
		m.set(from, nil)
		return nil
	})
}

func (m *memory) List(_ context.Context, prefix, after string, limit int) (Page, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applyLateWrite()
	m.yield()
	var keys []string
	for k := range m.objects {
		if strings.HasPrefix(k, prefix) && k > after {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	p := Page{More: len(keys) > limit}
	for _, k := range keys[:min(limit, len(keys))] {
		if m.fault == twoMoments {
			m.yield()
		}
		if body := m.objects[k]; body != nil {
			p.Objects = append(p.Objects, Object{Key: k, ETag: MD5(body)})
		}
	}
	if n := len(p.Objects); n > 0 && m.misbehaves(shortListing) {
		p.Objects = p.Objects[:n-1]
	}
	return p, nil
}

func (m *memory) Batch(_ context.Context, ops []BatchOp) ([]BatchResult, error) {
	var answer []BatchResult
	answered := false
	err := m.write(func() error {
		old := map[string][]byte{}
		for k, v := range m.objects {
			old[k] = v
		}
		res := make([]BatchResult, len(ops))
		for i, o := range ops {
			if m.check(o.Key, o.Cond) != nil {
				m.objects = old
				return ErrPrecondition
			}
			body, there := m.objects[o.Key]
			res[i].Found = No
			if there {
				res[i] = BatchResult{Found: Yes, Object: Object{Key: o.Key, ETag: MD5(body), Body: body}}
			}
			if m.fault == tornBatch && i > 0 {
				m.yield()
			}
			switch o.Kind {
			case Put:
				m.set(o.Key, o.Body)
			case Delete:
				m.set(o.Key, nil)
			case Move:
				moved, there := m.objects[o.From]
				if !there {
					m.objects = old
					return ErrPrecondition
				}
				m.set(o.Key, moved)
				m.set(o.From, nil)
			}
		}
		// A delayed batch runs after Batch has returned, and must not set its result.
		if !answered {
			answer = res
		}
		return nil
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	answered = true
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// record runs a workload with several clients against an in-memory store, and returns the history.
// A seed always gives the same history, because a few histories take minutes to check.
func record(t *testing.T, f fault, w Workload, clients, lose int) (h *History) {
	var keys []string
	for i := range 4 {
		keys = append(keys, fmt.Sprintf("k/%d", i))
	}
	w.Prefix = "k/"
	synctest.Test(t, func(t *testing.T) {
		r := NewRecorder(keys, nil)
		stores := newMemory(f, clients, lose, w.Seed)
		w.Run(t.Context(), r, stores)
		w.Settle(t.Context(), r, stores[0])
		h = r.History()
	})
	return h
}

// A correct store must pass the check even if responses are lost, and each simulated bug must be
// detected.
func TestWorkloadDetectsStoreBugs(t *testing.T) {
	for _, c := range []struct {
		fault   fault
		weights Weights
		lose    int
	}{
		{honest, Weights{}, 0}, {honest, Weights{}, 3}, {honest, PerKey, 0}, {honest, PerKey, 10},
		{staleRead, PerKey, 0}, {staleRead, Weights{}, 2}, {lostUpdate, PerKey, 0}, {tornBatch, Weights{}, 0}, {tornMove, Weights{}, 0}, {shortListing, Weights{}, 2},
		{twoMoments, Weights{}, 0}, {tornBody, PerKey, 0}, {lostAck, PerKey, 0}, {appliedTwice, PerKey, 4},
	} {
		name := string(c.fault)
		if c.fault == honest {
			name = "honest"
		}
		t.Run(fmt.Sprintf("%s, %d%% lost", name, c.lose), func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(20) {
				h := record(t, c.fault, Workload{Seed: seed, Weights: c.weights, Ops: 200}, 5, c.lose)
				if n := h.Acknowledged(); n < 800 {
					t.Fatalf("only %d operations: %v", n, h.Stats())
				}
				start := time.Now()
				err := Check(h, 2*time.Minute)
				removeDrawing(t, err)
				if seed == 0 {
					t.Logf("%d operations, checked in %v: %v", len(h.Entries), time.Since(start).Round(time.Millisecond), err)
				}
				switch {
				case errors.Is(err, ErrIllegal) && c.fault != honest:
					return
				case err != nil:
					t.Fatalf("seed %d: %v", seed, err)
				case c.fault == honest && seed == 1:
					return
				}
			}
			t.Fatal("twenty histories did not show it")
		})
	}
}

func TestBodies(t *testing.T) {
	for _, size := range []int{0, BodyMin, 100, 5000} {
		b := Body(7, size)
		if v := ParseBody(b); v != 7 || len(b) != max(size, BodyMin) {
			t.Errorf("%d bytes: value %d", len(b), v)
		}
		for _, i := range []int{0, 6, 9, 20, len(b) / 2, len(b) - 1} {
			b[i] ^= 1
			if v := ParseBody(b); v != Foreign {
				t.Errorf("byte %d of %d changed: value %d", i, len(b), v)
			}
			b[i] ^= 1
		}
		if v := ParseBody(b[:len(b)-1]); v != Foreign {
			t.Errorf("cut short: value %d", v)
		}
	}
	if v := ParseBody(nil); v != Foreign {
		t.Errorf("nothing: value %d", v)
	}
}

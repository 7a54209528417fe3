package icebergapi

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"minikv/internal/throttle"
)

const (
	// attemptsMax is enough for a gateway to get past others that write the same tables all the time.
	attemptsMax = 20
	// turnWaitMax is below the timeouts of clients, which would not know the outcome.
	turnWaitMax = 20 * time.Second
)

var attemptPause = throttle.Backoff{First: 2 * time.Millisecond, Max: 100 * time.Millisecond}

// errChanged reports that other requests came first, and that nothing was written.
var errChanged = errors.New("another request has changed an object of the catalog")

// attempt calls try again for as long as it returns errChanged, up to attemptsMax times. keys are
// the objects that try replaces.
func (c *call) attempt(try func() (any, error), keys ...string) (any, error) {
	if len(keys) > 0 {
		// The turns are taken before authorization, so each account has its own.
		release, ok := c.catalog.turns.take(c.ctx(), c.Account.ID()+"/"+string(c.bucket), keys)
		if !ok {
			return nil, errChanged
		}
		defer release()
	}
	for failures := 1; ; failures++ {
		response, err := try()
		if !errors.Is(err, errChanged) || failures == attemptsMax {
			return response, err
		}
		c.used = usedKeys{}
		c.release()
		if err := throttle.Sleep(c.ctx(), throttle.Jitter(attemptPause.After(failures))); err != nil {
			return nil, err
		}
	}
}

// turns queues the requests of one gateway that write the same objects, of which all but one would
// fail their conditions. It only saves work: the conditions alone make the writes correct.
type turns struct {
	mu     sync.Mutex
	queues map[turnKey]*queue
}

type turnKey struct{ scope, key string }

type queue struct {
	turn    chan struct{} // has an element while a request has the turn
	members int           // guarded by turns.mu
}

// take waits for the turn on each key, in an order that rules out deadlocks. It gives up after
// turnWaitMax.
func (t *turns) take(ctx context.Context, scope string, keys []string) (release func(), ok bool) {
	ctx, cancel := context.WithTimeout(ctx, turnWaitMax)
	defer cancel()
	taken := map[turnKey]*queue{}
	release = func() {
		for k, q := range taken {
			<-q.turn
			t.leave(k)
		}
	}
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		k := turnKey{scope, key}
		q := t.join(k)
		select {
		case q.turn <- struct{}{}:
			taken[k] = q
		case <-ctx.Done():
			t.leave(k)
			release()
			return nil, false
		}
	}
	return release, true
}

func (t *turns) join(k turnKey) *queue {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.queues == nil {
		t.queues = map[turnKey]*queue{}
	}
	if t.queues[k] == nil {
		t.queues[k] = &queue{turn: make(chan struct{}, 1)}
	}
	t.queues[k].members++
	return t.queues[k]
}

func (t *turns) leave(k turnKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.queues[k].members--
	if t.queues[k].members == 0 {
		delete(t.queues, k)
	}
}

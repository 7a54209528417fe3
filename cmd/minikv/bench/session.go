package bench

import (
	"context"
	"time"
)

// Session loads one store in turns that the caller schedules, for example to compare more than two
// stores. Unlike Run, it does not remove the objects that it wrote.
type Session struct {
	store *store
	rate  float64
}

// NewSession opens the bucket. cfg.Servers are the nodes of one store, and the clients are spread
// over them.
func NewSession(ctx context.Context, cfg Config) (*Session, error) {
	s := &Session{store: newStore(cfg.Servers[0], cfg, newObjects(cfg), cfg.Prefix)}
	for i, c := range s.store.clients {
		node := i % len(cfg.Servers)
		c.server = cfg.Servers[node]
		if node < len(cfg.REST) {
			c.useREST(cfg.REST[node])
		}
	}
	if err := s.store.open(ctx); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Prepare writes the objects that op needs and that do not exist yet.
func (s *Session) Prepare(ctx context.Context, op Op) error { return s.store.fill(ctx, op) }

// Turn runs op for a time, or for a number of requests if that is not 0, and waits for the last
// response. It fails if any request failed.
func (s *Session) Turn(ctx context.Context, op Op, length time.Duration, requests int64) (Result, error) {
	l, m := &load{op: op, set: s.store.readSet(op), rate: s.rate, length: length, limit: requests > 0}, newSamples()
	l.left.Store(requests)
	s.store.run(ctx, l, m)
	if ctx.Err() != nil {
		return Result{}, ctx.Err()
	}
	return m.result(s.store.server.Origin, op), m.firstErr
}

// SetRate makes further turns send so many requests a second; 0: as many as the store answers.
func (s *Session) SetRate(rate float64) { s.rate = rate }

// Overwrite makes further turns of Put replace the objects of the earlier ones.
func (s *Session) Overwrite() {
	for _, c := range s.store.clients {
		c.overwrite = true
	}
}

// Close closes the connections.
func (s *Session) Close() {
	for _, c := range s.store.clients {
		c.disconnect()
	}
}

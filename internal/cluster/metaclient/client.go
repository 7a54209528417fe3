package metaclient

import (
	"bytes"
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/internal/cluster/election"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Coordinator sends commands and queries to the leader, either in this process or over RPC.
type Coordinator interface {
	Propose(ctx context.Context, c *metapb.Command) (*metapb.Result, error)
	Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error)
}

// Defaults of Config.
const (
	retryForDefault    = 10 * time.Second
	renewEveryDefault  = 30 * time.Minute // half an epoch
	layoutEveryDefault = 30 * time.Second
	layoutRetry        = time.Second // after a failed refresh
	backoffMin         = 5 * time.Millisecond
	backoffMax         = 250 * time.Millisecond
	sessionAttemptsMax = 3 // the most sessions in which one command is tried
)

// Config configures a Client. The zero value is valid.
type Config struct {
	Log *zap.Logger
	// ElectionTimeout is that of the coordinators. It scales the defaults of RetryFor and
	// OutageCertain.
	ElectionTimeout election.Timeout
	// RetryFor is how long a command or query is retried, unless its context ends first. The default
	// is 10 s.
	RetryFor time.Duration
	// RenewEvery is the interval at which the session is renewed. The default is 30 min, half of the
	// default epoch.
	RenewEvery time.Duration
	// LayoutEvery is the interval at which the layout is refreshed. The default is 30 s.
	LayoutEvery time.Duration
	// OutageCertain is how long the cluster may have no leader before requests fail quickly instead of
	// waiting. The default is 5.5 s, which is longer than a failover takes.
	OutageCertain time.Duration
	// MajorityUp, if not nil, reports whether enough coordinators respond to elect a leader. While it
	// returns true, requests wait for RetryFor instead of OutageCertain, because an election on busy
	// machines may need several rounds.
	MajorityUp func() bool
}

// Client proposes commands and runs queries for a gateway. It implements gateway/metadata.Store,
// and is safe for concurrent use.
type Client struct {
	coord  Coordinator
	cfg    Config
	layout atomic.Pointer[layoutAt]
	outage outage

	unresolved atomic.Int64 // abandoned commands whose delayed attempts are not refused yet

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // the goroutines that run maintain and settle

	mu      sync.Mutex // guards session, opening, and additions to wg
	session *session
	opening chan struct{} // closed when the running attempt to open a session is over
}

// New opens a session and reads the layout, waiting for a coordinator until ctx ends.
func New(ctx context.Context, coord Coordinator, cfg Config) (*Client, error) {
	const op = "metaclient.New"
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	cfg.RetryFor = cmp.Or(cfg.RetryFor, cfg.ElectionTimeout.Scale(retryForDefault))
	cfg.RenewEvery = cmp.Or(cfg.RenewEvery, renewEveryDefault)
	cfg.LayoutEvery = cmp.Or(cfg.LayoutEvery, layoutEveryDefault)
	c := &Client{coord: coord, cfg: cfg}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.cfg.OutageCertain = cmp.Or(c.cfg.OutageCertain, cfg.ElectionTimeout.Scale(outageCertainDefault))
	c.outage.failoverWait = c.outageCertain
	c.outage.election = cfg.ElectionTimeout
	c.outage.log = c.cfg.Log
	c.outage.ctx = c.ctx
	c.outage.base = time.Now()
	c.outage.probe = func(ctx context.Context) error {
		_, err := metaquery.Stats(ctx, c.coord.Read)
		return err
	}
	if err := c.start(ctx); err != nil {
		c.cancel()
		return nil, errs.Wrap(op, err)
	}
	c.wg.Go(c.maintain)
	return c, nil
}

func (c *Client) start(ctx context.Context) error {
	for wait := (backoff{}); ; {
		err := c.tryStart(ctx)
		if err == nil || !worthRetrying(errs.KindOf(err)) {
			return err
		}
		if !wait.sleep(ctx, c.ctx, time.Now().Add(time.Hour)) {
			return err
		}
	}
}

func (c *Client) tryStart(ctx context.Context) error {
	if _, err := c.currentSession(ctx); err != nil {
		return err
	}
	return c.RefreshLayout(ctx)
}

// Close stops the client and waits for its goroutines. Commands in flight are no longer retried, so
// their outcome may remain unknown.
func (c *Client) Close() error {
	c.mu.Lock()
	c.outage.mu.Lock()
	c.cancel()
	c.outage.mu.Unlock()
	c.mu.Unlock()
	c.wg.Wait()
	c.outage.wg.Wait()
	return nil
}

// maintain periodically renews the session and refreshes the layout. It repeats a failed refresh
// without waiting for the next regular one, because writes in an epoch below the horizon are
// refused.
func (c *Client) maintain() {
	renew, layout := time.NewTicker(c.cfg.RenewEvery), time.NewTicker(c.cfg.LayoutEvery)
	defer renew.Stop()
	defer layout.Stop()
	var retry <-chan time.Time
	refresh := func() error {
		err := c.RefreshLayout(c.ctx)
		retry = nil
		if err != nil {
			retry = time.After(layoutRetry)
		}
		return err
	}
	for {
		var err error
		select {
		case <-renew.C:
			err = c.renew(c.ctx)
		case <-layout.C:
			err = refresh()
		case <-retry:
			_ = refresh() // only the regular attempts are logged
		case <-c.ctx.Done():
			return
		}
		if err != nil && c.ctx.Err() == nil {
			c.cfg.Log.Warn("cannot renew the session or the cluster layout", zap.Error(err))
		}
	}
}

// Unresolved returns the number of commands that failed with errs.IndeterminateResult and whose
// delayed attempts the coordinators do not refuse yet.
func (c *Client) Unresolved() int { return int(c.unresolved.Load()) }

// Layout returns the cached layout. The caller must not modify it.
func (c *Client) Layout() *metapb.Layout {
	if l := c.layout.Load(); l != nil {
		return l.layout
	}
	return nil
}

// layoutAt is a layout and the Raft index of the state that it was read from.
type layoutAt struct {
	layout *metapb.Layout
	index  uint64
}

// RefreshLayout reads the layout from the leader and caches it. If responses arrive out of order,
// the newest layout is kept.
func (c *Client) RefreshLayout(ctx context.Context) error {
	const op = "metaclient.RefreshLayout"
	a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	if err != nil {
		return errs.Wrap(op, err)
	}
	if len(a.GetLayout().GetCluster().GetId()) == 0 {
		return errs.E(op, errs.Unavailable, "the cluster is not initialized yet")
	}
	next := &layoutAt{a.GetLayout(), a.GetIndex()}
	for {
		old := c.layout.Load()
		if old != nil && old.index > next.index && bytes.Equal(old.layout.Cluster.Id, next.layout.Cluster.Id) {
			return nil
		}
		if c.layout.CompareAndSwap(old, next) {
			return nil
		}
	}
}

// asker is sent with each query, and states the format level that this gateway supports.
// Coordinators refuse the queries of a gateway below the store's level.
var asker = &metapb.Asker{Level: object.LevelEncryptedLater}

// Read runs the query q linearizably, and retries while there is no leader. It sets q.Asker.
//
// If ctx has a caller whose permissions have changed since the gateway cached them, Read reloads
// them before it returns. Any authorization that is based on the result thus uses permissions that
// are at least as new as the result.
func (c *Client) Read(ctx context.Context, q *metapb.Query) (_ *metapb.Answer, err error) {
	ctx, span := tracing.Start(ctx, "metadata.read")
	defer func() { span.Oneof("minikv.query", q.GetQ()).End(err) }()
	q.Asker = asker
	caller := object.CallerOf(ctx)
	if caller == nil {
		return c.readWithRetry(ctx, q)
	}
	rules := caller.Rules()
	q.Asker = &metapb.Asker{Level: asker.Level, Caller: rules.Ref()}
	a, err := c.readWithRetry(ctx, q)
	switch {
	case err != nil:
		return nil, err
	case a.Stale:
		return a, errs.Wrap("metaclient.Read", caller.Renew(ctx, rules))
	}
	rules.Confirm(a.Index)
	return a, nil
}

// readWithRetry runs a query, and retries while there is no leader.
func (c *Client) readWithRetry(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	a, err := c.read(ctx, q)
	if err == nil || !worthRetrying(errs.KindOf(err)) {
		return a, err
	}
	deadline := time.Now().Add(c.cfg.RetryFor)
	for wait := (backoff{}); wait.sleep(ctx, c.ctx, c.outage.retryDeadline(deadline, c.cfg.RetryFor)); {
		if a, err = c.read(ctx, q); err == nil || !worthRetrying(errs.KindOf(err)) {
			return a, err
		}
	}
	return nil, errs.WrapKind("metaclient.Read", errs.Unavailable, err)
}

// worthRetrying reports whether an error of kind k means that another attempt may find a leader.
func worthRetrying(k errs.Kind) bool {
	return k == errs.NotLeader || k == errs.NotProposed || k == errs.Unavailable
}

// backoff is an exponential backoff with jitter.
type backoff struct{ last time.Duration }

// sleep waits for the next backoff interval. It returns false if the interval would pass the
// deadline, or if ctx or clientCtx ends first.
func (b *backoff) sleep(ctx, clientCtx context.Context, deadline time.Time) bool {
	b.last = throttle.Backoff{First: backoffMin, Max: backoffMax}.Next(b.last)
	d := throttle.Jitter(b.last)
	if time.Now().Add(d).After(deadline) {
		return false
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	case <-clientCtx.Done():
		return false
	}
}

// currentSession returns the open session, and opens one if there is none.
func (c *Client) currentSession(ctx context.Context) (*session, error) {
	for {
		c.mu.Lock()
		if c.session != nil {
			s := c.session
			c.mu.Unlock()
			return s, nil
		}
		if c.opening == nil {
			c.opening = make(chan struct{})
			c.mu.Unlock()
			return c.openSession(ctx)
		}
		wait := c.opening
		c.mu.Unlock()
		select {
		case <-wait:
		case <-ctx.Done():
			return nil, errs.WrapKind("metaclient.Do", errs.NotProposed, ctx.Err())
		}
	}
}

// openSession opens a new session. It is safe to retry after a lost response, because opening the
// same id twice has no effect and an unused session does no harm.
func (c *Client) openSession(ctx context.Context) (s *session, err error) {
	defer func() {
		c.mu.Lock()
		if err == nil {
			c.session = s
		}
		close(c.opening)
		c.opening = nil
		c.mu.Unlock()
	}()
	s = newSession()
	deadline := time.Now().Add(c.cfg.RetryFor)
	for wait := (backoff{}); ; {
		var r *metapb.Result
		r, err = c.propose(ctx, &metapb.Command{Op: &metapb.Command_OpenSession{OpenSession: &metapb.OpenSession{Id: s.id}}})
		if err == nil {
			err = resultError("metaclient.open", r)
		}
		k := errs.KindOf(err)
		if err == nil || !(worthRetrying(k) || k == errs.IndeterminateResult) {
			break
		}
		if !wait.sleep(ctx, c.ctx, c.outage.retryDeadline(deadline, c.cfg.RetryFor)) {
			// Only OpenSession may have been proposed, not the command that needs the session.
			return nil, errs.WrapKind("metaclient.open", errs.Unavailable, err)
		}
	}
	return s, err
}

// dropSession ends a session that the coordinator no longer knows, so that the next command opens a
// new one.
func (c *Client) dropSession(s *session) {
	s.end()
	c.mu.Lock()
	if c.session == s {
		c.session = nil
	}
	c.mu.Unlock()
}

// renew keeps the session from expiring while there are no commands, and replaces it if it has
// expired.
func (c *Client) renew(ctx context.Context) error {
	s, err := c.currentSession(ctx)
	if err != nil {
		return err
	}
	err = c.renewAt(ctx, s, s.lowestOutstanding())
	if errs.Is(err, errs.UnknownSession) {
		_, err = c.currentSession(ctx)
	}
	return err
}

// renewAt renews s, and makes the coordinator refuse all its sequence numbers below lowest. It
// returns errs.UnknownSession if the session has ended.
func (c *Client) renewAt(ctx context.Context, s *session, lowest uint64) error {
	r, err := c.propose(ctx, &metapb.Command{
		Session: s.id, LowestOutstanding: lowest, Op: &metapb.Command_RenewSession{RenewSession: &metapb.RenewSession{}},
	})
	if err != nil {
		return err
	}
	if r.Failed && errs.Kind(r.Kind) == errs.UnknownSession {
		c.dropSession(s)
		return resultError("metaclient.renew", r)
	}
	return nil // the coordinator found the session, which renews it whatever the result
}

// resultError returns the refusal in r as an error of the recorded kind, or nil if the command
// succeeded.
func resultError(op string, r *metapb.Result) error {
	if !r.Failed {
		return nil
	}
	return errs.E(op, errs.Kind(r.Kind), "%s", r.Message)
}

// withSession returns a shallow copy of cmd with the session and the sequence number filled in.
func withSession(cmd *metapb.Command, s *session, sequence uint64) *metapb.Command {
	return &metapb.Command{
		Level: cmd.Level, Session: s.id, Sequence: sequence, LowestOutstanding: s.lowestOutstanding(),
		Seed: cmd.Seed, IamRevision: cmd.IamRevision, Caller: cmd.Caller, By: cmd.By, Client: cmd.Client, Op: cmd.Op,
		Replica: cmd.Replica, Import: cmd.Import,
	}
}

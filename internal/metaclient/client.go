package metaclient

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/pace"
	"minikv/internal/tracing"
	"minikv/proto/metapb"
)

// Coordinator is what the client talks to: coordinator.Coordinator in process, later a gRPC client
// that finds the leader.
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
	sessionAttemptsMax = 3 // sessions that one never-proposed command may go through
)

// Config of a Client; the zero value works.
type Config struct {
	Log         *zap.Logger
	RetryFor    time.Duration // how long a command or query is tried, within its context; 0: 10 s
	RenewEvery  time.Duration // 0: 30 min, half of the default epoch
	LayoutEvery time.Duration // 0: 30 s
	// OutageCertain is how long there may be no leader before requests are refused at once; 0: 5.5 s,
	// more than a failover takes.
	OutageCertain time.Duration
	// MajorityUp says that enough coordinators answer to elect a leader. Then an outage is certain
	// only after RetryFor: on busy machines an election may need several rounds. nil: never.
	MajorityUp func() bool
}

// Client implements the gateway's Metadata. For concurrent use.
type Client struct {
	coord  Coordinator
	cfg    Config
	layout atomic.Pointer[layoutAt]
	outage outage

	unresolved atomic.Int64 // commands that were given up and may still be proposed late

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // the renewing goroutine, and those that settle sessions

	mu      sync.Mutex // guards session and opening, and what is added to wg
	session *session
	opening chan struct{} // closed when the running attempt to open a session is over
}

// New opens a session and reads the layout, waiting for a coordinator until ctx ends.
func New(ctx context.Context, coord Coordinator, cfg Config) (*Client, error) {
	const op = "metaclient.New"
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	setDefault(&cfg.RetryFor, retryForDefault)
	setDefault(&cfg.RenewEvery, renewEveryDefault)
	setDefault(&cfg.LayoutEvery, layoutEveryDefault)
	c := &Client{coord: coord, cfg: cfg}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	setDefault(&c.cfg.OutageCertain, outageCertainDefault)
	c.outage.failoverWait, c.outage.log, c.outage.ctx, c.outage.base = c.outageCertain, c.cfg.Log, c.ctx, time.Now()
	c.outage.probe = func(ctx context.Context) error {
		_, err := c.coord.Read(ctx, &metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}})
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
		_, err := c.currentSession(ctx)
		if err == nil {
			err = c.RefreshLayout(ctx)
		}
		if err == nil || !worthRetrying(errs.KindOf(err)) {
			return err
		}
		if !wait.sleep(ctx, c.ctx, time.Now().Add(time.Hour)) {
			return err
		}
	}
}

func setDefault[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

// Close ends the client and its goroutines. Commands on their way end as unknown.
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

// maintain renews the session and the layout. It repeats a failed refresh of the layout without
// waiting for the next regular one, because writes in an epoch below the horizon are refused.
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

// Unresolved are the commands whose callers were told that the outcome is not known, until what
// comes late of them is refused.
func (c *Client) Unresolved() int { return int(c.unresolved.Load()) }

// Layout is the cached layout; callers do not change it.
func (c *Client) Layout() *metapb.Layout {
	if l := c.layout.Load(); l != nil {
		return l.layout
	}
	return nil
}

// layoutAt is a layout and the index of the state that it was read from.
type layoutAt struct {
	layout *metapb.Layout
	index  uint64
}

// RefreshLayout reads it anew. Of answers that overtake one another the newest stays.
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

// asker says that this gateway heeds the documents of buckets.
var asker = &metapb.Asker{Level: object.LevelChanges}

// Read answers q linearizably, trying again while no coordinator leads. It notes in q who asks.
//
// If the request is made for a caller whose rules have changed since its gateway read them, they
// are read anew before the answer is given: whatever is decided by it is decided by rules as new.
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

// readWithRetry tries again while no coordinator leads.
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

// worthRetrying kinds say that another attempt may find a leader.
func worthRetrying(k errs.Kind) bool {
	return k == errs.NotLeader || k == errs.NotProposed || k == errs.Unavailable
}

// backoff waits a little longer each time, with jitter.
type backoff struct{ last time.Duration }

// sleep is false when the deadline, ctx or the client's own life ends first.
func (b *backoff) sleep(ctx, clientCtx context.Context, deadline time.Time) bool {
	b.last = pace.Backoff{First: backoffMin, Max: backoffMax}.Next(b.last)
	d := pace.Jitter(b.last)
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

// currentSession is the open session, opened if there is none.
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

// openSession opens a session. A lost answer costs nothing: the id is opened again, or never used.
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
			// The command that wants the session was not proposed itself.
			return nil, errs.WrapKind("metaclient.open", errs.Unavailable, err)
		}
	}
	return s, err
}

// dropSession drops a session that the coordinator does not know.
func (c *Client) dropSession(s *session) {
	s.end()
	c.mu.Lock()
	if c.session == s {
		c.session = nil
	}
	c.mu.Unlock()
}

// renew keeps the session alive while no commands do.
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

// renewAt renews s and has the coordinator refuse all sequences below lowest.
// errs.UnknownSession: it has ended.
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
	return nil // entering the session renewed it, whatever the answer says besides
}

// resultError turns a recorded refusal into an error of its kind.
func resultError(op string, r *metapb.Result) error {
	if !r.Failed {
		return nil
	}
	return errs.E(op, errs.Kind(r.Kind), "%s", r.Message)
}

// withSession copies cmd's head for one session; the operation is shared.
func withSession(cmd *metapb.Command, s *session, sequence uint64) *metapb.Command {
	return &metapb.Command{
		Level: cmd.Level, Session: s.id, Sequence: sequence, LowestOutstanding: s.lowestOutstanding(),
		Seed: cmd.Seed, IamRevision: cmd.IamRevision, Caller: cmd.Caller, By: cmd.By, Client: cmd.Client, Op: cmd.Op,
		Replica: cmd.Replica,
	}
}

package replication

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"golang.org/x/sync/singleflight"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/events/feed"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Kind returns the feed.Kind of the replication workers.
func (s *Service) Kind() feed.Kind {
	return feed.Kind{
		Name: object.Replicator,
		HasWork: func(w *metapb.WorkerRow) bool {
			if w.Pair != nil {
				return true // the sites exchange their states even without changes
			}
			return !w.Restored && (walkPending(w) || w.GetReplication().GetParked() > 0)
		},
		Open: func(ctx context.Context, d *feed.Delivery) (feed.Sender, error) {
			if d.Worker().Restored {
				return feed.Sender{}, errs.E("replication", errs.InvalidRequest, "%s", object.ReplicationPaused)
			}
			w := &worker{Service: s, delivery: d, parking: semaphore.NewWeighted(parkingUnits)}
			w.retry, w.cutDue = make(chan struct{}, 1), make(chan struct{}, 1)
			w.someParked.Store(d.Worker().GetReplication().GetParked() > 0)
			return feed.Sender{
				Configure: func(b *feed.Bucket) error {
					c, err := parseConfig(b.Row, b.Documents)
					if err != nil {
						return err
					}
					return w.configure(ctx, c)
				},
				Send: w.send, Run: w.run, Checkpoint: w.checkpoint,
			}, nil
		},
	}
}

// worker replicates a bucket to one remote for the duration of one turn.
type worker struct {
	*Service
	delivery *feed.Delivery
	state    progress

	configuring throttle.Mutex
	current     atomic.Pointer[activeDestination]

	// parking is used as a read-write lock that is held across calls to the leader. Parking a change
	// acquires one unit, and clearing someParked acquires all units.
	parking    *semaphore.Weighted
	someParked atomic.Bool // if false, no key has parked changes
	retry      chan struct{}
	costly     costlyKeys

	loggedLacks sync.Map // the set of texts that lacksToStore has logged

	cutDue chan struct{} // has a value if the bucket's cut may be running
}

// activeDestination is a worker's current destination, together with the link that it was created
// from.
type activeDestination struct {
	destination
	link *link
}

// configure applies a configuration, unless the same or a newer revision is already in use.
func (w *worker) configure(ctx context.Context, c *config) error {
	w.configuring.Lock()
	defer w.configuring.Unlock()
	old := w.current.Load()
	if old != nil && old.link.bucket.Revision >= c.bucket.Revision {
		return nil
	}
	r := c.remote(w.delivery.Target())
	if r == nil {
		return errs.E("replication", errs.Conflict, "the remote %s was removed", w.delivery.Target())
	}
	l, err := w.link(ctx, c, r)
	if err != nil {
		return err
	}
	// The old link's rate limiter is reused, so that transfers in progress follow the new limit too.
	if old != nil {
		old.link.limits.pace.Set(r.Bandwidth)
		l.limits.pace = old.link.limits.pace
		if old.link.limits.rate == l.limits.rate {
			l.limits = old.link.limits
		}
	}
	l.state = &w.state
	l.turn = w.delivery.Turn()
	l.worker = w.delivery.Worker
	w.current.Store(&activeDestination{l.destination(), l})
	w.costly.reset()
	w.retryNow()
	if object.Cutting(c.bucket) {
		select {
		case w.cutDue <- struct{}{}:
		default:
		}
	}
	return nil
}

func (w *worker) name() string { return object.ReplicatorOf(w.delivery.Target()) }

func (w *worker) bucketID() []byte { return w.delivery.Bucket().Row.Id }

// send delivers a change from the feed. It parks the change if its key already has parked changes,
// or if the failure is specific to the key.
func (w *worker) send(ctx context.Context, c feed.Change) error {
	if behind, err := w.parkedOf(ctx, c.Key); err != nil {
		return err
	} else if len(behind) > 0 {
		return w.parkChange(ctx, c.ChangeRow, nil)
	}
	err := w.current.Load().send(ctx, c.Lane, c.ChangeRow)
	if err == nil || errors.Is(err, feed.Ignored) {
		return err
	}
	if err := w.blockingError(ctx, err, c.Failures); err != nil {
		return err
	}
	w.costly.note(c.Key, err)
	return w.parkChange(ctx, c.ChangeRow, err)
}

// transientTriesMax is how often a change is retried after transient errors before it may be
// parked.
const transientTriesMax = 4

// blockingError decides how to handle a failed change. It returns nil if the failure is specific to
// the key, so that the change should be parked. Otherwise it returns the error to report while the
// lane retries the change.
func (w *worker) blockingError(ctx context.Context, err error, failures int) error {
	now := w.current.Load()
	if ctx.Err() == nil && !errors.As(err, new(outageError)) && (failures >= transientTriesMax || !isTransient(err)) {
		err = w.state.probe(ctx, now)
	}
	if err == nil {
		return nil
	}
	return errs.E("replication", errs.Unavailable, "cannot replicate to %s: %s", now.link.remote.url(), errorText(err))
}

// isTransient reports whether a change that failed with err may succeed if it is sent again a
// little later. After a conflict, the next attempt examines the remote's object anew.
func isTransient(err error) bool {
	switch s3client.Status(err) {
	case 0:
		return !errs.Is(err, errs.InvalidRequest) && !errs.Is(err, errs.AccessDenied) && !errs.Is(err, errs.Corrupt)
	case http.StatusConflict, http.StatusPreconditionFailed:
		return true
	}
	return s3client.Temporary(err)
}

// run does the worker's background work: it retries parked changes, runs walks and, for a pair,
// exchanges states with the other site and runs cuts.
func (w *worker) run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return w.retryParked(ctx) })
	group.Go(func() error { return w.runWalks(ctx) })
	if _, paired := w.current.Load().destination.(*standby); paired {
		group.Go(func() error { return w.watchPeer(ctx) })
		group.Go(func() error { return w.runCuts(ctx) })
	}
	return group.Wait()
}

// checkpoint stores the worker's position together with the progress since the last checkpoint.
func (w *worker) checkpoint(ctx context.Context, op *metapb.AdvanceWorker) error {
	op.Replication = w.state.snapshot()
	op.Replication.Lacks = w.lacksToStore()
	_, err := w.propose(ctx, &metapb.Command{Op: &metapb.Command_AdvanceWorker{AdvanceWorker: op}})
	if err == nil {
		w.state.subtractStored(op.Replication)
	}
	return err
}

// lacksToStore logs what the remote has been found to lack, and returns what the worker's row does
// not say yet.
func (w *worker) lacksToStore() []string {
	now := w.current.Load()
	if now == nil {
		return nil
	}
	lacks := now.link.remoteBucket.Lacks()
	for _, lack := range lacks {
		if _, logged := w.loggedLacks.LoadOrStore(lack, true); !logged {
			w.delivery.Log().Warn("the remote " + lack)
		}
	}
	if !w.objects.HasLevel(object.LevelRemoteLacks) {
		return nil
	}
	stored := w.delivery.Worker().GetReplication().GetLacks()
	return slices.DeleteFunc(lacks, func(lack string) bool { return slices.Contains(stored, lack) })
}

// progress holds a worker's counters since its last checkpoint, and the state of its remote that
// the lanes share.
type progress struct {
	mu sync.Mutex
	p  metapb.ReplicationProgress

	probes       singleflight.Group
	peerTimeline atomic.Uint64 // the timeline of a pair's other site in the last exchange
}

// probe probes the remote. Lanes that fail at the same time share one probe.
func (p *progress) probe(ctx context.Context, d destination) error {
	_, err, _ := p.probes.Do("", func() (any, error) { return nil, d.probe(ctx) })
	return err
}

// hold records a log position at which the standby has confirmed a request. The position is stored
// with the next command that counts a change as delivered.
func (p *progress) hold(position *metapb.LogPosition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.p.Held = pairing.Hold(p.p.Held, position)
}

// setComplete records the time and the point up to which a standby has all of its primary's writes.
// It ignores 0 and nil.
func (p *progress) setComplete(ms int64, point *metapb.CompletePoint) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.p.CompleteMs = cmp.Or(ms, p.p.CompleteMs)
	p.p.Complete = cmp.Or(point, p.p.Complete)
}

// completePoint returns the point that the next checkpoint stores, or nil.
func (p *progress) completePoint() *metapb.CompletePoint {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.p.Complete
}

// countOtherKey counts a version whose copy is not encrypted with the KMS key of this name.
func (p *progress) countOtherKey(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.p.OtherKey, p.p.OtherKeyName = p.p.OtherKey+1, name
}

func (p *progress) countSent(bytes uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.p.SentObjects++
	p.p.SentBytes += bytes
}

// omit counts an object that the rules cover, but that the remote does not receive, or not in the
// same form.
func (p *progress) omit(key, reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.p.Omitted++
	p.p.OmittedKey, p.p.OmittedReason = key, reason
}

func (p *progress) recordWalk(w *metapb.ReplicationWalk, ended bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.p.Walk, p.p.WalkEnded = w.Id, ended
	p.p.Cursor, p.p.Examined = w.Cursor, w.Examined
}

func (p *progress) snapshot() *metapb.ReplicationProgress {
	p.mu.Lock()
	defer p.mu.Unlock()
	return proto.CloneOf(&p.p)
}

// subtractStored subtracts a snapshot that a checkpoint has stored from the counters.
func (p *progress) subtractStored(s *metapb.ReplicationProgress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.p.SentObjects -= s.SentObjects
	p.p.SentBytes -= s.SentBytes
	if p.p.Omitted -= s.Omitted; p.p.Omitted == 0 {
		p.p.OmittedKey, p.p.OmittedReason = "", ""
	}
	if p.p.OtherKey -= s.OtherKey; p.p.OtherKey == 0 {
		p.p.OtherKeyName = ""
	}
	p.p.Held = pairing.Beyond(p.p.Held, s.Held)
	p.p.CompleteMs = 0
	if proto.Equal(p.p.Complete, s.Complete) {
		p.p.Complete = nil
	}
	if p.p.Walk == s.Walk && s.WalkEnded {
		p.p.Walk, p.p.WalkEnded = 0, false
		p.p.Cursor, p.p.Examined = "", 0
	}
}

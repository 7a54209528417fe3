package feed

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/worker"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Limits on how far a worker reads ahead of its position. They also bound how many changes are sent
// again after a crash.
const (
	aheadChanges = 10000
	aheadBytes   = 32 << 20
	pageChanges  = 2000
	// When the workers of a gateway together buffer gatewayAheadBytes, as happens when a target of
	// many buckets is down, each worker reads only aheadChangesLow changes ahead.
	gatewayAheadBytes = 128 << 20
	aheadChangesLow   = 2 * Lanes
	changeOverhead    = 600 // bytes of memory that a decoded change needs beyond its encoded size
)

// Timing, in multiples of Config.Every, which is also the interval between checkpoints.
const (
	// beatEvery is how often a holder with work sends a heartbeat, and how often every holder reads
	// its worker's row again.
	beatEvery = 5
	// giveUpAfter is how long all of a holder's deliveries may fail before it stops its heartbeats.
	// Another gateway, which may be able to reach the target, then takes over.
	giveUpAfter = 120
)

// finalCheckpointTimeout limits the wait for the checkpoint at the end of a run.
const finalCheckpointTimeout = time.Second

// Delivery is a gateway's run of one worker. It reads changes from the feed into a window, passes
// them to the Sender in lanes, and periodically stores its position in the worker's row (a
// checkpoint). Its methods are safe for concurrent use.
type Delivery struct {
	hub                 *Hub
	kind                Kind
	counts              *attemptCounts
	bucketID            []byte
	name                string
	turnID              uint64
	sender              Sender
	bucket              atomic.Pointer[Bucket]
	row                 atomic.Pointer[metapb.WorkerRow]
	checkpointRequested atomic.Bool
	resting             atomic.Bool
	rowRead             chan struct{} // signaled when row has been read again
	shrunk              chan struct{} // signaled when the window has shrunk
	running             sync.WaitGroup

	// Only the goroutine that executes run uses the following fields.
	turn           *worker.Turn
	lastRead       uint64 // number of the last change that was read
	readAt, beatAt time.Time

	mu        sync.Mutex
	window    []*item // the changes after position, up to lastRead
	bytes     int64   // total size of the items in window
	position  []byte
	lanes     [Lanes]lane
	sendCalls uint64 // counts the calls of Send
	// lastOKCall is the highest value of sendCalls whose call has delivered a change.
	lastOKCall uint64
	okAt       time.Time     // time of the last successful Send, or of the start of the run
	recovered  chan struct{} // closed to retry the failed changes early
	// inheritedErr is the error that the worker's row had when the run began. It is kept until a
	// change is delivered or no change is pending.
	inheritedErr error
	// reportedErr is the error that was last passed to Report.
	reportedErr error
}

func newDelivery(h *Hub, k Kind, counts *attemptCounts, t *worker.Turn) *Delivery {
	row := t.Row()
	d := &Delivery{
		hub: h, kind: k, counts: counts, bucketID: row.BucketId, name: row.Name, turnID: row.Turn, turn: t,
		rowRead: make(chan struct{}, 1), shrunk: make(chan struct{}, 1), recovered: make(chan struct{}), okAt: time.Now(),
	}
	if row.Error != "" {
		d.inheritedErr = errs.E("", errs.Kind(row.ErrorKind), "%s", row.Error)
	}
	for i := range d.lanes {
		d.lanes[i].slot = make(chan struct{}, 1)
	}
	return d
}

// Target returns the name of the worker's target, which is the part of the worker's name after the
// slash.
func (d *Delivery) Target() string { return strings.TrimPrefix(d.name, d.kind.Name+"/") }

// Turn returns the number of the holder's turn. Later turns have higher ones.
func (d *Delivery) Turn() uint64 { return d.turnID }

// Bucket returns the bucket as it was last read.
func (d *Delivery) Bucket() *Bucket { return d.bucket.Load() }

// Worker returns the worker's row as it was last read. The caller must not change it.
func (d *Delivery) Worker() *metapb.WorkerRow { return d.row.Load() }

// Checkpoint requests a checkpoint at the next opportunity, even if the position has not moved.
func (d *Delivery) Checkpoint() { d.checkpointRequested.Store(true) }

// RowRead returns a channel that receives a value when the result of Worker may have changed. Only
// one goroutine may use it.
func (d *Delivery) RowRead() <-chan struct{} { return d.rowRead }

// SetResting declares whether the work that Kind.HasWork reports has no progress to store. The only
// gateway of a store then sends no heartbeats for it, each of which is a write to the disks.
func (d *Delivery) SetResting(resting bool) { d.resting.Store(resting) }

// Report sets the error that the worker's row shows while no Send is failing. A nil err clears it.
func (d *Delivery) Report(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reportedErr = err
}

// run delivers the worker's changes until its turn is over, its sender fails, or ctx ends. It
// returns errs.Conflict if the turn is over.
func (d *Delivery) run(ctx context.Context) error {
	changed, unsubscribe := d.hub.Subscribe(d.bucketID)
	defer unsubscribe()
	if _, err := d.readPage(ctx, 0); err != nil {
		return err
	}
	sending, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var err error
	if d.sender, err = d.kind.Open(sending, d); err != nil {
		return err
	}
	if d.sender.Close != nil {
		defer d.sender.Close()
	}
	if err := d.configure(); err != nil {
		return err
	}
	if d.sender.Run != nil {
		d.running.Go(func() {
			if err := d.sender.Run(sending); err != nil {
				stop(err)
			}
		})
	}
	err = d.serve(sending, changed)
	stop(nil)
	d.running.Wait()
	if op := d.progress(); !errs.Is(err, errs.Conflict) && (d.advancesPosition(op) || d.checkpointRequested.Load()) {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalCheckpointTimeout)
		defer cancel()
		// If this last checkpoint fails, the next holder only repeats more changes.
		_ = d.propose(last, op)
	}
	d.hub.buffered.Add(-d.bytes)
	return err
}

// serve keeps the window filled and writes checkpoints. It keeps running while the metadata is
// unavailable.
func (d *Delivery) serve(ctx context.Context, changed <-chan struct{}) error {
	every := d.hub.cfg.Every
	tick := throttle.NewTicker(every)
	defer tick.Stop()
	// due asks for a read even if the window is full. behind means that the feed has unread changes.
	for due, behind := true, false; ; {
		limit := d.pageLimit()
		canCatchUp := behind && limit > 0
		if due || canCatchUp {
			before := d.Bucket().Row.Revision
			a, err := d.readPage(ctx, limit)
			if errs.Is(err, errs.Conflict) {
				return err
			}
			due, behind = false, false
			if err != nil {
				d.readAt = time.Time{} // makes the next tick retry the read
			} else {
				if a.Bucket.Revision != before {
					if err := d.configure(); err != nil {
						return err
					}
				}
				d.dispatch(ctx, a.Changes)
				if behind = d.lastRead < a.Feed.Head; behind && limit > 0 {
					signal(d.shrunk)
				}
			}
		}
		room := d.shrunk
		if !behind {
			room = nil
		}
		select {
		case <-changed:
			due = true
		case <-room:
		case <-tick.C:
			proposed, err := d.checkpoint(ctx)
			if errs.Is(err, errs.Conflict) {
				return err
			}
			due = proposed || time.Since(d.readAt) >= beatEvery*every
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// pageLimit returns how many changes to read next. It returns 0 while the window is too full for
// another page.
func (d *Delivery) pageLimit() uint32 {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch n := len(d.window); {
	case d.hub.buffered.Load() >= memlimit.Cap(gatewayAheadBytes, 16):
		if n <= aheadChangesLow/2 {
			return uint32(aheadChangesLow - n)
		}
	case d.bytes < aheadBytes && n+pageChanges <= aheadChanges:
		return pageChanges
	}
	return 0
}

// readPage reads the next page of changes, and refreshes the Delivery's copies of the worker's row
// and the bucket. It returns errs.Conflict if the turn is over.
func (d *Delivery) readPage(ctx context.Context, limit uint32) (*metapb.ChangesAnswer, error) {
	known, revision := d.Bucket(), uint64(math.MaxUint64)
	if known != nil {
		revision = known.Row.Revision
	}
	a, err := d.hub.Read(ctx, &metapb.ChangesQuery{BucketId: d.bucketID, Worker: d.name, After: d.lastRead, Limit: limit, Revision: &revision})
	if err != nil {
		return nil, err
	}
	if a.Worker.GetTurn() != d.turnID || a.Worker.Node == "" {
		return nil, errs.E("feed.Delivery", errs.Conflict, "turn %d of worker %s is over", d.turnID, d.name)
	}
	b := &Bucket{Row: a.Bucket, Documents: a.Documents, Deleted: a.Feed.Deleted != nil}
	if a.Bucket.Revision == revision {
		b.Documents = known.Documents
	}
	if known == nil || a.Bucket.Revision != revision || b.Deleted != known.Deleted {
		d.bucket.Store(b)
	}
	if was := d.row.Swap(a.Worker); was != nil && a.Worker.LostTotal > was.LostTotal {
		d.Log().Error("changes were dropped before they could be delivered", zap.Uint64("changes", a.Worker.LostTotal-was.LostTotal))
	}
	d.readAt, d.lastRead = time.Now(), max(d.lastRead, object.PositionNumber(a.Worker.Position))
	d.skipTo(a.Worker.Position)
	signal(d.rowRead)
	return a, nil
}

func (d *Delivery) configure() error {
	if d.sender.Configure == nil {
		return nil
	}
	err := d.sender.Configure(d.Bucket())
	d.mu.Lock()
	defer d.mu.Unlock()
	d.retryNow()
	return err
}

// dispatch puts changes into the window and into their lanes.
func (d *Delivery) dispatch(ctx context.Context, changes []*metapb.ChangeRow) {
	items, bytes := make([]*item, len(changes)), int64(0)
	for i, c := range changes {
		items[i] = &item{row: c, size: int64(changeOverhead + proto.Size(c))}
		d.lastRead, bytes = c.Number, bytes+items[i].size
	}
	d.hub.buffered.Add(bytes)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.window, d.bytes = append(d.window, items...), d.bytes+bytes
	for _, it := range items {
		d.enqueue(ctx, it)
	}
}

// skipTo abandons the changes up to position, and cancels their sends. The stored position gets
// ahead of the holder's own when the feed is trimmed or an operator skips changes.
func (d *Delivery) skipTo(position []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	through := object.PositionNumber(position)
	if d.position != nil && through <= object.PositionNumber(d.position) {
		return
	}
	for _, it := range d.window {
		if it.row.Number > through {
			break
		}
		it.done = true
		if it.cancel != nil {
			it.cancel()
		}
	}
	d.shrink()
	if through >= object.PositionNumber(d.position) {
		d.position = position
	}
}

// shrink removes the finished changes from the front of the window, and advances the position past
// them. The caller must hold mu.
func (d *Delivery) shrink() {
	n, bytes := 0, int64(0)
	for ; n < len(d.window) && d.window[n].done; n++ {
		bytes += d.window[n].size
	}
	if n == 0 {
		return
	}
	last := d.window[n-1].row
	clear(d.window[:n])
	d.window = d.window[n:]
	d.bytes -= bytes
	d.position = object.FeedPosition(last.Number, last.Stamp)
	d.hub.buffered.Add(-bytes)
	signal(d.shrunk)
}

// progress returns the operation that stores the current position and error in the worker's row.
func (d *Delivery) progress() *metapb.AdvanceWorker {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.window) == 0 && d.lastRead >= d.Worker().Head {
		d.inheritedErr = nil
	}
	op := d.turn.Progress(d.position)
	if d.lastOKCall > 0 && d.hub.cfg.Meta.Layout().GetCluster().GetLevel() >= object.LevelLastDelivery {
		op.DeliveredMs = d.okAt.UnixMilli()
	}
	if err := cmp.Or(d.oldestFailure(), d.reportedErr, d.inheritedErr); err != nil {
		worker.SetError(op, err)
	}
	return op
}

func (d *Delivery) advancesPosition(op *metapb.AdvanceWorker) bool {
	return object.PositionNumber(op.Position) > object.PositionNumber(d.Worker().Position)
}

// checkpoint stores the progress if the position has advanced, an error has appeared or
// disappeared, a checkpoint was requested, or a heartbeat is due.
func (d *Delivery) checkpoint(ctx context.Context) (proposed bool, err error) {
	op, row := d.progress(), d.Worker()
	errorToggled := (op.Error == "") != (row.Error == "")
	beat := time.Since(d.beatAt) >= beatEvery*d.hub.cfg.Every && d.needsHeartbeat(row)
	if !d.advancesPosition(op) && !errorToggled && !beat && !d.checkpointRequested.Load() {
		return false, nil
	}
	if err := d.propose(ctx, op); err != nil {
		return false, err
	}
	switch {
	case errorToggled && op.Error != "":
		d.Log().Warn("changes cannot be delivered; they will be retried", zap.String("error", op.Error))
	case errorToggled:
		d.Log().Info("changes are delivered again")
	}
	return true, nil
}

// needsHeartbeat reports whether the holder has work that it should keep from other gateways. A
// holder whose deliveries have failed for giveUpAfter gives the worker up, unless the next holder
// would have to repeat changes that were already delivered.
func (d *Delivery) needsHeartbeat(row *metapb.WorkerRow) bool {
	silent := d.hub.cfg.Alone && d.resting.Load()
	if !silent && d.kind.HasWork != nil && d.kind.HasWork(row) {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.window) == 0 {
		return row.Error != ""
	}
	first, patience := d.window[0], giveUpAfter*d.hub.cfg.Every
	return first.err == nil || min(time.Since(first.began), time.Since(d.okAt)) < patience ||
		slices.ContainsFunc(d.window, func(it *item) bool { return it.delivered })
}

func (d *Delivery) propose(ctx context.Context, op *metapb.AdvanceWorker) (err error) {
	asked := d.checkpointRequested.Swap(false)
	if d.sender.Checkpoint != nil {
		err = d.sender.Checkpoint(ctx, op)
	} else {
		_, err = d.hub.cfg.Meta.Do(ctx, &metapb.Command{Op: &metapb.Command_AdvanceWorker{AdvanceWorker: op}})
	}
	if err != nil {
		d.checkpointRequested.CompareAndSwap(false, asked)
		return err
	}
	d.turn.Advanced(op)
	d.beatAt = time.Now()
	return nil
}

// Log returns a logger that names the bucket and the worker.
func (d *Delivery) Log() *zap.Logger {
	return d.hub.cfg.Log.With(zap.String("bucket", d.Bucket().Row.Name), zap.String("worker", d.name))
}

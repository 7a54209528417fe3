package ops

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"
	"time"

	"minikv/internal/errs"
	"minikv/internal/saved"
)

// Bounds, in bytes.
const (
	RequestMax = 1 << 20
	AnswerMax  = 16 << 20
	EventMax   = 1 << 20
	ChunkMax   = 256 << 10 // one piece of Bytes
)

// TimeoutDefault is the deadline of operations that name none.
const TimeoutDefault = 30 * time.Second

// JobMax is a deadline for jobs that go through everything there is.
const JobMax = 7 * 24 * time.Hour

// Kind of an operation.
type Kind int

const (
	Ask   Kind = iota // changes nothing and answers one value
	Do                // changes something and answers one value
	Job               // goes on for long: tells of its progress, then answers one value
	Bytes             // answers bytes, and changes nothing
)

// Place is where an operation runs.
type Place int

const (
	Leader Place = iota // on the coordinator that leads
	Here                // on the node that was asked
)

// Spec says what is known of an operation without its types.
type Spec struct {
	Name    string // topic/verb; the path below /admin/v1/
	Kind    Kind
	Place   Place
	Timeout time.Duration // 0: TimeoutDefault
	Stream  bool          // a Job that reports live events until its client leaves
	Right   string        // the policy action that lets users of root's account call it; "": root only
}

// Repeatable says that doing it twice is doing it once.
func (s Spec) Repeatable() bool { return s.Kind == Ask }

// all are the operations, by topic.
var all = []Spec{
	Status.Spec,
	DiskList.Spec, DiskAdd.Spec, DiskDrain.Spec, DiskRemove.Spec,
	NodeList.Spec, NodeAdd.Spec, NodeDrain.Spec, NodeRemove.Spec, NodeWeight.Spec,
	PoolList.Spec, PoolSetReplication.Spec, PoolAdd.Spec, PoolRemove.Spec,
	StorageShow.Spec, StorageSet.Spec, StorageUsage.Spec, StorageStat.Spec,
	RebalanceStart.Spec, RebalancePause.Spec, RebalanceResume.Spec, RebalanceLimit.Spec, RebalanceStatus.Spec, RebalancePlan.Spec,
	RaftList.Spec, RaftAdd.Spec, RaftRemove.Spec, RaftTransfer.Spec,
	Verify.Spec, VerifyContents.Spec, Repair.Spec, Compact.Spec,
	Backup.Spec, Resume.Spec,
	ClockShow.Spec, ClockAccept.Spec,
	FormatRaise.Spec,
	OriginList.Spec, OriginSet.Spec, OriginCopy.Spec, OriginEnd.Spec, OriginRecord.Spec,
	UndoDeleted.Spec, SnapshotList.Spec,
	UndoStatus.Spec, UndoDiff.Spec, UndoPlan.Spec, UndoRestore.Spec, UndoJobs.Spec, UndoCancel.Spec, UndoSet.Spec, UndoPurge.Spec,
	UndoErase.Spec, SnapshotAdd.Spec, SnapshotRemove.Spec,
	WorkerList.Spec, WorkerSkip.Spec, WorkerAcknowledge.Spec,
	RemoteAdd.Spec, RemoteSet.Spec, RemoteList.Spec, RemoteRemove.Spec,
	ReplicateAdd.Spec, ReplicateList.Spec, ReplicateRemove.Spec, ReplicateStatus.Spec, ReplicateWait.Spec, ReplicateVerify.Spec,
	ReplicateResync.Spec, ReplicateSkip.Spec, ReplicateResume.Spec,
	NotifyTargets.Spec, NotifyTest.Spec,
	ReplicateStandby.Spec, ReplicatePrimary.Spec, ReplicateSwitch.Spec, ReplicatePromote.Spec, ReplicateRejoin.Spec, ReplicateUnpair.Spec,
	JobStart.Spec, JobList.Spec, JobCancel.Spec,
	MetricsHistory.Spec, Settings.Spec,
	Trace.Spec, Top.Spec, Log.Spec, LogLevel.Spec, LogLevels.Spec,
}

// Find finds an operation by its name.
func Find(name string) (Spec, bool) {
	i := slices.IndexFunc(all, func(s Spec) bool { return s.Name == name })
	if i < 0 {
		return Spec{}, false
	}
	return all[i], true
}

// All are the operations.
func All() []Spec { return slices.Clone(all) }

// Op is an operation that takes a Q and answers an A, both JSON.
type Op[Q, A any] struct{ Spec }

// None is a request or an answer that says nothing.
type None struct{}

func newOp[Q, A any](s Spec) Op[Q, A] {
	s.Timeout = cmp.Or(s.Timeout, TimeoutDefault)
	return Op[Q, A]{s}
}

// Sink takes what an operation gives before its answer. Calls come one at a time, from one
// goroutine.
type Sink interface {
	Event(event []byte) error // of a Job: one line of JSON
	Chunk(data []byte) error  // of Bytes; not kept
}

// Progress tells of a job; v is marshaled as JSON. Its error ends the job: no one listens any more.
// It may be called by one goroutine at a time.
type Progress func(v any) error

// Handler does an operation.
type Handler struct {
	Spec Spec
	run  func(ctx context.Context, request []byte, sink Sink) ([]byte, error)
}

// checked requests can say what is wrong with them.
type checked interface{ Check() error }

// Handle makes a Handler of a function. A request whose *Q has Check() error is
// checked before f sees it.
func (o Op[Q, A]) Handle(f func(ctx context.Context, q *Q, progress Progress) (*A, error)) Handler {
	return Handler{Spec: o.Spec, run: func(ctx context.Context, request []byte, sink Sink) ([]byte, error) {
		q := new(Q)
		if err := decode(o.Name, request, q); err != nil {
			return nil, err
		}
		a, err := f(ctx, q, func(v any) error { return event(o.Name, sink, v) })
		if err != nil {
			return nil, err
		}
		b, err := json.Marshal(a)
		if err == nil && len(b) > AnswerMax {
			err = errs.E(o.Name, errs.LimitExceeded, "the response has %d bytes; at most %d are allowed", len(b), AnswerMax)
		}
		return b, err
	}}
}

// HandleBytes makes a Handler of a function that writes.
func (o Op[Q, A]) HandleBytes(f func(ctx context.Context, q *Q, w io.Writer) error) Handler {
	return Handler{Spec: o.Spec, run: func(ctx context.Context, request []byte, sink Sink) ([]byte, error) {
		q := new(Q)
		if err := decode(o.Name, request, q); err != nil {
			return nil, err
		}
		return nil, f(ctx, q, chunks{sink})
	}}
}

func decode(op string, request []byte, q any) error {
	if len(request) > RequestMax {
		return errs.E(op, errs.LimitExceeded, "a request of %d bytes; at most %d are allowed", len(request), RequestMax)
	}
	request = saved.Text(request)
	if len(bytes.TrimSpace(request)) > 0 {
		d := json.NewDecoder(bytes.NewReader(request))
		d.DisallowUnknownFields()
		if err := d.Decode(q); err != nil {
			return errs.E(op, errs.Invalid, "cannot parse the request: %v", err)
		}
		if _, err := d.Token(); err != io.EOF {
			return errs.E(op, errs.Invalid, "the request is more than one JSON value")
		}
	}
	if c, ok := q.(checked); ok {
		return c.Check()
	}
	return nil
}

func event(op string, sink Sink, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if len(b) > EventMax {
		return errs.E(op, errs.LimitExceeded, "an event of %d bytes; at most %d are allowed", len(b), EventMax)
	}
	return sink.Event(b)
}

// chunks cuts what is written.
type chunks struct{ sink Sink }

func (c chunks) Write(p []byte) (n int, err error) {
	for n < len(p) {
		m := min(len(p)-n, ChunkMax)
		if err := c.sink.Chunk(p[n : n+m]); err != nil {
			return n, err
		}
		n += m
	}
	return n, nil
}

// Table holds the handlers of a node.
type Table map[string]Handler

// NewTable puts handlers together.
func NewTable(handlers ...Handler) Table {
	t := Table{}
	for _, h := range handlers {
		t[h.Spec.Name] = h
	}
	return t
}

// Run does an operation in this process, with its deadline. errs.Unsupported: this
// node does not know it.
func (t Table) Run(ctx context.Context, name string, request []byte, sink Sink) ([]byte, error) {
	h, ok := t[name]
	if !ok {
		return nil, errs.E(name, errs.Unsupported, "this node does not support the operation %q", name)
	}
	ctx, cancel := context.WithTimeout(ctx, h.Spec.Timeout)
	defer cancel()
	return h.run(ctx, request, sink)
}

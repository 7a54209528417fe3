package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/meta/metacmd"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/metapb"
)

// These limits apply to a group, which is the commands in one log entry. A single command may
// exceed groupBytesMax, up to commandBytesMax, which is enough for 1,000 keys of 1,024 bytes.
const (
	groupCommandsMax = 512
	groupBytesMax    = 256 << 10
	groupWeightMax   = 2048 // see metacmd.Row.Weight
	commandBytesMax  = 2 << 20
	proposalsMax     = 4096 // the maximum number of commands that wait to be grouped
	enqueueTimeout   = 5 * time.Second
)

// stampLeadMax is how far the timestamps of commands may be ahead of the clock, so that a small
// correction of the clock does not make them run backwards. A larger lead means that the clock was
// wrong, and the timestamps then follow it back.
const stampLeadMax = 5 * time.Second

// proposal is a command that waits to be applied. Callers encode their commands in parallel, and
// the proposer only appends the timestamp. That works because in protobuf a later occurrence of a
// field replaces the earlier one.
type proposal struct {
	raw    []byte
	level  uint32
	weight int
	state  atomic.Int32
	done   chan outcome // capacity 1, so a send never blocks
	span   tracing.Span
	queued time.Time   // set only if the span is recording
	before []*proposal // proposals that directly precede this one in the same entry

	opensSession bool
}

type outcome struct {
	result *metapb.Result
	err    error
}

const (
	proposalQueued    = 0
	proposalTaken     = 1
	proposalWithdrawn = 2
)

// proposer batches commands into log entries. While no further entry may be in flight (see
// undecided.awaitTurn), the next group accumulates. No timer holds a group back, because even a
// wait of 100 to 400 µs for larger groups, here or in the volume's log, lowers the throughput of
// small PUTs. So does letting only one of the two logs sync at a time, since syncs are not the
// bottleneck.
//
// A coordinator that is the only member of its Raft group has just one entry in flight. Storing one
// entry while another is applied gains nothing there, because both keep the same cores busy, and
// groups of twice the size are cheaper.
type proposer struct {
	apply    func(entry []byte) applyFuture
	isLeader func() bool
	now      func() time.Time
	// alone reports whether this node is the only member of the Raft group. A nil function means that
	// it never is.
	alone   func() bool
	appends *appendTimes // for spans; may be nil
	// secure returns an error if the log has no room for a group. A nil function never does.
	secure func(group []*proposal, undecidedBytes int64) error

	undecided undecided

	queue  chan *proposal
	stop   chan struct{} // closed when no more proposals are accepted
	killed chan struct{} // closed when callers must stop waiting for results
	loop   sync.WaitGroup
	once   sync.Once
	kill   sync.Once

	lastMS int64 // the latest timestamp; used only by run

	// These counters are for Status. proposed counts commands, and entries counts the log entries that
	// contain them. ended counts the commands whose entries have completed, and unknown counts those
	// among them with an indeterminate result.
	proposed, entries, ended, unknown atomic.Uint64
}

// applyFuture is the part of raft.ApplyFuture that the proposer uses.
type applyFuture interface {
	Error() error
	Response() any
}

func newProposer(apply func([]byte) applyFuture, isLeader func() bool, now func() time.Time, alone func() bool) *proposer {
	p := &proposer{
		apply: apply, isLeader: isLeader, now: now, alone: alone,
		queue: make(chan *proposal, proposalsMax), undecided: undecided{backlog: newBacklog()},
		stop: make(chan struct{}), killed: make(chan struct{}),
	}
	p.loop.Go(p.run)
	return p
}

// propose returns the result of the command once it is applied. After errs.NotLeader or
// errs.NotProposed, the command will certainly never be applied. errs.LimitExceeded means that it
// is too large and was not proposed. After errs.IndeterminateResult, it may have been applied or
// may be applied later.
func (p *proposer) propose(ctx context.Context, c *metapb.Command) (_ *metapb.Result, err error) {
	const op = "consensus.Propose"
	_, span := tracing.Start(ctx, "raft.propose")
	defer func() { span.End(err) }()
	if !p.isLeader() {
		return nil, errs.E(op, errs.NotLeader, "this coordinator is not the leader")
	}
	raw, level, err := encodeCommand(c)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	q := &proposal{raw: raw, level: level, weight: metacmd.Of(c).Weight, done: make(chan outcome, 1)}
	q.opensSession = c.GetOpenSession() != nil
	if span.Recording() {
		q.span, q.queued = span, time.Now()
	}
	return p.enqueue(ctx, q)
}

// proposeTogether is like propose for several commands, which get an entry of their own. They are
// applied in order, and no reader or crash sees a state between them. A command that is refused
// does not keep the others from taking effect.
func (p *proposer) proposeTogether(ctx context.Context, commands []*metapb.Command) ([]*metapb.Result, error) {
	const op = "consensus.Propose"
	if !p.isLeader() {
		return nil, errs.E(op, errs.NotLeader, "this coordinator is not the leader")
	}
	if len(commands) == 0 || len(commands) > groupCommandsMax {
		return nil, errs.E(op, errs.Invalid, "an entry has 1 to %d commands, not %d", groupCommandsMax, len(commands))
	}
	all := make([]*proposal, len(commands))
	for i, c := range commands {
		raw, level, err := encodeCommand(c)
		if err != nil {
			return nil, errs.Wrap(op, err)
		}
		all[i] = &proposal{raw: raw, level: level, done: make(chan outcome, 1)}
	}
	last := all[len(all)-1]
	last.before, last.weight = all[:len(all)-1], groupWeightMax+1
	result, err := p.enqueue(ctx, last)
	if err != nil {
		return nil, err
	}
	var results []*metapb.Result
	for _, q := range last.before { // their outcomes were sent before the outcome of last
		results = append(results, (<-q.done).result)
	}
	return append(results, result), nil
}

func (p *proposer) enqueue(ctx context.Context, q *proposal) (*metapb.Result, error) {
	const op = "consensus.Propose"
	select {
	case <-p.stop:
		return nil, errs.E(op, errs.NotProposed, "shutting down")
	default:
	}
	select {
	case p.queue <- q:
	case <-ctx.Done():
		return nil, errs.WrapKind(op, errs.NotProposed, ctx.Err())
	case <-p.stop:
		return nil, errs.E(op, errs.NotProposed, "shutting down")
	}
	return p.wait(ctx, q)
}

func (p *proposer) wait(ctx context.Context, q *proposal) (*metapb.Result, error) {
	const op = "consensus.Propose"
	select {
	case o := <-q.done:
		return o.result, o.err
	case <-ctx.Done():
		if q.state.CompareAndSwap(proposalQueued, proposalWithdrawn) {
			return nil, errs.WrapKind(op, errs.NotProposed, ctx.Err())
		}
		return nil, errs.WrapKind(op, errs.IndeterminateResult, ctx.Err())
	case <-p.killed:
		if q.state.CompareAndSwap(proposalQueued, proposalWithdrawn) {
			return nil, errs.E(op, errs.NotProposed, "shutting down")
		}
		select {
		case o := <-q.done:
			return o.result, o.err
		default:
			return nil, errs.E(op, errs.IndeterminateResult, "shutting down")
		}
	}
}

// These are the protobuf field numbers of Command and Entry that are encoded by hand, and the sizes
// of the added fields.
const (
	fieldCommandLevel   = 1
	fieldCommandTime    = 5
	fieldCommandSeed    = 6
	fieldEntryLevel     = 1
	fieldEntryCommands  = 2
	fieldEntryUndecided = 3
	stampBytesMax       = 16
	seedBytes           = 16
)

// encodeCommand encodes c with spare capacity for the timestamp, and adds a format level and a seed
// if c has none. It also returns the format level that c needs.
func encodeCommand(c *metapb.Command) (b []byte, level uint32, err error) {
	const op = "consensus.encodeCommand"
	if level, err = checkCommand(c); err != nil {
		return nil, 0, err
	}
	size := proto.Size(c)
	if size > commandBytesMax {
		return nil, 0, errs.E(op, errs.LimitExceeded, "a command of %d bytes is above the limit of %d", size, commandBytesMax)
	}
	b, err = proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(make([]byte, 0, size+2*stampBytesMax+seedBytes), c)
	if err != nil {
		return nil, 0, errs.WrapKind(op, errs.Invalid, err)
	}
	if c.GetLevel() == 0 {
		b = protowire.AppendTag(b, fieldCommandLevel, protowire.VarintType)
		b = protowire.AppendVarint(b, uint64(level))
	}
	if len(c.GetSeed()) == 0 {
		b = protowire.AppendTag(b, fieldCommandSeed, protowire.BytesType)
		b = appendSeed(protowire.AppendVarint(b, seedBytes))
	}
	return b, level, nil
}

// checkCommand refuses a command that this release cannot apply, since it would stop every replica.
// It returns the format level that the command needs.
func checkCommand(c *metapb.Command) (level uint32, err error) {
	level, err = meta.CheckFields(c)
	if err != nil {
		return 0, err
	}
	if level = max(level, c.GetLevel()); level > meta.Level {
		return 0, errs.E("consensus.checkCommand", errs.Unsupported, "the command needs level %d; this program knows 1 to %d", level, meta.Level)
	}
	return level, nil
}

// appendSeed appends a random seed from the runtime's ChaCha8 generator. The IDs that are derived
// from seeds must be unique, but need not be secret.
func appendSeed(b []byte) []byte {
	for range seedBytes / 8 {
		b = binary.LittleEndian.AppendUint64(b, rand.Uint64())
	}
	return b
}

// run gathers and sends groups of commands until p.stop is closed.
func (p *proposer) run() {
	var carried *proposal
	for {
		first := carried
		carried = nil
		if first == nil {
			select {
			case first = <-p.queue:
			case <-p.stop:
				p.refuseQueued()
				return
			}
		}
		alone := p.alone != nil && p.alone()
		if !p.undecided.awaitTurn(alone, p.stop) {
			p.refuse(first)
			p.refuseQueued()
			return
		}
		var group []*proposal
		group, carried = p.gather(first)
		if len(group) > 0 && p.admit(group) {
			p.send(group)
		}
	}
}

// admit reports whether the log has room for a group, and refuses its commands otherwise.
func (p *proposer) admit(group []*proposal) bool {
	if p.secure == nil {
		return true
	}
	err := p.secure(group, p.undecided.bytes.Load())
	if err == nil {
		return true
	}
	for _, q := range group {
		q.done <- outcome{err: errs.WrapKind("consensus.Propose", errs.NotProposed, err)}
	}
	return false
}

// gather builds a group from first and the queued proposals. It returns the first proposal that
// does not fit as carried, to begin the next group.
func (p *proposer) gather(first *proposal) (group []*proposal, carried *proposal) {
	bytes, weight := 0, 0
	for q := first; ; {
		if len(group) > 0 && (bytes+len(q.raw) > groupBytesMax || weight+q.weight > groupWeightMax) {
			return group, q
		}
		if q.state.CompareAndSwap(proposalQueued, proposalTaken) {
			group = append(append(group, q.before...), q)
			bytes, weight = bytes+len(q.raw), weight+q.weight
		}
		if len(group) >= groupCommandsMax {
			return group, nil
		}
		select {
		case q = <-p.queue:
		default:
			return group, nil
		}
	}
}

// send proposes a group as one entry, and starts a goroutine that waits for the entry and delivers
// the results.
func (p *proposer) send(group []*proposal) {
	p.proposed.Add(uint64(len(group)))
	p.entries.Add(1)
	entry := p.encodeEntry(group, uint64(p.undecided.count.Load())+1)
	size := len(entry)
	trace := traceEntry(group, size)
	proposed := time.Now()
	p.undecided.proposed = proposed
	p.undecided.add(size)
	f := p.apply(entry)
	go func() {
		defer p.undecided.remove(size)
		results, err := entryOutcome(f, len(group))
		if err == nil {
			p.undecided.latency.Observe(time.Since(proposed))
		}
		trace.end(f, err, p.appends)
		if errs.Is(err, errs.IndeterminateResult) {
			p.unknown.Add(uint64(len(group)))
		}
		p.ended.Add(uint64(len(group)))
		for i, q := range group {
			if err != nil {
				q.done <- outcome{err: err}
				continue
			}
			q.done <- outcome{result: results[i]}
		}
	}()
}

// inFlight returns the number of commands in entries that are not decided yet.
func (p *proposer) inFlight() uint64 {
	ended := p.ended.Load() // loaded first, so that the difference cannot be negative
	return p.proposed.Load() - ended
}

// encodeEntry encodes the group as one entry with the highest format level of its commands, and
// stamps each command with the leader's time. undecided includes the new entry.
func (p *proposer) encodeEntry(group []*proposal, undecided uint64) []byte {
	if now := p.now().UnixMilli(); now > p.lastMS || p.lastMS-now > stampLeadMax.Milliseconds() {
		p.lastMS = now
	}
	size, level := stampBytesMax, uint32(1)
	for _, q := range group {
		size += len(q.raw) + 2*stampBytesMax
		level = max(level, q.level)
	}
	b := make([]byte, 0, size)
	if undecided > groupsInFlight {
		level = max(level, object.LevelFloor)
		b = protowire.AppendTag(b, fieldEntryUndecided, protowire.VarintType)
		b = protowire.AppendVarint(b, undecided)
	}
	b = protowire.AppendTag(b, fieldEntryLevel, protowire.VarintType)
	b = protowire.AppendVarint(b, uint64(level))
	for _, q := range group {
		raw := protowire.AppendTag(q.raw, fieldCommandTime, protowire.VarintType)
		raw = protowire.AppendVarint(raw, uint64(p.lastMS))
		b = protowire.AppendTag(b, fieldEntryCommands, protowire.BytesType)
		b = protowire.AppendBytes(b, raw)
		q.raw = nil
	}
	return b
}

func entryOutcome(f applyFuture, n int) ([]*metapb.Result, error) {
	const op = "consensus.Propose"
	if err := f.Error(); err != nil {
		return nil, errs.WrapKind(op, proposalKind(err), err)
	}
	r, ok := f.Response().(entryResult)
	if !ok {
		return nil, errs.E(op, errs.IndeterminateResult, "the entry has no result")
	}
	if r.err != nil {
		return nil, errs.WrapKind(op, errs.IndeterminateResult, r.err)
	}
	if len(r.results) != n {
		return nil, errs.E(op, errs.IndeterminateResult, "%d commands have %d results", n, len(r.results))
	}
	return r.results, nil
}

// proposalKind classifies Raft's errors (C5).
func proposalKind(err error) errs.Kind {
	switch {
	case errors.Is(err, raft.ErrNotLeader):
		return errs.NotLeader
	case errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, errLogFull):
		return errs.NotProposed
	}
	return errs.IndeterminateResult
}

func (p *proposer) refuse(q *proposal) {
	if q.state.CompareAndSwap(proposalQueued, proposalTaken) {
		q.done <- outcome{err: errs.E("consensus.Propose", errs.NotProposed, "shutting down")}
	}
}

func (p *proposer) refuseQueued() {
	for {
		select {
		case q := <-p.queue:
			p.refuse(q)
		default:
			return
		}
	}
}

// close refuses new proposals, and waits up to grace for the entries in flight.
func (p *proposer) close(grace time.Duration) {
	p.once.Do(func() { close(p.stop) })
	p.loop.Wait()
	p.undecided.awaitNone(grace)
	p.kill.Do(func() { close(p.killed) })
}

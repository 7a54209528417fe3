package monitor

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap/zapcore"

	"minikv/internal/ops"
)

const (
	logLineMax = 16 << 10 // bytes kept of one line; a panic's stack fits
	// Request lines have a ring of their own, so that they do not push out the rare lines. It holds
	// what a busy gateway writes between two reads of a stream.
	requestLinesKept = 2048
	requestLineBytes = 384 // reserved for each, so that keeping one allocates nothing
)

// Log keeps the latest lines of a node's log, and controls its level. It copies the lines as they
// are written, and parses them only when somebody reads them. Safe for concurrent use.
type Log struct {
	*Level
	out     io.Writer
	process string // tells this process from the node's earlier ones

	mu    sync.Mutex
	rings [2]ring // indexed by ringOther and ringRequests
	total uint64  // lines so far, in both rings
}

const (
	ringOther = iota
	ringRequests
)

type ring struct {
	slots []slot
	added uint64
}

type slot struct {
	number uint64 // among the lines of both rings
	text   []byte
}

// NewLog returns a Log that passes everything on to out.
func NewLog(out io.Writer, level *Level) *Log {
	l := &Log{Level: level, out: out, process: rand.Text()}
	l.rings[ringOther].slots = make([]slot, ops.LogLinesKept)
	slots, room := make([]slot, requestLinesKept), make([]byte, requestLinesKept*requestLineBytes)
	for i := range slots {
		slots[i].text = room[i*requestLineBytes:][:0:requestLineBytes]
	}
	l.rings[ringRequests].slots = slots
	return l
}

// Write implements io.Writer. p must consist of whole lines.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	var last *slot
	for text := range bytes.Lines(p) {
		if last == nil || beginsEntry(text) {
			r := &l.rings[ringOther]
			if isRequestLine(text) {
				r = &l.rings[ringRequests]
			}
			last = &r.slots[r.added%uint64(len(r.slots))]
			last.number, last.text = l.total, last.text[:0]
			r.added++
			l.total++
		}
		last.text = append(last.text, text[:min(len(text), logLineMax-len(last.text))]...)
	}
	l.mu.Unlock()
	return l.out.Write(p)
}

// cursor is a position in the log of a process.
type cursor struct {
	Process string    `json:"process,omitempty"`
	Next    [2]uint64 `json:"next"` // for each ring
}

// logQuery reads the lines after a cursor. Without a cursor, it reads the last ones.
type logQuery struct {
	Cursor cursor `json:"cursor"`
	ops.LogRequest
}

// linesAfter copies the lines after the cursor, in order, and returns a batch with the next cursor
// and the number of lines that were overwritten unread.
func (l *Log) linesAfter(q *logQuery) ([]slot, *batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var slots []slot
	b := &batch{Cursor: cursor{Process: l.process}}
	for i := range l.rings {
		r := &l.rings[i]
		b.Cursor.Next[i] = r.added
		if i == ringRequests && q.NoRequests {
			continue
		}
		size := uint64(len(r.slots))
		oldest, next := r.added-min(r.added, size), uint64(0)
		if q.Cursor.Process == l.process {
			next = q.Cursor.Next[i]
		}
		if q.Cursor.Process != "" && next < oldest {
			b.Dropped += oldest - next
		}
		for n := max(next, oldest); n < r.added; n++ {
			slots = append(slots, slot{r.slots[n%size].number, bytes.Clone(r.slots[n%size].text)})
		}
	}
	slices.SortFunc(slots, func(a, b slot) int { return cmp.Compare(a.number, b.number) })
	return slots, b
}

var callLog = newNodeCall("log", func(m *Monitor, _ context.Context, q *logQuery) (*batch, error) {
	slots, b := m.Log.linesAfter(q)
	least, _ := zapcore.ParseLevel(cmp.Or(q.Level, "debug"))
	contains := []byte(strings.ToLower(q.Contains))
	var lines []*ops.LogLine
	for _, s := range slots {
		if len(contains) > 0 && !bytes.Contains(bytes.ToLower(s.text), contains) {
			continue
		}
		l := parseLogLine(s.text)
		if level, err := zapcore.ParseLevel(l.Level); err != nil || level >= least {
			l.Node, lines = m.Node, append(lines, l)
		}
	}
	if q.Cursor.Process == "" {
		last := ops.LogLinesKept
		if q.Last != nil {
			last = *q.Last
		}
		lines = lines[max(0, len(lines)-max(last, 0)):]
	}
	for _, l := range slices.Backward(lines) { // if not all fit, the oldest are dropped
		b.add(newLine(l.Time, ops.LogEvent{Line: l}))
	}
	slices.Reverse(b.Lines)
	return b, nil
})

func (o *operations) log(ctx context.Context, q *ops.LogRequest, send ops.Progress) (*ops.None, error) {
	which := selection{node: q.Node}
	nodes, err := o.selectNodes(ctx, ops.Log.Name, which)
	if err != nil {
		return nil, err
	}
	q.NoRequests = q.NoRequests || ops.Viewer(ctx) != "" // they show the keys of all accounts
	s := &stream{o: o, selection: which, follow: q.Follow, keep: -1}
	s.read = func(ctx context.Context, node string, before *batch) (*batch, error) {
		query := logQuery{LogRequest: *q}
		if before != nil {
			query.Cursor = before.Cursor
		}
		return callLog.ask(ctx, o, node, &query)
	}
	return new(ops.None), s.run(ctx, nodes, send)
}

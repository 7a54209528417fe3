package monitor

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap/zapcore"

	"minikv/internal/ops"
)

const (
	logLineMax = 16 << 10 // bytes kept of one entry; enough for a panic's stack trace
	// Request lines have their own ring buffer, so that they do not push out the rarer lines. It is
	// large enough for what a busy gateway logs between two polls of a stream.
	requestLinesKept = 2048
	requestLineBytes = 384 // preallocated per line, so that storing one does not allocate
)

// Log keeps the latest lines of a node's log in memory, and controls the log level. It copies the
// lines as they are written, and parses them only when they are read. It is safe for concurrent
// use.
type Log struct {
	*Level
	out     io.Writer
	process string // random ID that distinguishes this process from earlier ones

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
	number uint64 // the line's sequence number across both rings
	text   []byte
}

// NewLog returns a Log that also writes all lines to out.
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

// cursor is a read position in the log of one process.
type cursor struct {
	Process string    `json:"process,omitempty"`
	Next    [2]uint64 `json:"next"` // index of the next line to read in each ring
}

// logQuery requests the log lines after a cursor. Without a cursor, it requests the most recent
// lines.
type logQuery struct {
	Cursor cursor `json:"cursor"`
	ops.LogRequest
}

// linesAfter returns copies of the lines after the query's cursor, in order. The batch that it
// returns has the next cursor and the number of lines that were overwritten before they were read.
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

// searchPattern matches a text in any case. NAME=VALUE, as fields are shown, also matches that
// field of a line's JSON.
func searchPattern(text string) *regexp.Regexp {
	text = strings.ToValidUTF8(text, "")
	pattern := regexp.QuoteMeta(text)
	if name, value, ok := strings.Cut(text, "="); ok {
		pattern += `|"` + regexp.QuoteMeta(name) + `": ?"?` + regexp.QuoteMeta(value)
	}
	return regexp.MustCompile("(?i)" + pattern)
}

var callLog = newNodeCall("log", func(m *Monitor, _ context.Context, q *logQuery) (*batch, error) {
	slots, b := m.Log.linesAfter(q)
	least, _ := zapcore.ParseLevel(cmp.Or(q.Level, "debug"))
	wanted := searchPattern(q.Contains)
	var lines []*ops.LogLine
	for _, s := range slots {
		if q.Contains != "" && !wanted.Match(s.text) {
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
	for _, l := range slices.Backward(lines) { // newest first, so that the oldest are dropped if not all fit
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
	q.NoRequests = q.NoRequests || ops.Viewer(ctx) != "" // request lines show the object keys of all accounts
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

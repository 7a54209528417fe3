package monitor

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"minikv/internal/ops"
	"minikv/internal/throttle"
)

const (
	// The pauses before a node is polled again, depending on the result of the last poll.
	pollBusy   = 50 * time.Millisecond // the last poll returned lines
	pollIdle   = 250 * time.Millisecond
	pollFailed = time.Second

	peersMaxAge = 2 * time.Second // maximum age of the list of nodes while a stream runs

	// The limits on the lines that are queued for a reader. queueBytesMax is well below the maximum
	// size of an RPC message.
	queueLinesMax = 8192
	queueBytesMax = 2 << 20
)

// batch holds lines of a stream. It is both the response to a poll and a bounded queue.
type batch struct {
	Lines   []line `json:"lines,omitempty"`
	Dropped uint64 `json:"dropped,omitempty"` // the number of lines that were lost
	Cursor  cursor `json:"cursor"`            // for a log stream, where the next batch begins

	bytes int
}

type line struct {
	At    int64           `json:"at"` // Unix nanoseconds
	Event json.RawMessage `json:"event"`
}

func (b *batch) full() bool { return len(b.Lines) >= queueLinesMax || b.bytes >= queueBytesMax }

// add appends a line, or counts it as dropped if there is no room.
func (b *batch) add(l line) {
	if b.full() {
		b.Dropped++
		return
	}
	b.Lines, b.bytes = append(b.Lines, l), b.bytes+len(l.Event)
}

func newLine(at time.Time, event any) line {
	b, _ := json.Marshal(event) // events hold only strings, finite numbers and valid JSON
	return line{at.UnixNano(), b}
}

// streamEvent has the fields that ops.TraceEvent and ops.LogEvent have in common.
type streamEvent struct {
	Nodes   *ops.StreamNodes   `json:"nodes,omitempty"`
	Dropped *ops.StreamDropped `json:"dropped,omitempty"`
}

// stream merges the lines of several nodes. One goroutine per node reads them into a bounded queue,
// so that neither a slow client nor a frozen node holds up the others.
type stream struct {
	o         *operations
	selection selection
	follow    bool
	keep      int // maximum number of past lines to send first; negative for all
	// read returns a node's next lines. before is the node's previous batch, or nil for the first
	// poll.
	read func(ctx context.Context, node string, before *batch) (*batch, error)

	mu    sync.Mutex
	feeds map[string]*feed
}

// feed is the state of one node in a stream.
type feed struct {
	stop    context.CancelFunc
	polled  bool
	failure string // why the last poll failed, or empty if it succeeded
	queue   batch
}

// run sends the nodes' past lines. If s.follow is set, it then sends new lines until ctx is
// canceled.
func (s *stream) run(ctx context.Context, nodes []string, send ops.Progress) error {
	ctx, cancel := context.WithCancel(ctx)
	var readers, first sync.WaitGroup
	defer readers.Wait()
	defer cancel()

	s.feeds = map[string]*feed{}
	earlier := make([]*batch, len(nodes))
	for i, node := range nodes {
		first.Add(1)
		s.startFeed(ctx, &readers, node, func(b *batch) { earlier[i] = b; first.Done() })
	}
	first.Wait()
	reported := s.nodes()
	if err := send(streamEvent{Nodes: reported}); err != nil {
		return err
	}
	if err := sendLines(nodes, earlier, s.keep, send); err != nil || !s.follow {
		return err
	}

	readers.Go(func() {
		for throttle.Sleep(ctx, peersMaxAge) == nil {
			s.updateFeeds(ctx, &readers)
		}
	})
	for throttle.Sleep(ctx, pollBusy) == nil {
		if now := s.nodes(); !slices.Equal(now.Watching, reported.Watching) || len(now.Missing) != len(reported.Missing) {
			reported = now
			if err := send(streamEvent{Nodes: reported}); err != nil {
				return err
			}
		}
		names, batches := s.take()
		if err := sendLines(names, batches, -1, send); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// sendLines merges the nodes' batches by time and sends the last keep lines, or all if keep is
// negative. It then reports how many lines each node has dropped.
func sendLines(nodes []string, batches []*batch, keep int, send ops.Progress) error {
	var lines []line
	for _, b := range batches {
		lines = append(lines, b.Lines...)
	}
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(a.At, b.At) })
	if keep >= 0 {
		lines = lines[max(0, len(lines)-keep):]
	}
	for _, l := range lines {
		if err := send(l.Event); err != nil {
			return err
		}
	}
	for i, b := range batches {
		if b.Dropped == 0 {
			continue
		}
		if err := send(streamEvent{Dropped: &ops.StreamDropped{Node: nodes[i], Count: b.Dropped}}); err != nil {
			return err
		}
	}
	return nil
}

// startFeed starts a goroutine that polls a node. If first is not nil, the first batch is passed to
// it instead of being queued.
func (s *stream) startFeed(ctx context.Context, readers *sync.WaitGroup, node string, first func(*batch)) {
	ctx, stop := context.WithCancel(ctx)
	f := &feed{stop: stop}
	s.mu.Lock()
	s.feeds[node] = f
	s.mu.Unlock()
	readers.Go(func() {
		defer stop()
		var before *batch
		for {
			b, err := s.read(ctx, node, before)
			pause, failure := pollIdle, ""
			if err != nil {
				b = new(batch)
				pause = pollFailed
				failure = failureReason(err)
			} else {
				before = b
				if len(b.Lines) > 0 {
					pause = pollBusy
				}
			}
			s.mu.Lock()
			f.polled, f.failure = true, failure
			if first == nil {
				f.queue.Dropped += b.Dropped
				for _, l := range b.Lines {
					f.queue.add(l)
				}
			}
			s.mu.Unlock()
			if first != nil {
				first(b)
				first = nil
			}
			if !s.follow || throttle.Sleep(ctx, pause) != nil {
				return
			}
		}
	})
}

// updateFeeds starts polling nodes that have joined the cluster, and stops polling unreachable
// nodes that have left it.
func (s *stream) updateFeeds(ctx context.Context, readers *sync.WaitGroup) {
	added := s.selection.filter(s.o.peers(ctx, peersMaxAge))
	s.mu.Lock()
	for node, f := range s.feeds {
		if i := slices.Index(added, node); i >= 0 {
			added = slices.Delete(added, i, i+1)
		} else if f.failure != "" && len(f.queue.Lines) == 0 && s.selection.node == "" {
			f.stop()
			delete(s.feeds, node)
		}
	}
	s.mu.Unlock()
	for _, node := range added {
		s.startFeed(ctx, readers, node, nil)
	}
}

func (s *stream) nodes() *ops.StreamNodes {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := &ops.StreamNodes{Watching: []string{}, Missing: []ops.MissingNode{}}
	for _, node := range slices.Sorted(maps.Keys(s.feeds)) {
		if f := s.feeds[node]; f.failure != "" {
			n.Missing = append(n.Missing, ops.MissingNode{Node: node, Reason: f.failure})
		} else if f.polled {
			n.Watching = append(n.Watching, node)
		}
	}
	return n
}

// take returns the queued lines of all nodes, and empties the queues.
func (s *stream) take() (nodes []string, batches []*batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for node, f := range s.feeds {
		if b := f.queue; len(b.Lines) > 0 || b.Dropped > 0 {
			nodes = append(nodes, node)
			batches = append(batches, &b)
			f.queue = batch{}
		}
	}
	return nodes, batches
}

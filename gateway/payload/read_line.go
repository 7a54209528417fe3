package payload

import (
	"context"
	"slices"
	"sync"
	"time"

	"minikv/internal/throttle"
)

// The reads of far Readers wait in line for each volume. Each running read has a connection of its
// own, and TCP fills a long link with a few connections that are always busy, but not with many
// that keep starting again.

var readLineLimits = throttle.WindowLimits{Target: 250 * time.Millisecond, Min: 1, Start: 1, Max: farBytesMax}

// readLine holds the far reads from one volume.
type readLine struct {
	window *throttle.Window

	mu      sync.Mutex
	running []*throttle.Progress
}

// silence returns the time since any of the running reads received data.
func (l *readLine) silence() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	var least time.Duration
	for i, p := range l.running {
		if silence := p.Silence(); i == 0 || silence < least {
			least = silence
		}
	}
	return least
}

func (l *readLine) enter(p *throttle.Progress) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = append(l.running, p)
}

func (l *readLine) leave(p *throttle.Progress) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = slices.DeleteFunc(l.running, func(other *throttle.Progress) bool { return other == p })
}

func (s *Store) readLineOf(volume uint32) *readLine {
	line, ok := s.readLines.Load(volume)
	if !ok {
		line, _ = s.readLines.LoadOrStore(volume, &readLine{window: throttle.NewWindow(readLineLimits)})
	}
	return line.(*readLine)
}

// readInTurn calls read, which fetches n bytes from the volume v with the given number. A far read
// waits for its turn first.
func (s *Store) readInTurn(ctx context.Context, v Volume, number uint32, n int, read func(context.Context) error) error {
	if n < sampleBytesMin || mayHang(v) {
		return read(ctx)
	}
	w := watchedReadOf(ctx)
	if w == nil {
		return s.sampleRead(ctx, read)
	}
	line := s.readLineOf(number)
	w.wait(line, number)
	transfer, err := line.window.Begin(ctx, int64(n), nil)
	if err != nil {
		return err
	}
	defer transfer.Release()
	ctx, progress := throttle.WithProgress(ctx)
	line.enter(progress)
	defer line.leave(progress)
	w.run(progress)
	if err := s.sampleRead(ctx, read); err != nil {
		return err
	}
	transfer.Measure()
	return nil
}

// Package progress shows a command's progress indicator on a terminal: one line, which is erased
// when the command ends. Where no terminal is, it says nothing.
package progress

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"
)

// Line is the line of a command. All methods may be called by several goroutines.
type Line struct {
	w     io.Writer  // nil: nothing is shown
	width func() int // of the terminal

	mu      sync.Mutex // guards what follows
	state   State
	meter   meter
	shown   bool          // the line is on the screen
	stop    chan struct{} // ends the drawing; nil: it has not begun
	drawing sync.WaitGroup
}

const (
	clearLine = "\r\x1b[K"
	// firstDrawDelay keeps quick commands from flashing a line.
	firstDrawDelay = 500 * time.Millisecond
	drawEvery      = 200 * time.Millisecond
)

// On is a line on w if that is a terminal. quiet is for commands that print JSON.
func On(w io.Writer, quiet bool) *Line {
	f, ok := w.(*os.File)
	if !ok || quiet || !term.IsTerminal(int(f.Fd())) {
		return &Line{}
	}
	return &Line{w: w, width: func() int {
		n, _, err := term.GetSize(int(f.Fd()))
		if err != nil || n <= 0 {
			return 80
		}
		return n
	}}
}

// Live says whether anybody sees the line.
func (l *Line) Live() bool { return l.w != nil }

// Show says how far the command is. It is cheap: the line is drawn some times a second.
func (l *Line) Show(s State) {
	if l.w == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.Unit != l.state.Unit || s.Done < l.state.Done { // something else begins
		l.meter = meter{}
	}
	l.state = s
	if l.stop == nil {
		l.stop = make(chan struct{})
		stop, begun := l.stop, time.Now()
		l.drawing.Go(func() { l.draw(stop, begun) })
	}
}

func (l *Line) draw(stop <-chan struct{}, begun time.Time) {
	next := time.NewTimer(firstDrawDelay)
	defer next.Stop()
	for {
		select {
		case <-next.C:
		case <-stop:
			return
		}
		l.mu.Lock()
		now := time.Now()
		l.meter.add(l.state.Done, now)
		fmt.Fprint(l.w, clearLine, l.state.text(l.meter.perSecond, now.Sub(begun), l.width()-1))
		l.shown = true
		l.mu.Unlock()
		next.Reset(drawEvery)
	}
}

// Print writes to out what is to stay, such as a finding, above the line.
func (l *Line) Print(out io.Writer, format string, args ...any) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clear()
	_, err := fmt.Fprintf(out, format, args...)
	return err
}

func (l *Line) clear() {
	if l.shown {
		fmt.Fprint(l.w, clearLine)
		l.shown = false
	}
}

// End takes the line away. Show may begin another one.
func (l *Line) End() {
	l.mu.Lock()
	stop := l.stop
	l.stop = nil
	l.mu.Unlock()
	if stop == nil {
		return
	}
	close(stop)
	l.drawing.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clear()
	l.state, l.meter = State{}, meter{}
}

// Reader shows how much is read of r, of which size bytes are to come; negative: nobody knows.
func (l *Line) Reader(r io.Reader, what string, size int64) io.Reader {
	if l.w == nil {
		return r
	}
	return io.TeeReader(r, l.Counter(what, size))
}

// Counter shows how much is written to it, as Reader does.
func (l *Line) Counter(what string, size int64) io.Writer {
	return &counter{l, State{What: what, Total: max(size, 0)}}
}

type counter struct {
	line  *Line
	state State
}

// Write implements io.Writer.
func (c *counter) Write(p []byte) (int, error) {
	c.state.Done += int64(len(p))
	c.line.Show(c.state)
	return len(p), nil
}

// Package progress shows a command's progress on a terminal, as one line that is erased when the
// command ends. If the output is not a terminal, it prints no progress.
//
// Begin reading at [On], which returns a [Line]. The command updates the line by passing a [State]
// to [Line.Show].
package progress

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"
)

// Line is the progress line of a command. Its methods are safe for concurrent use. The zero Line
// shows no progress.
type Line struct {
	w     io.Writer  // nil if the line is not shown
	width func() int // returns the width of the terminal

	mu      sync.Mutex // guards state, meter, shown and stop
	state   State
	meter   meter
	shown   bool          // the line is on the screen
	stop    chan struct{} // closed to stop drawing; nil while not drawing
	drawing sync.WaitGroup
}

const (
	clearLine = "\r\x1b[K"
	// firstDrawDelay is the time before the line first appears, so that quick commands do not flash a
	// line.
	firstDrawDelay = 500 * time.Millisecond
	drawEvery      = 200 * time.Millisecond
)

// On returns a Line that is drawn on w. The line is not shown if w is not a terminal or if quiet is
// true, as it is for commands that print JSON.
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

// Interject writes a line of text to w, for a caller that does not know whether a Line is drawn
// there. Such a Line is erased, and is later redrawn below the text.
func Interject(w io.Writer, text string) {
	if On(w, false).Live() {
		text = clearLine + text
	}
	fmt.Fprintln(w, text)
}

// Live reports whether the line is shown on a terminal.
func (l *Line) Live() bool { return l.w != nil }

// Show sets the current progress. It is cheap to call often, because a background goroutine redraws
// the line only a few times per second.
func (l *Line) Show(s State) {
	if l.w == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.Unit != l.state.Unit || s.Done < l.state.Done { // a new phase begins, so reset the rate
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

// Print erases the progress line and writes permanent output, such as a finding, to out. The
// progress line is later redrawn below that output.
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

// End stops drawing and erases the line. A later call of Show starts a new line.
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

// Reader returns a reader that reads from r and shows the bytes read as progress, labeled what.
// size is the expected total, or negative if that is unknown.
func (l *Line) Reader(r io.Reader, what string, size int64) io.Reader {
	if l.w == nil {
		return r
	}
	return io.TeeReader(r, l.Counter(what, size))
}

// Counter returns a writer that discards its input and shows the bytes written as progress. The
// arguments are the same as for Reader.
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

package command

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// hangupGrace is how long a terminal that hangs up may still seem to be there.
const hangupGrace = 100 * time.Millisecond

// handleSIGHUP makes of SIGHUP what a server needs: a wish to read its settings again. Only when
// the terminal that it was started in has gone, and the signal was not ignored at the start
// (nohup), does it end the context.
func handleSIGHUP(ctx context.Context) (context.Context, <-chan struct{}) {
	keepRunning := signal.Ignored(syscall.SIGHUP) || !hasTerminal()
	signals, reloads := make(chan os.Signal, 1), make(chan struct{}, 1)
	signal.Notify(signals, syscall.SIGHUP)
	signal.Ignore(syscall.SIGPIPE) // who read the log may be gone as well
	ctx, end := context.WithCancel(ctx)
	go func() {
		defer end()
		for {
			select {
			case <-signals:
			case <-ctx.Done():
				return
			}
			if !keepRunning {
				time.Sleep(hangupGrace)
				if !hasTerminal() {
					return
				}
			}
			select {
			case reloads <- struct{}{}:
			default: // one is due
			}
		}
	}()
	return ctx, reloads
}

// hasTerminal says whether this process has a controlling terminal.
func hasTerminal() bool {
	f, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	_ = f.Close()
	return true
}

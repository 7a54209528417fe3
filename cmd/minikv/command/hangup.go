package command

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// hangupGrace is how long to wait after SIGHUP before checking for the terminal, because a terminal
// that is hanging up may briefly still appear to exist.
const hangupGrace = 100 * time.Millisecond

// handleSIGHUP returns a channel that receives a value when SIGHUP requests a reload of the
// settings. SIGHUP cancels the returned context instead if the terminal in which the server was
// started has been closed, unless the signal was ignored at startup (nohup).
func handleSIGHUP(ctx context.Context) (context.Context, <-chan struct{}) {
	keepRunning := signal.Ignored(syscall.SIGHUP) || !hasTerminal()
	signals, reloads := make(chan os.Signal, 1), make(chan struct{}, 1)
	signal.Notify(signals, syscall.SIGHUP)
	signal.Ignore(syscall.SIGPIPE) // the reader of the log may have exited too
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
			default: // a reload is already pending
			}
		}
	}()
	return ctx, reloads
}

// cancelOnHangup returns a context that SIGHUP cancels, unless the signal is ignored (nohup). It
// lets a command remove its partial files and uploads when its terminal is closed.
func cancelOnHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGHUP)
	context.AfterFunc(ctx, stop) // a second signal ends the process
	return ctx, stop
}

// hasTerminal reports whether this process has a controlling terminal.
func hasTerminal() bool {
	f, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	_ = f.Close()
	return true
}

package objectcmd

import (
	"context"
	"io"
	"time"
)

// signalGrace is the longest time for which the end of a stream waits for a signal to arrive.
const signalGrace = 250 * time.Millisecond

// ReadStream returns a reader of a pipe or terminal whose reads fail once ctx is done, even if a
// read of r blocks forever.
//
// Ctrl-C also ends the program that writes to a pipe, and the end of its output can arrive before
// the signal has canceled ctx. The reader therefore delays the end, so that a truncated stream is
// not stored as a complete one. The delay is at most the time that the stream took, which keeps
// scripts with many small values fast.
func ReadStream(ctx context.Context, r io.Reader) io.ReadCloser {
	out, in := io.Pipe()
	go func() {
		began := time.Now()
		_, err := io.Copy(in, r)
		if err == nil {
			time.Sleep(min(time.Since(began), signalGrace))
			err = ctx.Err()
		}
		in.CloseWithError(err)
	}()
	context.AfterFunc(ctx, func() { in.CloseWithError(ctx.Err()) })
	return out
}

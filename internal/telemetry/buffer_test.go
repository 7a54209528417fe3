package telemetry

import (
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

// countingWriter counts writes.
type countingWriter struct {
	mu     sync.Mutex
	text   []byte
	writes int
}

func (w *countingWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes++
	w.text = append(w.text, p...)
	return len(p), nil
}

// take returns the text and the number of writes since the previous call.
func (w *countingWriter) take() (text string, writes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text, writes = string(w.text), w.writes
	w.text, w.writes = nil, 0
	return text, writes
}

// Log lines are written in batches, in order, and within bufferTimeMax. A warning flushes the
// buffer immediately, and so does a line that would exceed bufferBytesMax.
func TestLogLinesAreBufferedWithinLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &countingWriter{}
		l, err := NewLogger(w, zap.InfoLevel, "json")
		require.NoError(t, err)
		for range 3 {
			l.With(zap.String("request_id", "A")).Info("request")
			l.Info("request")
			_, writes := w.take()
			require.Zero(t, writes)
			time.Sleep(bufferTimeMax + time.Millisecond)
			synctest.Wait()
			text, writes := w.take()
			require.Equal(t, 1, writes)
			require.Equal(t, 2, strings.Count(text, "\n"))
		}
		l.Info("before")
		l.Warn("broken")
		text, writes := w.take()
		require.Equal(t, 1, writes)
		require.Less(t, strings.Index(text, "before"), strings.Index(text, "broken"))
		for writes = 0; writes == 0; text, writes = w.take() {
			l.Info("many")
		}
		require.LessOrEqual(t, len(text), bufferBytesMax)
		require.Greater(t, len(text), bufferBytesMax/2)
		require.NoError(t, l.Sync())
	})
}

func TestSlowWriteOfTheLogDoesNotBlockNewLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		l := &lineBuffer{w: w}
		for _, line := range []string{"first\n", "second\n"} {
			_, err := l.Write([]byte(line))
			require.NoError(t, err)
			if line == "first\n" {
				time.Sleep(bufferTimeMax) // the timer's write now waits for the pipe
				synctest.Wait()
			}
		}
		got := make([]byte, len("first\nsecond\n"))
		_, err := io.ReadFull(r, got)
		require.NoError(t, err)
		require.Equal(t, "first\nsecond\n", string(got))
	})
}

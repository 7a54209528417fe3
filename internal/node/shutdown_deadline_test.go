package node

import (
	"bytes"
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"minikv/internal/config"
)

// A shutdown that hangs calls Options.Fatal (N4), even if writing the log blocks. The deadline
// counts from the stop signal.
func TestHungShutdownEndsTheProcess(t *testing.T) {
	hang := func(t *testing.T, log io.Writer) time.Duration {
		exited := make(chan error)
		n := &Node{
			cfg: &config.Config{ShutdownDelay: time.Second, ShutdownTimeout: 2 * time.Second},
			opt: Options{Fatal: func(err error) { exited <- err }},
			log: zap.New(zapcore.NewCore(zapcore.NewJSONEncoder(zap.NewProductionEncoderConfig()), zapcore.AddSync(log), zap.InfoLevel)),
		}
		n.onClose("the store", func() error { <-t.Context().Done(); return nil })
		stopping, signal := context.WithCancel(t.Context())
		defer n.boundShutdown(stopping)()
		<-time.After(time.Hour) // fake time in the synctest bubble
		signal()
		began := time.Now()
		go func() { _ = n.close() }()
		require.ErrorContains(t, <-exited, "did not finish within 33s: the node was still closing the store")
		return time.Since(began)
	}
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		require.Equal(t, 33*time.Second, hang(t, &log))
		require.Contains(t, log.String(), "node.(*Node).close", "the stacks are logged")
	})
	synctest.Test(t, func(t *testing.T) {
		unread, log := io.Pipe()
		defer unread.Close()
		require.Equal(t, 33*time.Second+lastLogMax, hang(t, log))
	})
}

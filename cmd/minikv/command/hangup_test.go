//go:build unix

package command

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSIGHUPRequestsReload(t *testing.T) {
	ctx, reloads := handleSIGHUP(t.Context())
	for range 2 {
		require.NoError(t, syscall.Kill(syscall.Getpid(), syscall.SIGHUP))
		select {
		case <-reloads:
		case <-time.After(time.Minute):
			t.Fatal("nothing came of it")
		}
	}
	require.NoError(t, ctx.Err())
}

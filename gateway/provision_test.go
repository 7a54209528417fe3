package gateway

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/internal/errs"
)

// A startup step is retried until the coordinators have a leader. Any other error ends the retries.
func TestStartOutlastsAnElection(t *testing.T) {
	g := &Gateway{log: zap.NewNop()}
	synctest.Test(t, func(t *testing.T) {
		answers := []error{errs.E("", errs.NotLeader, "no coordinator leads"), context.DeadlineExceeded, errs.E("", errs.Unavailable, "no quorum"), nil}
		asked := 0
		require.NoError(t, g.retryUntilLeader(t.Context(), func() error { asked++; return answers[asked-1] }))
		require.Len(t, answers, asked)

		wrong := errors.New("wrong")
		require.Equal(t, wrong, g.retryUntilLeader(t.Context(), func() error { return wrong }))

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(t, g.retryUntilLeader(ctx, func() error { return context.DeadlineExceeded }), context.DeadlineExceeded)
	})
}

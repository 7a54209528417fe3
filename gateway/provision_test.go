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

// TestStartOutlastsAnElection: what a start needs of the coordinators is asked for until one leads;
// another error ends it.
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

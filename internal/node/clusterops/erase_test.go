package clusterops

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

func TestCanceledErasureAnnouncesNoFurtherStep(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var events []any
	step := eraseStepAnnouncer(ctx, func(event any) error {
		events = append(events, event)
		return nil
	})
	require.NoError(t, step("first"))
	cancel()
	require.ErrorIs(t, step("second"), context.Canceled)
	require.Equal(t, []any{ops.UndoEraseEvent{Step: "first"}}, events)
}

package command

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

func TestStreamIsIncompleteEvenIfAMissingNodeReturned(t *testing.T) {
	state := streamState{e: &env{err: io.Discard}}
	state.report(&ops.StreamNodes{Watching: []string{"n1", "n2"}}, nil)
	require.NoError(t, state.end(t.Context(), nil))

	state.report(&ops.StreamNodes{Watching: []string{"n1"}, Missing: []ops.MissingNode{{Node: "n2", Reason: "down"}}}, nil)
	require.Equal(t, incompleteError("the result is incomplete: node n2 is missing (down)"), state.end(t.Context(), nil))

	state.report(&ops.StreamNodes{Watching: []string{"n1", "n2"}}, &ops.StreamDropped{Node: "n1", Count: 3})
	require.Equal(t, incompleteError("the result is incomplete: node n2 was missing for a time; 3 lines were dropped"), state.end(t.Context(), nil))
}

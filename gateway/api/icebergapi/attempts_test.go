package icebergapi

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestARequestThatGivesUpKeepsNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all turns
		release, ok := all.take(t.Context(), "lake", []string{"b", "b"})
		require.True(t, ok)
		_, ok = all.take(t.Context(), "lake", []string{"a", "b"})
		require.False(t, ok)
		release()
		require.Empty(t, all.queues)
	})
}

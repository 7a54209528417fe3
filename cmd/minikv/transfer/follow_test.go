package transfer

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// TestFollowRepeatsInStepEvent checks that the "in step" event is repeated with a later time. An
// operator who has stopped the writers needs it to see that the last writes were copied too.
func TestFollowRepeatsInStepEvent(t *testing.T) {
	there, here := t.TempDir(), t.TempDir()
	from, err := OpenFolder(there)
	require.NoError(t, err)
	to, err := CreateFolder(here)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*followReportInterval)
		defer cancel()
		var said []string
		tr, err := New(ctx, from, to, Options{Buckets: []Pair{{"photos", "photos"}}, Follow: true, Tell: func(e Event) {
			if said = append(said, e.Kind+e.Text); len(said) == 2 {
				cancel()
			}
		}})
		require.NoError(t, err)
		_, err = tr.Run(ctx)
		require.NoError(t, err)
		require.Len(t, said, 2)
		require.Contains(t, said[1], "in step")
		require.NotEqual(t, said[0], said[1])
	})
}

//go:build e2e

package backup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestRevisionsAfterARestoreExceedThoseOfLostWrites(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore()
	createBucket(t, n.AWS(), "locks", false)
	backUp(t, n)
	var lost string
	for range 300 {
		lost = harness.PutRevision(t, n, "locks", "k")
	}
	require.NoError(t, n.Stop())

	n = r.serve(r.restore())
	require.Greater(t, harness.PutRevision(t, n, "locks", "k"), lost)
}

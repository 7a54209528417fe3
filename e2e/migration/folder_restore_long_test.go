//go:build e2e && long

package migration

import (
	"testing"
)

func TestRestoredStoreLosesNothingOfAMove(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"metadata", "repository"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			testRestoreAroundMove(t, kind == "repository")
		})
	}
}

//go:build e2e && long

package migration

import (
	"testing"

	"minikv/e2e/harness"
)

func TestImportedUsersFollowFromMinIO(t *testing.T) {
	t.Parallel()
	testImportedUsersFollow(t, storePair{harness.StartMinIO(t), harness.Start(t, harness.Options{})})
}

//go:build e2e && long

package encryption

import (
	"testing"

	"minikv/internal/testutil/testenv"
)

// TestRotationWithARealVault is like TestVaultRotationAndAccounts, but uses a real Vault server
// instead of the mock.
func TestRotationWithARealVault(t *testing.T) {
	t.Parallel()
	testVaultRotation(t, testenv.Need(t, "vault"))
}

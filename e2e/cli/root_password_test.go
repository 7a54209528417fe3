//go:build e2e

package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestLostRootCredentialsAreReplaced(t *testing.T) {
	t.Parallel()
	t.Run("generated", func(t *testing.T) {
		unset := map[string]string{"MINIKV_ROOT_USER": "", "MINIKV_ROOT_PASSWORD": ""}
		n := harness.Start(t, harness.Options{Args: []string{"--encrypt"}, Env: unset})
		file := filepath.Join(n.Data, "credentials.json")
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		var stored map[string]string
		require.NoError(t, json.Unmarshal(text, &stored))
		root := shellAt(t, n).with("MINIKV_ACCESS_KEY", stored["access_key"]).with("MINIKV_SECRET_KEY", stored["secret_key"])
		replaceRoot(t, root, func() { require.NoError(t, os.Remove(file)) }, n)
		require.NoFileExists(t, file)
	})
	t.Run("cluster", func(t *testing.T) {
		nodes := harness.StartCluster(t, 3, nil, "--encrypt").Nodes
		replaceRoot(t, shellAt(t, nodes[0]), func() {}, nodes...)
	})
}

// replaceRoot follows the manual, and checks that nothing but the old credentials is lost.
func replaceRoot(t *testing.T, old shell, removeFile func(), gateways ...*harness.Node) {
	old.run(0, "mb files")
	old.run(0, "cp", tree(t, "f")+"/f", "s3://files/f")
	app := old.asNew("user add app --bucket files")

	removeFile()
	for _, n := range gateways {
		n.SetEnv("MINIKV_ROOT_USER", "new-root")
		n.SetEnv("MINIKV_ROOT_PASSWORD", "new-root-password")
		require.NoError(t, n.Stop())
		n.Run()
	}
	root := old.with("MINIKV_ACCESS_KEY", "new-root").with("MINIKV_SECRET_KEY", "new-root-password")
	require.Equal(t, "local", root.run(0, "cat files/f").Out)
	require.Equal(t, "local", app.run(0, "cat files/f").Out)
	root.run(0, "account add acme")
	old.run(6, "cat files/f")
}

//go:build e2e && long

package docs

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// TestIcebergGuide runs the guide with PyIceberg. Its query must find the same row at first, after
// the undelete, and after the rollback.
func TestIcebergGuide(t *testing.T) {
	testenv.Need(t, "pyiceberg-python")
	binary, err := filepath.Abs(harness.Binary(t))
	require.NoError(t, err)
	const query = "python3 query.py"
	commands := scriptsOf(t, icebergGuide)[0]
	require.Equal(t, 3, strings.Count(commands, query))
	commands = strings.ReplaceAll(commands, query, query+` | grep -Fx "[{'item': 'kettle', 'price': 35}]"`)
	runCommands(t, binary, strings.ReplaceAll(commands, "python3 ", "pyiceberg-python "), false)
}

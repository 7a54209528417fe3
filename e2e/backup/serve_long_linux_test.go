//go:build e2e && long

package backup

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestServedBackupKeepsTheMemoryLimit(t *testing.T) {
	const containerMiB = 128
	const limitMiB = containerMiB * 9 / 10 // garbage may fill this
	r := inDirectory(t)
	n := r.newStore()
	putMany(t, n, "data", 40, 8<<20)
	backUp(t, n)
	cmd := r.command("repo", "serve", "--json")
	cmd.Env = append(cmd.Env, "TMPDIR="+t.TempDir(), fmt.Sprintf("MINIKV_MEMORY_LIMIT=%dMiB", limitMiB))
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	var printed map[string]string
	require.NoError(t, json.NewDecoder(out).Decode(&printed))
	importFrom(t, n, 0, printed["url"], accessKey{printed["access_key"], printed["secret_key"]}, "--bucket", "data=copy")
	require.Len(t, harness.ListKeys(t, n.AWS(), "copy"), 40)

	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
	require.NoError(t, err)
	kib := func(field string) (value int) {
		_, rest, _ := strings.Cut(string(status), field+":")
		_, err := fmt.Sscan(rest, &value)
		require.NoError(t, err)
		return value
	}
	require.Less(t, kib("VmHWM")-kib("RssFile"), containerMiB<<10, "without the pages of the binary")
}

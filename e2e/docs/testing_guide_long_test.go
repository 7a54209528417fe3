//go:build e2e && long

package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// TestTestingGuide saves the files of the guide to minikv run, whose first lines name them, and
// runs its commands. .ci/docker runs the examples with containers.
func TestTestingGuide(t *testing.T) {
	testenv.NeedAll(t, "actionlint", "node", "pytest")
	repository, err := filepath.Abs("../..")
	require.NoError(t, err)
	guide, err := os.ReadFile(repository + "/docs/guides/testing-with-s3.md")
	require.NoError(t, err)
	dir, bin := t.TempDir(), t.TempDir()
	require.NoError(t, os.Symlink(harness.Binary(t), bin+"/minikv"))
	for _, name := range []string{"go.mod", "go.sum", "e2e/tools/js/node_modules"} {
		require.NoError(t, os.Symlink(filepath.Join(repository, name), filepath.Join(dir, filepath.Base(name))))
	}
	var script strings.Builder
	for _, block := range regexp.MustCompile("(?ms)^```(\\w+)\n(.*?)^```$").FindAllStringSubmatch(string(guide), -1) {
		switch language, text := block[1], block[2]; {
		case language != "sh":
			name := filepath.Join(dir, strings.Fields(text)[1])
			require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
			require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
		case !strings.HasPrefix(text, "docker "):
			script.WriteString(text)
		}
	}
	sh := exec.CommandContext(t.Context(), "sh", "-exc", script.String()+"actionlint .github/workflows/test.yml")
	sh.Dir = dir
	sh.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "AWS_PROFILE=production")
	out, err := sh.CombinedOutput()
	require.NoError(t, err, "%s", out)
	t.Logf("%s", out)
}

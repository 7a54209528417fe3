package arch

import (
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// supportedPackages keep their API; see docs/reference/compatibility.md.
var supportedPackages = []string{"sigv4", "volume", "volume/store"}

// TestOnlySupportedPackagesDeprecate checks that no other package keeps a name for old programs.
func TestOnlySupportedPackagesDeprecate(t *testing.T) {
	for name := range productFiles(t) {
		isExempt := slices.Contains(supportedPackages, path.Dir(name)) || strings.HasSuffix(name, ".pb.go")
		if !isExempt && strings.Contains(readSource(t, name), "// Deprecated:") {
			t.Errorf("%s deprecates a name: delete it instead", name)
		}
	}
}

// TestWorkflowsUseTheNewestPatchOfGo guards against go-version-file, which installs exactly the
// version in go.mod. That is the oldest that works, and lacks all later security fixes.
func TestWorkflowsUseTheNewestPatchOfGo(t *testing.T) {
	minor := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(readSource(t, "go.mod"))[1]
	newest := regexp.MustCompile(`go-version: "` + regexp.QuoteMeta(minor) + `",?\s+check-latest: true`)
	workflows, err := filepath.Glob("../../.github/workflows/*.yml")
	require.NoError(t, err)
	require.NotEmpty(t, workflows)
	for _, file := range append(workflows, "../../docs/guides/testing-with-s3.md") {
		text := readSource(t, strings.TrimPrefix(file, "../../"))
		require.Len(t, newest.FindAllString(text, -1), strings.Count(text, "actions/setup-go@"), file)
		if slices.Contains(workflows, file) {
			require.Contains(t, text, "run: make vulncheck", file)
		}
	}
}

package arch

import (
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"minikv/internal/object"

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

// levelNumber matches a format level that code names or compares with.
var levelNumber = regexp.MustCompile(`\b[lL]evel[A-Z]\w* += (\d+)|[lL]evel(?:\(\))? (?:[<>]=?|[=!]=) (\d+)|HasLevel\((\d+)`)

// TestOnlyOldRulesKnowOldLevels names the checks that have no effect, because no store serves below
// the floor. Level 1 is the lowest that a valid entry has.
func TestOnlyOldRulesKnowOldLevels(t *testing.T) {
	exempt := map[string]string{
		"coordinator/meta/old_rules.go":            "it has the rules for old logs",
		"gateway/replication/standbyrpc/client.go": "the other site of a pair can be 0.6.0 at any level",
	}
	for name := range productFiles(t) {
		if exempt[name] != "" {
			continue
		}
		for _, m := range levelNumber.FindAllStringSubmatch(readSource(t, name), -1) {
			level, err := strconv.Atoi(m[1] + m[2] + m[3])
			require.NoError(t, err)
			if level > 1 && level <= object.LevelFloor && !strings.HasPrefix(m[0], "LevelFloor") {
				t.Errorf("%s has %q, but every store that serves has that level", name, m[0])
			}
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

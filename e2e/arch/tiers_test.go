package arch

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	longTag = regexp.MustCompile(`(?m)^//go:build .*\blong\b`)
	// markedTest matches a test function and the //ci:part marks above it.
	markedTest = regexp.MustCompile(`(?m)((?:^//ci:part \w+\n)*)^func (Test\w+)\(t `)
	partMark   = regexp.MustCompile(`//ci:part (\w+)`)
	// partFunction matches a part_NAME function of .ci/run, on one line or on several.
	partFunction = regexp.MustCompile(`(?m)^part_(\w+)\(\) \{(?:.*; \}.*|(?:.*\n)*?\})$`)
	partTests    = regexp.MustCompile(`\btests (\S+?);? `)
)

// TestEveryLongTestIsRun checks that each test with the build tag long is marked for a part of
// .ci/run, and that the marks and the parts agree on the packages.
func TestEveryLongTestIsRun(t *testing.T) {
	script, err := os.ReadFile("../../.ci/run")
	require.NoError(t, err)
	run := map[string]bool{}
	for _, part := range partFunction.FindAllStringSubmatch(string(script), -1) {
		for _, call := range partTests.FindAllStringSubmatch(regexp.MustCompile(` #.*`).ReplaceAllString(strings.ReplaceAll(part[0], "\n", " \n"), " "), -1) {
			run[part[1]+" in "+call[1]] = true
		}
	}
	marked := map[string]bool{}
	require.NoError(t, filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && (d.Name() == "node_modules" || path == "../../bin") {
			return filepath.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, test := range markedTest.FindAllStringSubmatch(string(text), -1) {
			if test[1] == "" && longTag.Match(text) {
				t.Errorf("%s: no part runs %s: put the line //ci:part NAME above it", path, test[2])
			}
			for _, mark := range partMark.FindAllStringSubmatch(test[1], -1) {
				marked[mark[1]+" in "+strings.TrimPrefix(filepath.Dir(path), "../../")] = true
			}
		}
		return err
	}))
	require.NotEmpty(t, marked)
	require.Equal(t, marked, run, "the marked tests, and the calls of tests in .ci/run")
}

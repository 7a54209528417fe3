package arch

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	longTag      = regexp.MustCompile(`(?m)^//go:build .*\blong\b`)
	testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(t `)
	rowFormat    = regexp.MustCompile(`^([a-z0-9]+) +(short|full|both) +\d+(?:\+\d+)? +(?:\d+|-) +(\S+) +(\S+) +(\S.*)`)
	runsLong     = regexp.MustCompile(`\btests '?long\b`)
)

// partRow is a row of .ci/parts.
type partRow struct{ name, size, folder, tools, command string }

func readParts(t *testing.T) (rows []partRow) {
	for line := range strings.Lines(readSource(t, ".ci/parts")) {
		if line == "\n" || strings.HasPrefix(line, "#") {
			continue
		}
		m := rowFormat.FindStringSubmatch(line)
		require.NotNil(t, m, "a malformed row in .ci/parts: %s", line)
		rows = append(rows, partRow{name: m[1], size: m[2], folder: m[3], tools: m[4], command: m[5]})
	}
	return rows
}

// readSource returns the file at a path that is relative to the root of the repository.
func readSource(t *testing.T, path string) string {
	text, err := os.ReadFile(filepath.Join("../..", path))
	require.NoError(t, err)
	return string(text)
}

// TestEveryLongTestIsRun checks that a part of CI runs each folder that has tests with the build
// tag long, and that .ci/parts agrees with the tests, the installer and the documentation.
func TestEveryLongTestIsRun(t *testing.T) {
	rows, tests, long := readParts(t), map[string]string{}, map[string]bool{}
	require.NoError(t, fs.WalkDir(os.DirFS("../.."), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && (d.Name() == "node_modules" || path == "bin") {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, folder := readSource(t, path), filepath.Dir(path)
		for _, m := range testFunction.FindAllStringSubmatch(text, -1) {
			tests[folder] += m[1] + "\n"
		}
		if longTag.MatchString(text) {
			long[folder] = true
		}
		return nil
	}))

	t.Run("folders", func(t *testing.T) {
		run := map[string]bool{}
		for _, row := range rows {
			require.DirExists(t, filepath.Join("../..", row.folder))
			if row.size != "short" && runsLong.MatchString(row.command) {
				run[row.folder] = true
			}
		}
		require.NotEmpty(t, long)
		require.Equal(t, long, run, "each folder with long tests needs a row with `tests long` in .ci/parts")
	})
	t.Run("patterns", func(t *testing.T) { // a renamed test must not drop out of its part
		for _, row := range rows {
			for _, pattern := range regexp.MustCompile(`\bTest[^|' ]*`).FindAllString(row.command, -1) {
				require.Regexp(t, "(?m)^"+pattern+"$", tests[row.folder], "the part %s", row.name)
			}
		}
	})
	t.Run("tools", func(t *testing.T) {
		known := []string{"-"}
		for _, label := range regexp.MustCompile(`(?m)^  ([\w |-]+)\)`).FindAllStringSubmatch(readSource(t, ".ci/tools"), -1) {
			known = append(known, strings.Split(label[1], " | ")...)
		}
		for _, row := range rows {
			require.Subset(t, known, strings.Split(row.tools, ","), ".ci/tools lacks a tool of the part %s", row.name)
		}
	})
	t.Run("documentation", func(t *testing.T) {
		eachCommit, onlyFull := map[string]bool{}, map[string]bool{}
		for _, row := range rows {
			if row.size == "full" {
				onlyFull[row.name] = true
			} else {
				eachCommit[row.name] = true
			}
		}
		maps.DeleteFunc(onlyFull, func(name string, _ bool) bool { return eachCommit[name] })
		require.ElementsMatch(t, slices.Collect(maps.Keys(eachCommit)), documentedParts(t, "These parts run for each commit"))
		require.ElementsMatch(t, slices.Collect(maps.Keys(onlyFull)), documentedParts(t, "These parts run only in"))
	})
}

// documentedParts returns the names in the first column of the table that follows a sentence in
// docs/testing.md.
func documentedParts(t *testing.T, sentence string) (names []string) {
	_, rest, found := strings.Cut(readSource(t, "docs/testing.md"), sentence)
	require.True(t, found, "docs/testing.md lacks %q", sentence)
	table := strings.Split(rest, "\n\n")[1]
	for _, cell := range regexp.MustCompile("(?m)^\\| `([^|]+)` \\|").FindAllStringSubmatch(table, -1) {
		names = append(names, strings.Split(cell[1], "`, `")...)
	}
	return names
}

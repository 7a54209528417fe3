package docs

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

// TestDocsAreReadable checks that lines, except table rows, have at most 100 characters, and that
// every command of a hand-written page is in an sh block, so that a test runs it.
func TestDocsAreReadable(t *testing.T) {
	command := regexp.MustCompile(`^( {4}\s*)?(bin/)?(minikv|make|go|aws|s3|rclone|mc|s3cmd|curl|kubectl|docker|systemctl|sudo) [\w./-]`)
	for _, page := range docPages(t) {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		block, within := "", false
		for i, line := range strings.Split(string(text), "\n") {
			if n := utf8.RuneCountInString(line); n > 100 && !strings.HasPrefix(strings.TrimSpace(line), "|") {
				t.Errorf("%s:%d has %d characters", page, i+1, n)
			}
			if kind, ok := strings.CutPrefix(strings.TrimSpace(line), "```"); ok {
				block, within = kind, !within
			}
			if block != "sh" && !isGenerated(text) && (within || strings.HasPrefix(line, "    ")) && command.MatchString(line) {
				t.Errorf("%s:%d: a command that no test runs: put it into a block sh", page, i+1)
			}
		}
	}
}

// TestChangelogIsEasyToScan checks that the changelog begins with the upgrade steps, and that each
// entry has one line.
func TestChangelogIsEasyToScan(t *testing.T) {
	text, err := os.ReadFile("../../CHANGELOG.md")
	require.NoError(t, err)
	require.Equal(t, "## Upgrade steps", regexp.MustCompile(`(?m)^## .*`).FindString(string(text)))
	require.Empty(t, regexp.MustCompile(`(?m)^ +\S.*`).FindAllString(string(text), -1), "entries that continue on a second line")
}

// isGenerated reports whether `make docs` wrote the page. Its examples are not run.
func isGenerated(page []byte) bool { return bytes.HasPrefix(page, []byte("<!-- Generated ")) }

func docPages(t *testing.T) []string {
	var pages []string
	require.NoError(t, filepath.WalkDir("../../docs", func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			pages = append(pages, path)
		}
		return err
	}))
	return append(pages, "../../README.md", "../../ARCHITECTURE.md", "../../CONTRIBUTING.md", "../../CHANGELOG.md", "../../.github/SECURITY.md")
}

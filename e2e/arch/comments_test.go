package arch

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

// commentMax is the maximum number of characters in a comment line. A tab counts as one character.
const commentMax = 100

// sourceDirs are the top-level directories whose source files the style tests check.
var sourceDirs = []string{"cmd", "coordinator", "deploy", "e2e", "gateway", "internal", "proto", "sigv4", "volume"}

// TestCommentWidth checks that no comment line is longer than commentMax. Indented lines, such as
// tables and lists, are exempt, and so are lines with a URL or a directive.
func TestCommentWidth(t *testing.T) {
	long := regexp.MustCompile(`^\s*// ?[^\s]`)
	for _, folder := range sourceDirs {
		require.NoError(t, filepath.WalkDir(filepath.Join("../..", folder), func(path string, d fs.DirEntry, err error) error {
			if ext := filepath.Ext(path); err != nil || d.IsDir() || ext != ".go" && ext != ".proto" || strings.HasSuffix(path, ".pb.go") {
				return err
			}
			text, err := os.ReadFile(path)
			for i, line := range strings.Split(string(text), "\n") {
				if n := utf8.RuneCountInString(line); n > commentMax && long.MatchString(line) && !strings.Contains(line, "://") && !strings.Contains(line, "//go:") {
					t.Errorf("%s:%d: a comment of %d characters", path, i+1, n)
				}
			}
			return err
		}))
	}
}

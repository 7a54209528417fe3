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

// commentMax is how many characters a line has at most that is a comment, its tabs included.
const commentMax = 100

// sourceDirs are the folders whose comments are held to it.
var sourceDirs = []string{"cmd", "coordinator", "deploy", "e2e", "gateway", "internal", "proto", "sigv4", "volume"}

// TestCommentWidth finds comments that are too long to be read beside each other. Tables
// and lists, which are indented, may be longer, and so may addresses and directives.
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

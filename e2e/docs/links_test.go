package docs

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLinksInDocs: each link from a page leads to a file, and to a heading if it names one.
func TestLinksInDocs(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]*))?\)`)
	for _, page := range docPages(t) {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		for _, to := range link.FindAllStringSubmatch(string(text), -1) {
			target := page
			if to[1] != "" {
				target = filepath.Join(filepath.Dir(page), to[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %v", page, err)
			} else if to[2] != "" && !headings(t, target)[to[2]] {
				t.Errorf("%s: %s has no heading #%s", page, target, to[2])
			}
		}
	}
}

// TestDocsCitedInCodeExist: pages that code, scripts and messages name are there, and so are the
// headings that they quote before "in docs/PAGE.md".
func TestDocsCitedInCodeExist(t *testing.T) {
	named := regexp.MustCompile(`(?:"([^"\n]+)\\?" in )?\bdocs/([\w/]+\.(?:md|pml))`)
	skipped := map[string]bool{".git": true, "data": true, "bin": true, "docs": true, "release": true}
	require.NoError(t, filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && skipped[d.Name()] {
			return filepath.SkipDir
		}
		source := strings.HasSuffix(path, ".go") || strings.HasSuffix(path, ".sh") || strings.HasSuffix(path, ".proto") ||
			d.Name() == "Makefile" || filepath.Dir(path) == "../../.ci"
		if err != nil || !source || !d.Type().IsRegular() || d.Name() == "links_test.go" {
			return err
		}
		text, err := os.ReadFile(path)
		if !bytes.Contains(text, []byte("docs/")) {
			return err
		}
		for _, m := range named.FindAllStringSubmatch(string(text), -1) {
			page := "../../docs/" + m[2]
			if _, err := os.Stat(page); err != nil {
				t.Errorf("%s: %v", path, err)
			} else if title := strings.TrimSuffix(m[1], `\`); title != "" && !headings(t, page)[anchor(title)] {
				t.Errorf("%s: %s has no heading %q", path, page, title)
			}
		}
		return err
	}))
}

var (
	headingLine = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// headings are the anchors of a page.
func headings(t *testing.T, page string) map[string]bool {
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	all := map[string]bool{}
	for _, m := range headingLine.FindAllStringSubmatch(string(text), -1) {
		all[anchor(m[1])] = true
	}
	return all
}

// anchor is what GitHub makes of a heading.
func anchor(heading string) string {
	kept := notInAnchor.ReplaceAllString(strings.ToLower(heading), "")
	return strings.ReplaceAll(kept, " ", "-")
}

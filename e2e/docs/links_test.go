package docs

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLinksInDocs checks that each relative link in a page leads to an existing file, and to an
// existing heading if the link has an anchor.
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

// TestDocsCitedInCodeExist checks that the pages that source files and scripts mention exist. If a
// quoted heading precedes the words "in docs/PAGE.md", the page must also have that heading.
func TestDocsCitedInCodeExist(t *testing.T) {
	named := regexp.MustCompile(`(?:"([^"\n]+)\\?" in )?\bdocs/([\w/]+\.(?:md|pml))`)
	skipped := map[string]bool{".git": true, "data": true, "bin": true, "docs": true, "release": true, "node_modules": true}
	extensions := []string{".go", ".sh", ".proto", ".yaml", ".txt", ".ts", ".tsx", ".js", ".tf"}
	require.NoError(t, filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && skipped[d.Name()] {
			return filepath.SkipDir
		}
		source := slices.Contains(extensions, filepath.Ext(path)) || d.Name() == "Makefile" || filepath.Dir(path) == "../../.ci"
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

// headingsByPage caches the results of headings.
var headingsByPage sync.Map

// headings returns the set of anchors of a page's headings.
func headings(t *testing.T, page string) map[string]bool {
	if known, ok := headingsByPage.Load(page); ok {
		return known.(map[string]bool)
	}
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	all := map[string]bool{}
	for _, m := range headingLine.FindAllStringSubmatch(string(text), -1) {
		all[anchor(m[1])] = true
	}
	headingsByPage.Store(page, all)
	return all
}

// anchor returns the anchor that GitHub generates for a heading.
func anchor(heading string) string {
	kept := notInAnchor.ReplaceAllString(strings.ToLower(heading), "")
	return strings.ReplaceAll(kept, " ", "-")
}

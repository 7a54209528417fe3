package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
)

// TestCitedTestsExist checks that every test and every mutation of the formal model (MUTATE_...)
// that a page or a doc.go file names exists.
func TestCitedTestsExist(t *testing.T) {
	mutations := map[string]bool{}
	for _, name := range []string{"publish", "move"} {
		model, err := os.ReadFile("../../docs/model/" + name + ".pml")
		require.NoError(t, err)
		for _, m := range regexp.MustCompile(`(?m)^#ifdef (MUTATE_[A-Z_]+)\b`).FindAllStringSubmatch(string(model), -1) {
			mutations[m[1]] = true
		}
	}
	citing := docPages(t)
	tests := testNames(t)
	walkSource(t, "doc.go", func(path string, _ []byte) { citing = append(citing, path) })
	cited := 0
	for _, path := range citing {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		for _, name := range regexp.MustCompile(`\b(?:Test|Fuzz)[A-Z]\w*`).FindAllString(string(text), -1) {
			if strings.Contains(string(text), "-run "+name) { // a -run pattern may be only a prefix of test names
				continue
			}
			if strings.Contains(string(text), "s3:"+name) { // the name of an S3 event
				continue
			}
			if strings.Contains(string(text), "func "+name+"(") { // an example
				continue
			}
			cited++
			if !tests[name] {
				t.Errorf("%s names %s, which does not exist", path, name)
			}
		}
		for _, m := range regexp.MustCompile(`MUTATE_[A-Z]\w*`).FindAllString(string(text), -1) {
			if !mutations[m] {
				t.Errorf("%s names %s, which does not exist", path, m)
			}
		}
	}
	require.Greater(t, cited, 50, "the pattern no longer finds the cited tests")
}

// TestPromisesAreTested checks that the number of each promise in ARCHITECTURE.md is cited in at
// least one test file.
func TestPromisesAreTested(t *testing.T) {
	text, err := os.ReadFile("../../ARCHITECTURE.md")
	require.NoError(t, err)
	promises := regexp.MustCompile(`(?m)^- (I\d+): `).FindAllStringSubmatch(string(text), -1)
	require.NotEmpty(t, promises)
	named := map[string]bool{}
	number := regexp.MustCompile(`\bI\d+\b`)
	walkSource(t, "_test.go", func(_ string, text []byte) {
		for _, n := range number.FindAll(text, -1) {
			named[string(n)] = true
		}
	})
	for _, p := range promises {
		if !named[p[1]] {
			t.Errorf("no test names %s", p[1])
		}
	}
}

func testNames(t *testing.T) map[string]bool {
	names := map[string]bool{}
	function := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w+)\(`)
	walkSource(t, "_test.go", func(_ string, text []byte) {
		for _, m := range function.FindAllSubmatch(text, -1) {
			names[string(m[1])] = true
		}
	})
	return names
}

// TestFormatPageListsTheCurrentLevel checks that docs/format.md lists the current format level with
// its commit.
func TestFormatPageListsTheCurrentLevel(t *testing.T) {
	text, err := os.ReadFile("../../docs/format.md")
	require.NoError(t, err)
	require.Regexp(t, fmt.Sprintf(`(?m)^\| %d \|.+\| [0-9a-f]{7} \|$`, meta.Level), string(text))
}

// walkSource calls f with the path and content of each file in the repository whose name has the
// suffix end.
func walkSource(t *testing.T, end string, f func(path string, text []byte)) {
	require.NoError(t, filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, end) {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		f(path, text)
		return nil
	}))
}

// TestPagesShowTheCurrentFormatLevel checks the sample outputs of a new store, and the statement of
// the highest supported level.
func TestPagesShowTheCurrentFormatLevel(t *testing.T) {
	level := regexp.MustCompile(`(?:fsync always,|current source supports) format level (\d+)`)
	found := 0
	for _, page := range docPages(t) {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		for _, m := range level.FindAllStringSubmatch(string(text), -1) {
			found++
			require.Equal(t, fmt.Sprint(meta.Level), m[1], page)
		}
	}
	require.GreaterOrEqual(t, found, 2, "the pattern no longer finds the statements")
}

// TestCitedPromisesExist checks that pages and comments cite only promises of ARCHITECTURE.md.
func TestCitedPromisesExist(t *testing.T) {
	promises, err := os.ReadFile("../../ARCHITECTURE.md")
	require.NoError(t, err)
	number := regexp.MustCompile(`[ (](I[1-9]\d?)[ ,.:;)]`)
	check := func(path string, text []byte) {
		for _, m := range number.FindAllStringSubmatch(string(text), -1) {
			if !strings.Contains(string(promises), "\n- "+m[1]+": ") {
				t.Errorf("%s cites %s, which does not exist", path, m[1])
			}
		}
	}
	walkSource(t, ".go", check)
	for _, page := range docPages(t) {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		check(page, text)
	}
}

package arch

import (
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// folderImports maps a folder to those of its siblings that it, or a package below it, imports.
type folderImports map[string]map[string]bool

// add records that the package from imports the package to.
func (f folderImports) add(from, to string) {
	a, b := strings.Split(from, "/"), strings.Split(to, "/")
	for i := range min(len(a), len(b)) {
		if a[i] == b[i] {
			continue
		}
		folder := path.Join(a[:i+1]...)
		if f[folder] == nil {
			f[folder] = map[string]bool{}
		}
		f[folder][path.Join(b[:i+1]...)] = true
		return
	}
}

// loop returns a chain of imports that continues the given one and ends at its start, or nil.
func (f folderImports) loop(chain ...string) []string {
	for _, next := range slices.Sorted(maps.Keys(f[chain[len(chain)-1]])) {
		if next == chain[0] {
			return append(chain, next)
		}
		if slices.Contains(chain, next) {
			continue
		}
		if found := f.loop(append(chain, next)...); found != nil {
			return found
		}
	}
	return nil
}

func TestSiblingFoldersHaveNoLoop(t *testing.T) {
	imports := folderImports{}
	for _, p := range listPackages(t) {
		for _, i := range p.Imports {
			assembles := within(p.ImportPath, wiring) && within(i, roles...)
			if within(i, "minikv") && !assembles && !within(p.ImportPath, "minikv/e2e") {
				imports.add(p.ImportPath, i)
			}
		}
	}
	require.True(t, imports["minikv/gateway/api"]["minikv/gateway/server"])
	for folder := range imports {
		require.Empty(t, imports.loop(folder), "these folders import each other in a loop")
	}

	imports.add("minikv/gateway/auth/oidc", "minikv/gateway/events/event")
	require.NotEmpty(t, imports.loop("minikv/gateway/auth"), "a loop through different packages")
}

func TestPackageNamesAreUnique(t *testing.T) {
	seen := map[string]string{}
	for _, p := range listPackages(t) {
		if p.Name == "main" || within(p.ImportPath, "minikv/e2e") {
			continue
		}
		require.NotContains(t, seen, p.Name, p.ImportPath)
		seen[p.Name] = p.ImportPath
	}
}

// TestOverviewNamesTheFolders checks the tree down to the packages inside each folder of a role.
func TestOverviewNamesTheFolders(t *testing.T) {
	page, err := os.ReadFile("../../ARCHITECTURE.md")
	require.NoError(t, err)
	_, tree, _ := strings.Cut(string(page), "## Source layout")
	words := regexp.MustCompile(`\w+`).FindAllString(tree, -1)
	for _, p := range listPackages(t) {
		depth := strings.Count(p.ImportPath, "/")
		grouped := within(p.ImportPath, "minikv/gateway", "minikv/cmd/minikv", wiring)
		shown := depth == 2 && !within(p.ImportPath, "minikv/cmd", "minikv/deploy", "minikv/e2e", "minikv/proto")
		if shown || depth == 3 && grouped {
			require.Contains(t, words, path.Base(p.ImportPath), "add %s to the tree", p.ImportPath)
		}
	}
}

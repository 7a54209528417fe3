package volume

import (
	"go/parser"
	"go/token"
	"strings"
	"testing"
)

// TestExampleImportsNoInternalPackages checks that other modules, which may not import internal
// packages, can use the example.
func TestExampleImportsNoInternalPackages(t *testing.T) {
	f, err := parser.ParseFile(token.NewFileSet(), "example_test.go", nil, parser.ImportsOnly)
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range f.Imports {
		if strings.Contains(i.Path.Value, "/internal/") {
			t.Errorf("the example imports %s", i.Path.Value)
		}
	}
}

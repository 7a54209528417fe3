package arch

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLogLinesAreAwaited checks that no test of the binary expects a line in a log that it reads
// only once. The line may still be in the pipe, or its worker may not have written it yet.
func TestLogLinesAreAwaited(t *testing.T) {
	fset := token.NewFileSet()
	require.NoError(t, filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == "node_modules" {
			return filepath.SkipDir
		}
		if err != nil || filepath.Ext(path) != ".go" {
			return err
		}
		source, err := os.ReadFile(path)
		if err != nil || !bytes.HasPrefix(source, []byte("//go:build e2e")) {
			return err
		}
		file, err := parser.ParseFile(fset, path, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if expectsLogLine(node) {
				t.Errorf("%s: wait for the line with harness.AwaitLog", fset.Position(node.Pos()))
			}
		}
		return nil
	}))
}

func TestExpectationsOfLogLinesAreRecognized(t *testing.T) {
	for source, want := range map[string]bool{
		`require.Contains(t, n.Log(), "text")`:                   true,
		`assert.Containsf(t, nodes[0].Log()[from:], "text", "")`: true,
		`require.Regexp(t, "text", a.Log()+b.Log())`:             true,
		`require.Contains(t, out, "text", n.Log())`:              false,
		`require.NotContains(t, n.Log(), "secret")`:              false,
	} {
		call, err := parser.ParseExpr(source)
		require.NoError(t, err)
		require.Equal(t, want, expectsLogLine(call), source)
	}
}

var textAssertion = regexp.MustCompile(`^(require|assert)\.(Contains|Regexp)f?$`)

// expectsLogLine reports whether node asserts that the result of a method Log has some text.
func expectsLogLine(node ast.Node) bool {
	call, ok := node.(*ast.CallExpr)
	if !ok || len(call.Args) < 3 || !textAssertion.MatchString(types.ExprString(call.Fun)) {
		return false
	}
	return slices.ContainsFunc(call.Args[1:3], func(arg ast.Expr) bool {
		return strings.Contains(types.ExprString(arg), ".Log()")
	})
}

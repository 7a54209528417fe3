package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestIfHeaders checks that the statement in the header of an if statement sets a value that the
// condition tests. Any other statement is easy to overlook there, and belongs on its own line.
func TestIfHeaders(t *testing.T) {
	fset := token.NewFileSet()
	for _, folder := range sourceDirs {
		require.NoError(t, filepath.WalkDir(filepath.Join("../..", folder), func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.Name() == "node_modules" {
				return filepath.SkipDir
			}
			if err != nil || d.IsDir() || filepath.Ext(path) != ".go" {
				return err
			}
			file, err := parser.ParseFile(fset, path, nil, parser.ParseComments|parser.SkipObjectResolution)
			if err != nil || ast.IsGenerated(file) {
				return err
			}
			for node := range ast.Preorder(file) {
				if s, ok := node.(*ast.IfStmt); ok && s.Init != nil && !testsItsHeader(s) {
					t.Errorf("%s: the condition does not test the statement before it", fset.Position(s.Pos()))
				}
			}
			return nil
		}))
	}
}

// testsItsHeader reports whether the condition of s uses something that its header assigns.
func testsItsHeader(s *ast.IfStmt) bool {
	var assigned []ast.Expr
	switch init := s.Init.(type) {
	case *ast.AssignStmt:
		assigned = init.Lhs
	case *ast.IncDecStmt:
		assigned = []ast.Expr{init.X}
	}
	for node := range ast.Preorder(s.Cond) {
		used, ok := node.(ast.Expr)
		if ok && slices.ContainsFunc(assigned, func(e ast.Expr) bool { return types.ExprString(e) == types.ExprString(used) }) {
			return true
		}
	}
	return false
}

package arch

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLazyPatternsCompile finds an invalid pattern, which would panic only at its first use.
func TestLazyPatternsCompile(t *testing.T) {
	found := 0
	for name, file := range productFiles(t) {
		for node := range ast.Preorder(file) {
			call, ok := node.(*ast.CallExpr)
			if !ok || types.ExprString(call.Fun) != "lazyregexp.New" {
				continue
			}
			_, err := regexp.Compile(literalText(call.Args[0]))
			require.NoError(t, err, name)
			found++
		}
	}
	require.NotZero(t, found)
}

// literalText joins a sum of string literals. A letter stands for each other operand.
func literalText(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BinaryExpr:
		return literalText(e.X) + literalText(e.Y)
	case *ast.BasicLit:
		return constant.StringVal(constant.MakeFromLiteral(e.Value, token.STRING, 0))
	}
	return "x"
}

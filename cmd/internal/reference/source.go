package main

import (
	"errors"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"regexp"
	"strings"

	"minikv/internal/ops"

	"golang.org/x/tools/go/packages"
)

// source is the type-checked code of the admin API. Reflection is not enough, because it sees
// neither the comments of fields nor the response types of identity's operations, which are
// returned as any.
type source struct {
	ops, identity, bulk *packages.Package
	comments            map[token.Pos]string // comments of struct fields, by the position of the field's name
}

// signature has the Go types of an operation's request and response. A type is nil if the operation
// has no request or no response.
type signature struct{ request, response types.Type }

func loadSource() (*source, error) {
	mode := packages.NeedName | packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesInfo
	loaded, err := packages.Load(&packages.Config{Mode: mode},
		"minikv/internal/ops", "minikv/gateway/identity", "minikv/gateway/keyring", "minikv/internal/ops/bulk")
	if err != nil {
		return nil, err
	}
	s := &source{comments: map[token.Pos]string{}}
	for _, pkg := range loaded {
		for _, e := range pkg.Errors {
			err = errors.Join(err, e)
		}
		switch pkg.Name {
		case "ops":
			s.ops = pkg
		case "bulk":
			s.bulk = pkg
		case "identity":
			s.identity = pkg
		}
		forEachNode(pkg, func(f *ast.Field) {
			for _, name := range f.Names {
				s.comments[name.Pos()] = strings.Join(strings.Fields(f.Doc.Text()+f.Comment.Text()), " ")
			}
		})
	}
	return s, err
}

// forEachNode calls visit for each syntax node of type N in a package.
func forEachNode[N ast.Node](pkg *packages.Package, visit func(N)) {
	for _, file := range pkg.Syntax {
		for node := range ast.Preorder(file) {
			if n, ok := node.(N); ok {
				visit(n)
			}
		}
	}
}

// operation finds the call newOp[Request, Response](Spec{Name: name}) in package ops.
func (s *source) operation(name string) (found signature, ok bool) {
	forEachNode(s.ops, func(call *ast.CallExpr) {
		generic, isGeneric := call.Fun.(*ast.IndexListExpr)
		if !isGeneric || types.ExprString(generic.X) != "newOp" {
			return
		}
		first := call.Args[0].(*ast.CompositeLit).Elts[0].(*ast.KeyValueExpr)
		if info := s.ops.TypesInfo; constant.StringVal(info.Types[first.Value].Value) == name {
			found, ok = signature{info.TypeOf(generic.Indices[0]), info.TypeOf(generic.Indices[1])}, true
		}
	})
	return found, ok
}

// event returns the type of the events of a long-running operation.
func (s *source) event(op ops.Spec) types.Type {
	return s.ops.Types.Scope().Lookup(op.Event.Name()).Type()
}

// verb finds the call newAction(name, handler) in package identity. Some names are computed, as in
// "List"+noun+"Policies", so the call with the longest matching name pattern wins.
func (s *source) verb(name string) (found signature, ok bool) {
	longest := 0
	forEachNode(s.identity, func(call *ast.CallExpr) {
		if maker := types.ExprString(call.Fun); maker != "newAction" && maker != "newListing" {
			return
		}
		pattern := s.namePattern(call.Args[0])
		fixed := len(strings.ReplaceAll(pattern, ".+", ""))
		if fixed <= longest || !regexp.MustCompile("^"+pattern+"$").MatchString(name) {
			return
		}
		handler := s.identity.TypesInfo.TypeOf(call.Args[1]).(*types.Signature)
		found = signature{handler.Params().At(1).Type(), s.response(call.Args[1])}
		ok = true
		longest = fixed
	})
	return found, ok
}

func (s *source) namePattern(name ast.Expr) string {
	if v := s.identity.TypesInfo.Types[name].Value; v != nil {
		return regexp.QuoteMeta(constant.StringVal(v))
	}
	if sum, ok := name.(*ast.BinaryExpr); ok {
		return s.namePattern(sum.X) + s.namePattern(sum.Y)
	}
	return ".+"
}

// response returns the concrete type that a handler returns last, which is its main response. It
// follows calls of functions that return any.
func (s *source) response(e ast.Expr) (found types.Type) {
	info := s.identity.TypesInfo
	var body *ast.BlockStmt
	switch e := e.(type) {
	case *ast.FuncLit:
		body = e.Body
	case *ast.CallExpr:
		return s.response(e.Fun)
	case *ast.SelectorExpr:
		return s.response(e.Sel)
	case *ast.Ident:
		forEachNode(s.identity, func(f *ast.FuncDecl) {
			if info.Defs[f.Name] == info.Uses[e] {
				body = f.Body
			}
		})
	}
	if body == nil {
		return nil
	}
	ast.Inspect(body, func(node ast.Node) bool {
		if ret, ok := node.(*ast.ReturnStmt); ok && len(ret.Results) > 0 && !info.Types[ret.Results[0]].IsNil() {
			t := info.TypeOf(ret.Results[0])
			if tuple, ok := t.(*types.Tuple); ok {
				t = tuple.At(0).Type()
			}
			if _, isFunc := t.(*types.Signature); isFunc || types.IsInterface(t) {
				t = s.response(ret.Results[0])
			}
			if t != nil {
				found = t
			}
		}
		_, nested := node.(*ast.FuncLit)
		return !nested
	})
	return found
}

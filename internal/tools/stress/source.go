package main

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// tiers are the build tags of the tiers of tests. A test belongs to the first that includes its
// file.
var tiers = [][]string{{"grpcnotrace"}, {"grpcnotrace", "e2e"}, {"grpcnotrace", "e2e", "long"}, {"grpcnotrace", "kubernetes"}}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)(\P{Ll}|$)`)

// declaration is a function, type, variable or constant at the top level of a test file.
type declaration struct {
	names  []string
	tokens []string // its source, without comments and layout
	isTest bool
	tier   int // an index of tiers, or -1 if none has its file
}

func (d declaration) text() string { return strings.Join(d.tokens, " ") }

// readDeclarations returns the declarations of the test files in dir.
func readDeclarations(dir string) (all []declaration, err error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		source, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		found, err := parseDeclarations(path, source)
		if err != nil {
			return nil, err
		}
		tier := tierOf(path)
		for _, d := range found {
			d.tier = tier
			all = append(all, d)
		}
	}
	return all, nil
}

// tierOf returns the tier of a file, or -1 if it has none. A file with a malformed constraint gets
// the first, so that the compiler reports it.
func tierOf(path string) int {
	return slices.IndexFunc(tiers, func(tags []string) bool {
		context := build.Default
		context.BuildTags = tags
		matches, err := context.MatchFile(filepath.Split(path))
		return matches || err != nil
	})
}

func parseDeclarations(path string, source []byte) (all []declaration, err error) {
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	ast.Inspect(file, func(n ast.Node) bool {
		var d declaration
		switch n := n.(type) {
		case *ast.FuncDecl:
			d.names = []string{n.Name.Name}
			d.isTest = n.Recv == nil && testName.MatchString(n.Name.Name) && n.Name.Name != "TestMain"
			if n.Recv != nil && n.Name.IsExported() { // the product may call it through an interface
				d.names = []string{firstIdentifier(n.Recv.List[0].Type)}
			}
		case *ast.TypeSpec:
			d.names = []string{n.Name.Name}
		case *ast.ValueSpec:
			for _, name := range n.Names {
				d.names = append(d.names, name.Name)
			}
		default:
			return true
		}
		d.tokens = tokensOf(source[n.Pos()-file.FileStart : n.End()-file.FileStart])
		all = append(all, d)
		return false
	})
	return all, nil
}

func firstIdentifier(e ast.Expr) string {
	for n := range ast.Preorder(e) {
		if identifier, ok := n.(*ast.Ident); ok {
			return identifier.Name
		}
	}
	return ""
}

func tokensOf(source []byte) (all []string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, 0)
	for {
		_, kind, literal := s.Scan()
		if kind == token.EOF {
			return all
		}
		if !kind.IsLiteral() {
			literal = kind.String()
		}
		all = append(all, literal)
	}
}

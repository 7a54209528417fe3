package main

import (
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strings"

	"minikv/internal/ops"
)

// typeScript writes the types of the admin operations for the web console.
func typeScript(p *page) {
	src, err := loadSource()
	if err != nil {
		p.failf("%w", err)
		return
	}
	s := &schema{src, map[string]*types.Named{}}
	p.WriteString("\nexport interface Operations {\n")
	for _, op := range ops.All() {
		sig, _ := s.operation(op.Name)
		fmt.Fprintf(p, "  %q: { request: %s; response: %s };\n", op.Name, s.tsType(sig.request), s.tsType(sig.response))
		if op.Event != nil {
			s.tsType(s.event(op))
		}
	}
	p.WriteString("}\n")
	declared := map[string]string{}
	for len(declared) < len(s.linked) {
		for name, t := range maps.Clone(s.linked) {
			declared[name] = s.tsType(t.Underlying())
		}
	}
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		fmt.Fprintf(p, "\nexport type %s = %s;\n", name, declared[name])
	}
}

func (s *schema) tsType(t types.Type) string {
	if t == nil {
		return "unknown"
	}
	if named, ok := t.(interface{ Obj() *types.TypeName }); ok {
		_, isStruct := t.Underlying().(*types.Struct)
		switch name := named.Obj().Name(); {
		case name == "Time":
			return "string"
		case name == "RawMessage":
			return "unknown"
		case isStruct:
			s.linked[name] = types.Unalias(t).(*types.Named)
			return name
		}
	}
	switch t := t.Underlying().(type) {
	case *types.Pointer:
		return s.tsType(t.Elem()) + " | null"
	case *types.Slice:
		return "Array<" + s.tsType(t.Elem()) + ">"
	case *types.Map:
		return "Record<string, " + s.tsType(t.Elem()) + ">"
	case *types.Struct:
		var members strings.Builder
		for _, f := range s.fields(t) {
			if f.optional {
				f.name, f.typ = f.name+"?", pointee(f.typ)
			}
			fmt.Fprintf(&members, "  %s: %s;\n", f.name, s.tsType(f.typ))
		}
		return "{\n" + members.String() + "}"
	case *types.Interface:
		return "unknown"
	case *types.Basic:
		return strings.Replace(basicName(t), "integer", "number", 1)
	}
	return "string"
}

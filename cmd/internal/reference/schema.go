package main

import (
	"cmp"
	"go/types"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// schema describes Go types as the JSON that they encode to, and collects the named types that it
// links to.
type schema struct {
	*source
	linked map[string]*types.Named
}

// field is a member of a JSON object.
type field struct {
	name, comment string
	owner         string // name of the Go struct that declares the field; empty if anonymous
	typ           types.Type
	optional      bool // whether the field is omitted from the JSON when it is empty
}

// fields returns the members of a struct, with those of embedded structs. It leaves out request
// fields that the server refuses.
func (s *schema) fields(t types.Type) (all []field) {
	if t == nil {
		return nil
	}
	t = pointee(t)
	owner := ""
	if named, ok := t.(*types.Named); ok {
		owner = named.Obj().Name()
	}
	members := t.Underlying().(*types.Struct)
	for i := range members.NumFields() {
		f, tag := members.Field(i), reflect.StructTag(members.Tag(i))
		name, options, _ := strings.Cut(tag.Get("json"), ",")
		switch {
		case f.Embedded():
			all = append(all, s.fields(f.Type())...)
		case f.Exported() && name != "-" && tag.Get("here") != "no":
			all = append(all, field{cmp.Or(name, f.Name()), s.comments[f.Pos()], owner, f.Type(), strings.Contains(options, "omit")})
		}
	}
	return all
}

func pointee(t types.Type) types.Type {
	if pointer, ok := t.(*types.Pointer); ok {
		return pointer.Elem()
	}
	return t
}

func (s *schema) typeName(t types.Type) string {
	if t.String() == "encoding/json.RawMessage" {
		return "object"
	}
	if named, ok := t.(*types.Named); ok {
		_, isStruct := named.Underlying().(*types.Struct)
		switch name := named.Obj().Name(); {
		case name == "Time": // time.Time or identity.Time
			return "timestamp"
		case isStruct && named.Obj().Exported():
			s.linked[name] = named
			return link(name, name)
		}
	}
	switch t := t.Underlying().(type) {
	case *types.Pointer:
		return s.typeName(t.Elem())
	case *types.Slice:
		return "array of " + s.typeName(t.Elem())
	case *types.Map:
		return "map of " + s.typeName(t.Elem())
	case *types.Struct:
		return "{" + s.inline(s.fields(t)) + "}"
	case *types.Basic:
		switch {
		case t.Info()&types.IsBoolean != 0:
			return "boolean"
		case t.Info()&types.IsInteger != 0:
			return "integer"
		case t.Info()&types.IsFloat != 0:
			return "number"
		}
	}
	return "string"
}

// inline lists fields in running text, with their types unless they are strings.
func (s *schema) inline(fields []field) string {
	var items []string
	for _, f := range fields {
		item := code(f.name)
		if t := s.typeName(f.typ); t != "string" {
			item += " (" + t + ")"
		}
		items = append(items, item)
	}
	return strings.Join(items, ", ")
}

// table lists fields with their comments.
func (s *schema) table(p *page, title string, fields []field) {
	commented := slices.ContainsFunc(fields, func(f field) bool { return f.comment != "" })
	columns := 2
	if commented {
		columns = 3
	}
	p.table([]string{title, "Type", "Description"}[:columns]...)
	for _, f := range fields {
		p.row([]string{code(f.name), s.typeName(f.typ), sentence(f.comment)}[:columns]...)
	}
}

// typeSections writes a section for each type that the page links to, directly or through the
// fields of another linked type.
func (s *schema) typeSections(p *page) {
	for known := 0; known < len(s.linked); {
		known = len(s.linked)
		for _, t := range maps.Clone(s.linked) {
			s.inline(s.fields(t))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.linked)) {
		p.heading(3, name)
		s.table(p, "Field", s.fields(s.linked[name]))
	}
}

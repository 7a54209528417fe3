package main

import (
	"cmp"
	"go/types"
	"reflect"
	"strings"
)

// schema describes Go types as the JSON that they encode to, and collects the named types that it
// refers to.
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

// basicName returns the JSON type of a Go boolean, number or string.
func basicName(t *types.Basic) string {
	switch {
	case t.Info()&types.IsBoolean != 0:
		return "boolean"
	case t.Info()&types.IsInteger != 0:
		return "integer"
	case t.Info()&types.IsFloat != 0:
		return "number"
	}
	return "string"
}

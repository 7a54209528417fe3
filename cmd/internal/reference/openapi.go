package main

import (
	"go/types"
	"maps"
	"strings"

	"go.yaml.in/yaml/v3"
)

// node is an object of the OpenAPI document.
type node = map[string]any

// openAPI writes the admin API as an OpenAPI 3.0 document, which most generators of clients read.
func openAPI(p *page) {
	src, err := loadSource()
	if err != nil {
		p.failf("%w", err)
		return
	}
	w := &openAPIWriter{schema: &schema{src, map[string]*types.Named{}}, page: p, schemas: node{"Error": errorSchema}}
	var tags []node
	paths := node{}
	for _, group := range w.endpointGroups(p) {
		tags = append(tags, described(node{"name": group.title}, group.intro))
		for _, e := range group.endpoints {
			paths["/admin/v1/"+e.path] = w.pathItem(group.title, &e)
		}
	}
	components := node{
		"schemas":         w.schemas,
		"responses":       node{"Error": content("The operation has failed.", jsonMedia, reference("Error"))},
		"securitySchemes": node{"basic": node{"type": "http", "scheme": "basic"}},
	}
	encoder := yaml.NewEncoder(p)
	encoder.SetIndent(2)
	err = encoder.Encode(struct {
		OpenAPI    string
		Info       node
		Servers    []node
		Security   []node
		Tags       []node
		Paths      node
		Components node
	}{
		OpenAPI:    "3.0.3",
		Info:       node{"title": "minikv admin API", "version": "1", "description": adminConventions},
		Servers:    []node{{"url": "http://127.0.0.1:5000"}},
		Security:   []node{{"basic": []string{}}},
		Tags:       tags,
		Paths:      paths,
		Components: components,
	})
	if err != nil {
		p.failf("%w", err)
	}
}

const jsonMedia = "application/json"

var errorSchema = node{
	"type":       "object",
	"properties": node{"code": node{"type": "string"}, "message": node{"type": "string"}, "request_id": node{"type": "string"}},
}

// openAPIWriter collects the schemas of the named types that the operations refer to.
type openAPIWriter struct {
	*schema
	page    *page
	schemas node
}

func (w *openAPIWriter) pathItem(tag string, e *endpoint) node {
	description := e.description
	if e.right != "" {
		description += " Policy action: " + code(e.right) + "."
	}
	id := strings.NewReplacer("/", "_", "-", "_").Replace(e.path)
	responses := node{"200": w.success(e), "default": node{"$ref": "#/components/responses/Error"}}
	post := node{"operationId": id, "tags": []string{tag}, "summary": e.summary(), "responses": responses}
	if description != e.summary() {
		post["description"] = description
	}
	item := node{"post": post}
	if e.alsoGet {
		get := maps.Clone(post)
		get["operationId"], get["description"] = id+"_get", "The same as `POST` with an empty request."
		item["get"] = get
	}
	if len(e.request) > 0 {
		request := w.object(e.request)
		request["additionalProperties"] = false
		post["requestBody"] = node{"content": node{jsonMedia: node{"schema": request}}}
	}
	return item
}

func (w *openAPIWriter) success(e *endpoint) node {
	if e.media != "" {
		return content("The data.", e.media, node{"type": "string", "format": "binary"})
	}
	result := w.object(e.response)
	if e.named != nil {
		result = w.valueOf(pointee(e.named))
	}
	if e.event == nil {
		return content("The result.", jsonMedia, result)
	}
	line := node{"type": "object", "properties": node{"event": w.valueOf(e.event), "result": result, "error": reference("Error")}}
	return content("Lines of JSON, each with one of these fields.", "application/x-ndjson", line)
}

func (w *openAPIWriter) object(fields []field) node {
	properties := node{}
	for _, f := range fields {
		if f.optional { // nil is left out
			f.typ = pointee(f.typ)
		}
		properties[f.name] = described(w.valueOf(f.typ), sentence(f.comment))
	}
	return node{"type": "object", "properties": properties}
}

// valueOf returns the schema of the JSON that a Go type encodes to.
func (w *openAPIWriter) valueOf(t types.Type) node {
	if named, ok := types.Unalias(t).(*types.Named); ok {
		_, isStruct := named.Underlying().(*types.Struct)
		switch {
		case named.Obj().Name() == "Time": // time.Time or identity.Time
			return node{"type": "string", "format": "date-time"}
		case hasMethod(named, "MarshalJSON"):
			return node{"nullable": true}
		case hasMethod(named, "MarshalText"):
			return node{"type": "string"}
		case isStruct && named.Obj().Exported():
			return w.declare(named)
		}
	}
	switch t := t.Underlying().(type) {
	case *types.Pointer:
		return with(w.valueOf(t.Elem()), "nullable", true)
	case *types.Slice:
		if types.Identical(t.Elem(), types.Typ[types.Byte]) {
			return node{"type": "string", "format": "byte", "nullable": true}
		}
		return node{"type": "array", "items": w.valueOf(t.Elem()), "nullable": true}
	case *types.Map:
		return node{"type": "object", "additionalProperties": w.valueOf(t.Elem()), "nullable": true}
	case *types.Struct:
		return w.object(w.fields(t))
	case *types.Interface:
		return node{"nullable": true}
	case *types.Basic:
		return basicSchema(t)
	}
	w.page.failf("%v has no schema", t)
	return node{}
}

func basicSchema(t *types.Basic) node {
	name := basicName(t)
	if name == "integer" {
		return node{"type": name, "format": "int64"}
	}
	return node{"type": name}
}

func hasMethod(t *types.Named, name string) bool {
	return types.NewMethodSet(types.NewPointer(t)).Lookup(nil, name) != nil
}

// declare adds a struct to the components once, and returns a reference to it.
func (w *openAPIWriter) declare(t *types.Named) node {
	name := t.Obj().Name()
	if known, ok := w.linked[name]; !ok {
		w.linked[name] = t // first, because a type can contain itself
		w.schemas[name] = w.object(w.fields(t))
	} else if !types.Identical(known, t) {
		w.page.failf("%v and %v would share a schema: rename one", known, t)
	}
	return reference(name)
}

func reference(name string) node { return node{"$ref": "#/components/schemas/" + name} }

func content(description, media string, schema node) node {
	return node{"description": description, "content": node{media: node{"schema": schema}}}
}

func described(n node, description string) node {
	if description == "" {
		return n
	}
	return with(n, "description", description)
}

// with adds a key to n. It wraps a reference, whose other keys OpenAPI 3.0 ignores.
func with(n node, key string, value any) node {
	if n["$ref"] != nil {
		n = node{"allOf": []node{n}}
	}
	n[key] = value
	return n
}

package tablemeta

import (
	"errors"
	"io"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/go-faster/jx"
)

// object is a JSON object with few fields, in their order.
type object struct {
	*checker
	fields []field
}

type field struct {
	name string
	raw  jx.Raw
}

func (v value) object() *object {
	o := &object{checker: v.checker}
	for member := range v.members(fieldsMax) {
		o.add(member.name, member.raw)
	}
	return o
}

// request decodes the body of a request.
func (c *checker) request(body []byte) *object {
	const name = "request"
	d := jx.DecodeBytes(body)
	_, err := hashValue(d, 0)
	if err != nil {
		c.invalidf("the request is not valid JSON, or has more than %d levels", depthMax)
	}
	c.checkEnd(name, d, body)
	return c.value(name, body).object()
}

// checkEnd checks that d has read all of a text, and the encoding of the text, which d ignores.
func (c *checker) checkEnd(name string, d *jx.Decoder, text []byte) {
	if !utf8.Valid(text) {
		c.invalidf("the %s is not valid UTF-8", name)
	}
	if c.failed() {
		return
	}
	if d.Next() != jx.Invalid || !errors.Is(d.Skip(), io.EOF) {
		c.invalidf("the %s continues after its JSON object", name)
	}
}

func (o *object) index(name string) int {
	return slices.IndexFunc(o.fields, func(f field) bool { return f.name == name })
}

func (o *object) get(name string) value {
	i := o.index(name)
	if i < 0 {
		return o.value(name, nil)
	}
	return o.value(name, o.fields[i].raw)
}

// take removes a field, and returns its value.
func (o *object) take(name string) value {
	v := o.get(name)
	o.fields = slices.DeleteFunc(o.fields, func(f field) bool { return f.name == name })
	return v
}

// add appends a field. It refuses a repeated name, because readers disagree on its value.
func (o *object) add(name string, raw []byte) {
	if o.index(name) >= 0 {
		o.invalidf("the field %.80q occurs twice", name)
	}
	if len(o.fields) == fieldsMax {
		o.invalidf("an object has more than %d fields", fieldsMax)
	}
	o.fields = append(o.fields, field{name, raw})
}

func (o *object) set(name string, raw []byte) {
	i := o.index(name)
	if i < 0 {
		o.add(name, raw)
		return
	}
	o.fields[i].raw = raw
}

func (o *object) setNumber(name string, n int64) { o.set(name, strconv.AppendInt(nil, n, 10)) }

// setDefault sets a field to a JSON text, unless it is present.
func (o *object) setDefault(name, text string) { o.set(name, o.get(name).or(text).raw) }

// editEach changes each object in an array field.
func (o *object) editEach(name string, edit func(*object)) {
	var e jx.Encoder
	e.ArrStart()
	for element := range o.get(name).elements() {
		edited := element.object()
		edit(edited)
		e.Raw(edited.encode())
	}
	e.ArrEnd()
	o.set(name, e.Bytes())
}

func (o *object) encode() []byte {
	var e jx.Encoder
	e.ObjStart()
	writeFields(&e, o.fields)
	e.ObjEnd()
	return e.Bytes()
}

func writeFields(e *jx.Encoder, fields []field) {
	for _, f := range fields {
		e.FieldStart(f.name)
		e.Raw(f.raw)
	}
}

func quote(s string) []byte {
	var e jx.Encoder
	e.Str(s)
	return e.Bytes()
}

package tablemeta

import (
	"bytes"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/go-faster/jx"
)

// value is well-formed JSON text, or nothing if a field is absent. Its methods decode it, and
// record an error if it has another type.
type value struct {
	*checker
	name string // for messages
	raw  jx.Raw
}

func (c *checker) value(name string, raw []byte) value {
	return value{c, name, bytes.TrimSpace(raw)}
}

// present reports whether the value is neither absent nor null.
func (v value) present() bool { return len(v.raw) > 0 && v.raw[0] != 'n' }

// or returns the value, or the given JSON text if it is not present.
func (v value) or(text string) value {
	if !v.present() {
		v.raw = jx.Raw(text)
	}
	return v
}

// mustBe records that the value is not what the specification asks for.
func (v value) mustBe(what string) {
	if !v.present() {
		v.invalidf("%.80q is missing: it must be %s", v.name, what)
		return
	}
	v.invalidf("%.80q must be %s, not %.80s", v.name, what, []byte(v.raw))
}

func (v value) long() int64 {
	n, err := strconv.ParseInt(string(v.raw), 10, 64)
	if err != nil {
		v.mustBe("an integer of 64 bits")
	}
	return n
}

// int decodes Iceberg's type int, which has 32 bits.
func (v value) int() int64 {
	n, err := strconv.ParseInt(string(v.raw), 10, 32)
	if err != nil {
		v.mustBe("an integer of 32 bits")
	}
	return n
}

// count decodes a long that is not negative.
func (v value) count() int64 {
	n := v.long()
	if n < 0 {
		v.mustBe("0 or more")
	}
	return n
}

func (v value) bool() bool {
	b, err := jx.DecodeBytes(v.raw).Bool()
	if err != nil {
		v.mustBe("true or false")
	}
	return b
}

func (v value) string() string {
	s, err := jx.DecodeBytes(v.raw).Str()
	if err != nil {
		v.mustBe("a string")
	}
	return s
}

func (v value) nonEmpty() string {
	s := v.string()
	if s == "" {
		v.mustBe("a string that is not empty")
	}
	return s
}

func (v value) oneOf(choices ...string) string {
	s := v.string()
	if !slices.Contains(choices, s) {
		v.mustBe("one of " + strings.Join(choices, ", "))
	}
	return s
}

// elements iterates over an array, until any error is recorded.
func (v value) elements() iter.Seq[value] {
	return v.readElements(v.name, jx.DecodeBytes(v.raw))
}

// readElements iterates over the array at which d stands, until any error is recorded.
func (c *checker) readElements(name string, d *jx.Decoder) iter.Seq[value] {
	return func(yield func(value) bool) {
		array, err := d.ArrIter()
		if err != nil {
			c.invalidf("%.80q must be an array", name)
			return
		}
		for n := 0; array.Next(); n++ {
			if n == elementsMax {
				c.invalidf("%.80q has more than %d elements", name, elementsMax)
			}
			element := c.readValue(name, d)
			if c.failed() || !yield(element) {
				return
			}
		}
		c.checkSyntax(name, array.Err())
	}
}

// members iterates over an object of at most limit fields, until any error is recorded.
func (v value) members(limit int) iter.Seq[value] {
	return func(yield func(value) bool) {
		d := jx.DecodeBytes(v.raw)
		for name := range v.readNames(v.name, d, limit) {
			if !yield(v.readValue(name, d)) {
				return
			}
		}
	}
}

// readNames iterates over the field names of the object at which d stands, until any error is
// recorded. The caller reads each value from d.
func (c *checker) readNames(name string, d *jx.Decoder, limit int) iter.Seq[string] {
	return func(yield func(string) bool) {
		fields, err := d.ObjIter()
		if err != nil {
			c.invalidf("%.80q must be a JSON object", name)
			return
		}
		for n := 0; fields.Next(); n++ {
			if n == limit {
				c.invalidf("%.80q has more than %d fields", name, limit)
			}
			if c.failed() || !yield(string(fields.Key())) {
				return
			}
		}
		c.checkSyntax(name, fields.Err())
	}
}

func (c *checker) readValue(name string, d *jx.Decoder) value {
	raw, err := d.Raw()
	c.checkSyntax(name, err)
	return c.value(name, raw)
}

// checkSyntax records an error of the decoder without its text, which grows with the nesting.
func (c *checker) checkSyntax(name string, err error) {
	if err != nil {
		c.invalidf("%.80q is not valid JSON", name)
	}
}

// peek returns one field of an object, and reads no further than that field.
func (v value) peek(name string) value {
	d := jx.GetDecoder()
	defer jx.PutDecoder(d)
	d.ResetBytes(v.raw)
	fields, err := d.ObjIter()
	for err == nil && fields.Next() {
		if string(fields.Key()) == name {
			return v.readValue(name, d)
		}
		err = d.Skip()
	}
	return v.value(name, nil)
}

func (v value) stringMap() map[string]string {
	m := map[string]string{}
	for member := range v.members(propertiesMax) {
		if _, repeated := m[member.name]; repeated {
			v.invalidf("%.80q occurs twice in %q", member.name, v.name)
		}
		m[member.name] = member.string()
	}
	return m
}

// withoutNulls returns the value without the fields that are null, at any depth. Java clients
// cannot load a table that has some of these.
func (v value) withoutNulls() jx.Raw {
	if v.failed() || !bytes.Contains(v.raw, []byte("null")) {
		return v.raw
	}
	var e jx.Encoder
	e.SetBytes(make([]byte, 0, len(v.raw)))
	v.checkSyntax(v.name, copyWithoutNulls(&e, jx.DecodeBytes(v.raw)))
	return e.Bytes()
}

func copyWithoutNulls(e *jx.Encoder, d *jx.Decoder) error {
	switch d.Next() {
	case jx.Object:
		e.ObjStart()
		defer e.ObjEnd()
		return d.Obj(func(d *jx.Decoder, name string) error {
			if d.Next() == jx.Null {
				return d.Null()
			}
			e.FieldStart(name)
			return copyWithoutNulls(e, d)
		})
	case jx.Array:
		e.ArrStart()
		defer e.ArrEnd()
		return d.Arr(func(d *jx.Decoder) error { return copyWithoutNulls(e, d) })
	}
	raw, err := d.Raw()
	e.Raw(raw)
	return err
}

// ids decodes an array of integers.
func (v value) ids() map[int64]bool {
	ids := map[int64]bool{}
	for element := range v.elements() {
		ids[element.long()] = true
	}
	return ids
}

package policy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// node is a parsed JSON value. Policies are not decoded into structs, because encoding/json accepts
// duplicate names and matches names case-insensitively.
type node struct {
	kind    byte   // one of {, [, " (string), 0 (number), t (boolean) and n (null)
	text    string // the value of a string, number or boolean
	list    []node
	members []member
	span    Span
}

type member struct {
	name  string
	value node
	span  Span // the position of the name
}

// depthMax limits the nesting of JSON values. No valid policy comes close to it.
const depthMax = 16

func parseJSON(text []byte) (node, error) {
	if len(text) == 0 || text[0] != '{' || !utf8.Valid(text) {
		return node{}, malformed("Policies must be valid JSON and the first byte must be '{'")
	}
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil {
		end := 0
		if at := (*json.SyntaxError)(nil); errors.As(err, &at) {
			end = min(int(at.Offset), len(text))
		}
		line := 1 + bytes.Count(text[:end], []byte("\n"))
		start := max(end-1, 0)
		for start > 0 && !utf8.RuneStart(text[start]) {
			start--
		}
		if r, _ := utf8.DecodeRune(text[start:]); strings.ContainsRune("“”„‘’", r) {
			err = fmt.Errorf(`%c is a typographic quotation mark; replace it with "`, r)
		}
		return node{}, Span{start, end}.attachTo(malformed("Policies must be valid JSON; line %d: %s", line, err))
	}
	d := decoder{json.NewDecoder(bytes.NewReader(text)), text}
	d.UseNumber()
	return readNode(d, 0)
}

type decoder struct {
	*json.Decoder
	text []byte
}

// spanSince returns the span of the input that was read after offset, without leading white space
// and separators.
func (d decoder) spanSince(offset int64) Span {
	end := int(d.InputOffset())
	return Span{end - len(bytes.TrimLeft(d.text[offset:end], " \t\r\n,:")), end}
}

func readNode(d decoder, depth int) (node, error) {
	offset := d.InputOffset()
	n, err := readValue(d, depth)
	n.span = d.spanSince(offset)
	return n, err
}

func readValue(d decoder, depth int) (node, error) {
	t, err := d.Token()
	if err != nil || depth > depthMax {
		return node{}, malformed("Policies must be valid JSON and the first byte must be '{'")
	}
	switch t := t.(type) {
	case string:
		return node{kind: '"', text: t}, nil
	case json.Number:
		return node{kind: '0', text: t.String()}, nil
	case bool:
		if t {
			return node{kind: 't', text: "true"}, nil
		}
		return node{kind: 't', text: "false"}, nil
	case nil:
		return node{kind: 'n'}, nil
	}
	if t == json.Delim('{') {
		return readContainer(d, '{', depth)
	}
	return readContainer(d, '[', depth)
}

// readContainer reads the rest of the object or array that the delimiter opening has begun. It
// refuses an object with two members of the same name.
func readContainer(d decoder, opening byte, depth int) (node, error) {
	n := node{kind: opening}
	seen := map[string]bool{}
	for d.More() {
		var name string
		var span Span
		if n.kind == '{' {
			offset := d.InputOffset()
			t, err := d.Token()
			if err != nil {
				return node{}, err
			}
			name, span = t.(string), d.spanSince(offset)
			if seen[name] {
				return node{}, span.attachTo(malformed("Duplicate element %q in policy", name))
			}
			seen[name] = true
		}
		v, err := readNode(d, depth+1)
		if err != nil {
			return node{}, err
		}
		if n.kind == '{' {
			n.members = append(n.members, member{name, v, span})
		} else {
			n.list = append(n.list, v)
		}
	}
	if _, err := d.Token(); err != nil && err != io.EOF {
		return node{}, err
	}
	return n, nil
}

// texts returns the values of a scalar or of a list of scalars, since policies treat a scalar like
// a list of one. It returns false for any other node.
func (n node) texts() ([]string, bool) {
	switch n.kind {
	case '"', '0', 't':
		return []string{n.text}, true
	case '[':
		all := make([]string, len(n.list))
		for i, v := range n.list {
			if v.kind != '"' && v.kind != '0' && v.kind != 't' {
				return nil, false
			}
			all[i] = v.text
		}
		return all, true
	}
	return nil, false
}

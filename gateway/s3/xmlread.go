package s3

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"slices"
	"strings"

	"minikv/internal/saved"
)

// Bounds of a request body, beside its length.
const (
	xmlDepthMax    = 32
	xmlTagBytesMax = 4 << 10 // attributes are kept while a tag is read: without a bound 8 MiB of them become 200
)

// XMLReader walks an XML body as a recursive descent: a function that is given an element consumes
// it with Children, Text, Trimmed or Skip. It builds no tree, so memory is bounded by the body and
// what the caller keeps.
type XMLReader struct {
	d    *xml.Decoder
	open []string // names of the elements that are, from the root on
	last string   // name of what was closed since the last one opened; "": nothing
}

// MalformedXML is the refusal of a body that is no XML, or not of its schema.
func MalformedXML() *Error { return NewError(CodeMalformedXML, "") }

// ParseXML walks a body whose root element is root, with any namespace or none. fn consumes the
// root's content. A DTD, an unknown entity, too deep nesting, another root, or text after the root
// is 400 MalformedXML, no body MissingRequestBodyError.
func ParseXML(body []byte, root string, fn func(x *XMLReader) error) error {
	if len(body) == 0 {
		return NewError(CodeMissingRequestBodyError, "")
	}
	text := saved.Text(body)
	known := knownCharset
	if !bytes.HasSuffix(body, text) { // it was UTF-16, and may say so
		known = func(_ string, r io.Reader) (io.Reader, error) { return r, nil }
	}
	body = text
	if !boundedTags(body) {
		return MalformedXML()
	}
	x := &XMLReader{d: xml.NewDecoder(bytes.NewReader(body))}
	x.d.Strict = true
	x.d.CharsetReader = known
	start, err := x.prolog()
	if err != nil {
		return err
	}
	if start.Name.Local != root {
		return x.addLocation(MalformedXML())
	}
	if err := fn(x); err != nil {
		return x.addLocation(err)
	}
	return x.epilog()
}

// locationBytesMax bounds what an error repeats of a body, in bytes.
const locationBytesMax = 200

// addLocation tells in a refusal which element it is about: AWS's words alone leave the client
// guessing.
func (x *XMLReader) addLocation(err error) error {
	e, ok := err.(*Error)
	if !ok || e.Code != CodeMalformedXML {
		return err
	}
	where := strings.Join(x.open, "/")
	if x.last != "" {
		where += "/" + x.last
	}
	if len(where) <= locationBytesMax {
		e.Message += ": see " + strings.TrimPrefix(where, "/")
	}
	return e
}

func (x *XMLReader) enter(name string) error {
	x.open, x.last = append(x.open, name), ""
	if len(x.open) > xmlDepthMax {
		return MalformedXML()
	}
	return nil
}

func (x *XMLReader) leave() {
	n := len(x.open) - 1
	x.open, x.last = x.open[:n], x.open[n]
}

// knownCharset reads bodies that are declared as ASCII, which is UTF-8 too, and UTF-8 by the name
// that Python gives it: some XML writers declare either unasked.
func knownCharset(charset string, r io.Reader) (io.Reader, error) {
	switch strings.ToLower(charset) {
	case "us-ascii", "ascii", "utf8":
		return r, nil
	}
	return nil, errors.New("unknown charset")
}

// prolog reads up to the root element.
func (x *XMLReader) prolog() (xml.StartElement, error) {
	for {
		t, err := x.d.Token()
		if err != nil {
			return xml.StartElement{}, MalformedXML()
		}
		switch t := t.(type) {
		case xml.StartElement:
			return t, x.enter(t.Name.Local)
		case xml.ProcInst:
			if t.Target != "xml" {
				return xml.StartElement{}, MalformedXML()
			}
		case xml.CharData:
			if !blank(t) {
				return xml.StartElement{}, MalformedXML()
			}
		case xml.Comment:
		default: // a DTD is a directive
			return xml.StartElement{}, MalformedXML()
		}
	}
}

// epilog reads what follows the root element: nothing but space and comments.
func (x *XMLReader) epilog() error {
	for {
		t, err := x.d.Token()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return MalformedXML()
		}
		switch t := t.(type) {
		case xml.Comment:
		case xml.CharData:
			if !blank(t) {
				return MalformedXML()
			}
		default:
			return MalformedXML()
		}
	}
}

// boundedTags says whether every tag is at most xmlTagBytesMax long and there is no DTD. What is
// not well-formed otherwise is left to the decoder.
func boundedTags(b []byte) bool {
	for {
		i := bytes.IndexByte(b, '<')
		if i < 0 {
			return true
		}
		b = b[i:]
		end := ">"
		switch {
		case bytes.HasPrefix(b, []byte("<!--")):
			end = "-->"
		case bytes.HasPrefix(b, []byte("<![CDATA[")):
			end = "]]>"
		case bytes.HasPrefix(b, []byte("<!")):
			return false
		default:
			n := tagLength(b[:min(len(b), xmlTagBytesMax)])
			if n < 0 {
				return len(b) <= xmlTagBytesMax // cut off: the decoder says so
			}
			b = b[n:]
			continue
		}
		j := bytes.Index(b, []byte(end))
		if j < 0 {
			return true
		}
		b = b[j+len(end):]
	}
}

// tagLength is the length of the tag that b begins with, -1 if it does not end in b. A '>' in
// quotes ends nothing.
func tagLength(b []byte) int {
	quote := byte(0)
	for i, c := range b {
		switch {
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '"' || c == '\'':
			quote = c
		case c == '>':
			return i + 1
		}
	}
	return -1
}

func blank(b []byte) bool { return len(bytes.TrimLeft(b, " \t\r\n")) == 0 }

// Children calls fn with the local name of each child of the open element, up to the element's end.
// fn consumes the child.
func (x *XMLReader) Children(fn func(name string) error) error {
	for {
		t, err := x.d.Token()
		if err != nil {
			return MalformedXML()
		}
		switch t := t.(type) {
		case xml.StartElement:
			if err := x.enter(t.Name.Local); err != nil {
				return err
			}
			if err := fn(t.Name.Local); err != nil {
				return err
			}
		case xml.EndElement:
			x.leave()
			return nil
		case xml.CharData:
			if !blank(t) {
				return MalformedXML()
			}
		case xml.Comment:
		default:
			return MalformedXML()
		}
	}
}

// Text consumes an element that holds text only.
func (x *XMLReader) Text() (string, error) {
	var b strings.Builder
	for {
		t, err := x.d.Token()
		if err != nil {
			return "", MalformedXML()
		}
		switch t := t.(type) {
		case xml.CharData:
			b.Write(t)
		case xml.EndElement:
			x.leave()
			return b.String(), nil
		case xml.Comment:
		default:
			return "", MalformedXML()
		}
	}
}

// Trimmed is Text without space around it, for numbers, dates and tags.
func (x *XMLReader) Trimmed() (string, error) {
	s, err := x.Text()
	return strings.Trim(s, " \t\r\n"), err
}

// OneOf is Trimmed of an element that has one of these values.
func (x *XMLReader) OneOf(values ...string) (string, error) {
	s, err := x.Trimmed()
	if err == nil && !slices.Contains(values, s) {
		err = MalformedXML()
	}
	return s, err
}

// Skip consumes an element and all below it.
func (x *XMLReader) Skip() error {
	for open := 1; open > 0; {
		t, err := x.d.Token()
		if err != nil {
			return MalformedXML()
		}
		switch t := t.(type) {
		case xml.StartElement:
			if err := x.enter(t.Name.Local); err != nil {
				return err
			}
			open++
		case xml.EndElement:
			x.leave()
			open--
		case xml.CharData, xml.Comment:
		default:
			return MalformedXML()
		}
	}
	return nil
}

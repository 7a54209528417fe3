package s3

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"slices"
	"strings"

	"minikv/internal/textenc"
)

// Limits on the structure of an XML request body.
const (
	xmlDepthMax = 32
	// xmlTagBytesMax limits the length of a single XML tag. The decoder keeps all attributes of a tag
	// in memory, where they take many times their encoded size.
	xmlTagBytesMax = 4 << 10
	// xmlTextBytesMax limits the text of one element, which responses and logs may quote.
	xmlTextBytesMax = SmallBodyMax
)

// XMLReader parses an XML body by recursive descent. A function that is called for an element must
// consume it with Children, Text, Trimmed or Skip. No tree is built, so memory use is bounded by
// the body and the values that the caller keeps.
type XMLReader struct {
	d    *xml.Decoder
	open []string // names of the open elements, starting at the root
	last string   // the most recently closed child of the innermost open element, if any

	ahead []xml.Token // tokens that peek has read from d
}

// MalformedXML returns the error for a body that is not well-formed XML or does not match its
// schema.
func MalformedXML() *Error { return NewError(CodeMalformedXML, "") }

// ParseXML parses a body whose root element has the name root, in any namespace or none. fn must
// consume the root's content. ParseXML returns 400 MalformedXML for a DTD, an unknown entity,
// excessive nesting, a different root or text after the root, and MissingRequestBodyError for an
// empty body.
func ParseXML(body []byte, root string, fn func(x *XMLReader) error) error {
	if len(body) == 0 {
		return NewError(CodeMissingRequestBodyError, "")
	}
	text, err := textenc.Decode("the body", body)
	if err != nil {
		return MalformedXML()
	}
	known := knownCharset
	// The body was converted from UTF-16, and its XML declaration may still name that encoding.
	if !bytes.HasSuffix(body, text) {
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
	if start.Name.Local != root && rootAliases[start.Name.Local] != root {
		return x.addLocation(MalformedXML())
	}
	x.open[0] = root
	if err := fn(x); err != nil {
		return x.addLocation(err)
	}
	return x.epilog()
}

// locationBytesMax is the length of the longest element path that an error message includes.
const locationBytesMax = 200

// addLocation adds the path of the current element to a MalformedXML error, because AWS's standard
// message does not tell the client which element is wrong.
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

// knownCharset is the XML decoder's CharsetReader. It accepts ASCII, which is a subset of UTF-8,
// and "utf8", which is Python's spelling. Some XML writers declare these encodings by default.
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
		t, err := x.token()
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
		default: // This includes a DTD, which the decoder returns as an xml.Directive.
			return xml.StartElement{}, MalformedXML()
		}
	}
}

// epilog reads the rest of the body after the root element, where only white space and comments are
// allowed.
func (x *XMLReader) epilog() error {
	for {
		t, err := x.token()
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

// boundedTags reports whether b has no DTD and no XML tag longer than xmlTagBytesMax. It leaves
// other syntax errors to the decoder.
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
				return len(b) <= xmlTagBytesMax // The decoder reports a short, unterminated tag.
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

// tagLength returns the length of the XML tag at the start of b, or -1 if the tag does not end
// within b. A '>' inside quotes does not end the tag.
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

// Children consumes the current element, calling fn with the local name of each child. fn must
// consume the child. Children that ask for nothing are skipped; see idleElements.
func (x *XMLReader) Children(fn func(name string) error) error {
	for {
		t, err := x.token()
		if err != nil {
			return MalformedXML()
		}
		switch t := t.(type) {
		case xml.StartElement:
			if x.skipIdle(t.Name.Local) {
				continue
			}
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

// Text consumes an element that contains only text, and returns the text.
func (x *XMLReader) Text() (string, error) {
	var b strings.Builder
	for {
		t, err := x.token()
		if err != nil {
			return "", MalformedXML()
		}
		switch t := t.(type) {
		case xml.CharData:
			if b.Len()+len(t) > xmlTextBytesMax {
				return "", MalformedXML()
			}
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

// Trimmed is like Text but removes surrounding white space. It is meant for numbers, dates and
// ETags.
func (x *XMLReader) Trimmed() (string, error) {
	s, err := x.Text()
	return strings.Trim(s, " \t\r\n"), err
}

// OneOf is like Trimmed but returns MalformedXML unless the text is one of values.
func (x *XMLReader) OneOf(values ...string) (string, error) {
	s, err := x.Trimmed()
	if err == nil && !slices.Contains(values, s) {
		err = MalformedXML()
	}
	return s, err
}

// Skip consumes the current element and all its descendants.
func (x *XMLReader) Skip() error {
	for open := 1; open > 0; {
		t, err := x.token()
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

package transfer

import (
	"encoding/xml"
	"slices"
	"strings"
)

// element is a generic XML element. Settings are handled as trees of elements because the AWS SDK's
// types would silently drop the elements that they do not know.
type element struct {
	XMLName  xml.Name
	Text     string     `xml:",chardata"`
	Children []*element `xml:",any"`
}

func newElement(name, text string) *element {
	return &element{XMLName: xml.Name{Local: name}, Text: text}
}

// parseXML parses a document that this package has produced. It returns an element without children
// if text is empty or malformed.
func parseXML(text string) *element {
	e := new(element)
	if xml.Unmarshal([]byte(text), e) != nil {
		// The document may come from a damaged export, and the target will refuse it.
		return newElement("Malformed", text)
	}
	return e
}

func (e *element) name() string { return e.XMLName.Local }

// child returns the first child with the given name, or an empty element.
func (e *element) child(name string) *element {
	for _, c := range e.Children {
		if c.name() == name {
			return c
		}
	}
	return new(element)
}

func (e *element) inner() string {
	var b strings.Builder
	if len(e.Children) == 0 {
		_ = xml.EscapeText(&b, []byte(e.Text)) // Writing to a strings.Builder never fails.
	}
	for _, c := range e.Children {
		b.WriteString("<" + c.name() + ">" + c.inner() + "</" + c.name() + ">")
	}
	return b.String()
}

func (e *element) document() string { return document(e.name(), e.inner()) }

func document(root, inner string) string {
	return "<" + root + ` xmlns="http://s3.amazonaws.com/doc/2006-03-01/">` + inner + "</" + root + ">"
}

func leaf(name, text string) string {
	return "<" + name + ">" + newElement(name, text).inner() + "</" + name + ">"
}

// canonicalXML returns a string that is equal for equivalent documents. It returns "" for a
// document that sets nothing.
func canonicalXML(text string) string {
	if text == "" {
		return ""
	}
	doc := parseXML(text)
	if len(doc.Children) == 0 && strings.TrimSpace(doc.Text) == "" {
		return ""
	}
	return doc.canonical()
}

func (e *element) canonical() string {
	name, value := e.name(), e.Text
	switch {
	case name == "EventBridgeConfiguration", name == "ReplaceKeyPrefixWith": // These elements have an effect even when empty.
		return name + "=" + value
	case name == "BucketKeyEnabled": // This setting affects only what AWS charges.
		return ""
	case name == "KMSMasterKeyID":
		value = bareKey(value)
	case name == "Date":
		value, _, _ = strings.Cut(value, "T")
	case value == "false" && name != "Key" && name != "Value" && name != "Prefix", strings.EqualFold(name, "MfaDelete") && value == "Disabled":
		return ""
	}
	if len(e.Children) > 0 {
		var parts []string
		for _, c := range e.Children {
			if part := c.canonical(); part != "" {
				parts = append(parts, part)
			}
		}
		// The order of CORS and routing rules matters, because the first matching rule wins.
		if name != "CORSConfiguration" && name != "RoutingRules" {
			slices.Sort(parts)
		}
		value = strings.Join(parts, "\x00")
	}
	if strings.TrimSpace(value) == "" && (value == "" || strings.Contains(value, "\n")) {
		return ""
	}
	return name + "(" + value + ")"
}

// canonicalLifecycle is like canonicalXML for a lifecycle configuration. It also ignores the IDs of
// rules, which servers add, and how a filter is nested.
func canonicalLifecycle(text string) string {
	if text == "" {
		return ""
	}
	doc := without("TransitionDefaultMinimumObjectSize")(parseXML(text))
	for _, rule := range doc.Children {
		filter := rule.child("Filter")
		rule.Children = slices.Concat(without("ID", "Filter")(rule).Children, without("And")(filter).Children, filter.child("And").Children)
	}
	return canonicalXML(doc.document())
}

// without returns a function that copies an element without some of its children.
func without(names ...string) func(*element) *element {
	return func(e *element) *element {
		rest := slices.DeleteFunc(slices.Clone(e.Children), func(c *element) bool { return slices.Contains(names, c.name()) })
		return &element{XMLName: e.XMLName, Children: rest}
	}
}

// ifHasChild returns a function that returns its argument if that has a non-empty child with the
// given name, and otherwise nil.
func ifHasChild(name string) func(*element) *element {
	return func(e *element) *element {
		if e.child(name).canonical() == "" {
			return nil
		}
		return e
	}
}

// ifChildEquals returns a function that returns its argument if the named child has the given text,
// and otherwise nil.
func ifChildEquals(name, text string) func(*element) *element {
	return func(e *element) *element {
		if e.child(name).Text != text {
			return nil
		}
		return e
	}
}

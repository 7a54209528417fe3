package transfer

import (
	"encoding/xml"
	"slices"
	"strings"
)

// element is an XML element. Settings travel as such trees and not as the types of the SDK, which
// would silently drop the elements that they do not know.
type element struct {
	XMLName  xml.Name
	Text     string     `xml:",chardata"`
	Children []*element `xml:",any"`
}

func newElement(name, text string) *element {
	return &element{XMLName: xml.Name{Local: name}, Text: text}
}

// parseXML reads a document that this package has produced. "" gives an empty element.
func parseXML(text string) *element {
	e := new(element)
	if xml.Unmarshal([]byte(text), e) != nil {
		return newElement("Malformed", text) // a damaged export: the target will refuse it
	}
	return e
}

func (e *element) name() string { return e.XMLName.Local }

// child returns the first child of a name, or an empty element.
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
		_ = xml.EscapeText(&b, []byte(e.Text)) // a Builder never fails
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

// canonicalXML is equal for documents that mean the same, and "" for one that sets nothing.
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
	case name == "EventBridgeConfiguration", name == "ReplaceKeyPrefixWith": // these count when empty
		return name + "=" + value
	case name == "BucketKeyEnabled": // it changes only what AWS charges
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
		if name != "CORSConfiguration" && name != "RoutingRules" { // there the first matching rule wins
			slices.Sort(parts)
		}
		value = strings.Join(parts, "\x00")
	}
	if strings.TrimSpace(value) == "" && (value == "" || strings.Contains(value, "\n")) {
		return ""
	}
	return name + "(" + value + ")"
}

// canonicalLifecycle ignores the ids of rules, which servers add, and how a filter is nested.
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

// ifHasChild returns a function that passes on only elements with such a child.
func ifHasChild(name string) func(*element) *element {
	return func(e *element) *element {
		if e.child(name).canonical() == "" {
			return nil
		}
		return e
	}
}

// ifChildEquals returns a function that passes on only elements whose child has this text.
func ifChildEquals(name, text string) func(*element) *element {
	return func(e *element) *element {
		if e.child(name).Text != text {
			return nil
		}
		return e
	}
}

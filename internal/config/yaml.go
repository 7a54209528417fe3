package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"minikv/internal/lazyregexp"
)

// ParseYAML parses a file that holds one YAML document, and returns the document's root node, or
// nil if the file has no content. It refuses a second document, which a plain parser would drop
// silently. Errors name the line and never quote it, because it may hold a secret.
func ParseYAML(b []byte) (*yaml.Node, error) {
	if err := findOddSpace(b); err != nil {
		return nil, err
	}
	var root *yaml.Node
	for d := yaml.NewDecoder(bytes.NewReader(b)); ; {
		var doc yaml.Node
		switch err := d.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			return nil, explainYAML(b, err)
		case len(doc.Content) == 0 || doc.Content[0].Tag == "!!null": // an empty document, as after a final "---"
		case root != nil:
			return nil, fmt.Errorf(`line %d: "---" starts a second YAML document, but only one is read; remove that line and merge both parts`, doc.Line)
		default:
			root = doc.Content[0]
		}
	}
}

// oddSpace matches an invisible or unusual space character where YAML needs an ordinary space: in
// the indentation, after a dash, or around the colon of a key. Text that is copied from a web page
// often has such characters.
var oddSpace = regexp.MustCompile(`^[ \t]*(?:- *)*(?:[\w.-]+:?)?([^\P{Zs} ]|\p{Cf})`)

func findOddSpace(b []byte) error {
	number := 0
	for line := range strings.Lines(string(b)) {
		number++
		at := oddSpace.FindStringSubmatchIndex(line)
		if at == nil {
			continue
		}
		before, after := line[:at[2]], line[at[3]:]
		char := []rune(line[at[2]:])[0]
		if strings.Trim(before, " \t-") != "" && !strings.HasSuffix(before, ":") && !strings.HasPrefix(after, ":") {
			continue // the character is inside a value, where it is harmless
		}
		name := "an invisible or unusual space"
		if char == '\u00a0' {
			name = "a no-break space"
		}
		return fmt.Errorf("line %d has %s (%U) where YAML needs an ordinary one; delete it and type a space", number, name, char)
	}
	return nil
}

var (
	errorLine = regexp.MustCompile(`^yaml: line ([0-9]+): `)
	tabIndent = lazyregexp.New(`^[ -]*\t[ \t]*[^\s]`)
)

// explainYAML adds the most likely cause to an error of the YAML parser, whose messages are about
// tokens.
func explainYAML(b []byte, err error) error {
	reported := 1 // the parser omits the line number for the first line
	if m := errorLine.FindStringSubmatch(err.Error()); m != nil {
		reported, _ = strconv.Atoi(m[1]) // errorLine matches only digits
	}
	text := err.Error()
	if strings.Contains(text, "cannot start any token") || strings.Contains(text, "tab character") {
		for i, line := range strings.Split(string(b), "\n") {
			if i+1 >= reported && tabIndent.MatchString(line) && (i+1 == reported || strings.Contains(text, "tab character")) {
				return fmt.Errorf("line %d is indented with a tab, which YAML does not allow; use spaces", i+1)
			}
		}
	}
	switch {
	case strings.Contains(text, "cannot start any token"):
		return fmt.Errorf("%w; put a value that starts with @, %% or ` in quotes", err)
	case strings.Contains(text, "mapping values are not allowed"):
		return fmt.Errorf(`%w; check the indentation of this line and the space after the colon in the line above, and put a value that contains ": " in quotes`, err)
	case strings.Contains(text, "unknown anchor"): // the parser's message quotes the value, which may be a secret
		return errors.New("yaml: unknown anchor; put a value that starts with * or & in quotes")
	case strings.Contains(text, "alphabetic or numeric character"):
		return fmt.Errorf("%w; put a value that starts with * or & in quotes", err)
	}
	return err
}

// decodeYAML parses a YAML mapping. It calls prepare, which may change the nodes, before it decodes
// them.
func decodeYAML(b []byte, prepare func(*yaml.Node)) (out map[string]any, err error) {
	root, err := ParseYAML(b)
	if root == nil {
		return nil, err
	}
	if root.Kind != yaml.MappingNode {
		return nil, fmt.Errorf(`line %d is not of the form "key: value", with a space after the colon`, root.Line)
	}
	prepare(root)
	err = root.Decode(&out)
	return out, err
}

func decodeTyped(b []byte) (map[string]any, error) { return decodeYAML(b, func(*yaml.Node) {}) }

// Texts parses a YAML mapping, and returns numbers, booleans and dates as the strings that were
// written.
func Texts(b []byte) (map[string]any, error) { return decodeYAML(b, tagAsStrings) }

// tagAsStrings retags all numbers, booleans and dates below n as strings.
func tagAsStrings(n *yaml.Node) {
	switch n.Tag {
	case "!!int", "!!float", "!!bool", "!!timestamp":
		n.Tag = "!!str"
	}
	for _, c := range n.Content {
		tagAsStrings(c)
	}
}

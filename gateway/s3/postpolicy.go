package s3

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"math"
	"slices"
	"strings"
	"time"
)

// PostPolicy is the signed policy of a form upload. It restricts the form's fields and the size of
// the file.
//
// Source: "POST policy", Amazon S3 API Reference.
type PostPolicy struct {
	expiration time.Time
	conditions []postCondition
	min, max   uint64 // allowed size of the file, in bytes
}

// postCondition is a condition of a POST policy on one form field.
type postCondition struct {
	prefix bool   // true for starts-with, false for eq
	field  string // the field name as the policy spells it, without '$'
	value  string
}

// ParsePostPolicy parses the form field "policy", which is base64-encoded JSON. It returns 400
// InvalidPolicyDocument if the policy is invalid.
func ParsePostPolicy(encoded string) (*PostPolicy, error) {
	text, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return nil, invalidPolicy("invalid Base64 encoding.")
	}
	// Decode into a map, because member names are case-sensitive and encoding/json matches struct
	// fields without regard to case.
	var doc map[string]json.RawMessage
	if err := json.Unmarshal(strictJSON(text), &doc); err != nil {
		return nil, invalidPolicy("Invalid JSON.")
	}
	p := &PostPolicy{max: math.MaxUint64}
	var expiration string
	var conditions []json.RawMessage
	switch {
	case doc["expiration"] == nil:
		return nil, invalidPolicy("Policy missing expiration.")
	case json.Unmarshal(doc["expiration"], &expiration) != nil || !p.setExpiration(expiration):
		return nil, invalidPolicy("Invalid 'expiration' value: " + string(doc["expiration"]))
	case doc["conditions"] == nil:
		return nil, invalidPolicy("Policy missing conditions.")
	case json.Unmarshal(doc["conditions"], &conditions) != nil:
		return nil, invalidPolicy("Invalid 'conditions' value: must be a List.")
	}
	for _, c := range conditions {
		if err := p.add(c); err != nil {
			return nil, err
		}
	}
	return p, nil
}

func invalidPolicy(what string) *Error {
	return NewError(CodeInvalidPolicyDocument, "Invalid Policy: "+what)
}

// strictJSON converts a POST policy to standard JSON. Policies, including those in AWS's
// documentation, may contain trailing commas and the escapes \v and \$. The escape \$ keeps its
// backslash in the decoded string.
func strictJSON(text []byte) []byte {
	out := make([]byte, 0, len(text)+16)
	quoted := false
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case c == '"':
			quoted = !quoted
		case c == '\\' && i+1 < len(text):
			i++
			switch text[i] {
			case '$':
				out = append(out, `\\$`...)
			case 'v':
				out = append(out, `\u000b`...)
			default:
				out = append(out, c, text[i])
			}
			continue
		case c == ',' && !quoted:
			if next := bytes.TrimLeft(text[i+1:], " \t\r\n"); len(next) > 0 && (next[0] == ']' || next[0] == '}') {
				continue
			}
		}
		out = append(out, c)
	}
	return out
}

func (p *PostPolicy) setExpiration(s string) bool {
	t, err := time.Parse(time.RFC3339, s)
	p.expiration = t
	return err == nil && strings.HasSuffix(s, "Z")
}

// add parses one condition and adds it to the policy. A condition has the form {"field":"value"},
// ["eq","$field","value"], ["starts-with","$field","value"] or ["content-length-range",min,max].
func (p *PostPolicy) add(raw json.RawMessage) error {
	var simple map[string]any
	if json.Unmarshal(raw, &simple) == nil {
		return p.addSimple(simple)
	}
	var list []any
	d := json.NewDecoder(strings.NewReader(string(raw)))
	d.UseNumber()
	if d.Decode(&list) != nil || len(list) != 3 {
		return invalidPolicy("Invalid condition: " + string(raw))
	}
	operator, _ := list[0].(string)
	switch operator = strings.ToLower(operator); operator {
	case "content-length-range":
		from, ok1 := parseJSONSize(list[1])
		to, ok2 := parseJSONSize(list[2])
		if !ok1 || !ok2 {
			return invalidPolicy("Invalid content-length-range: " + string(raw))
		}
		p.min, p.max = max(p.min, from), min(p.max, to)
		return nil
	case "eq", "starts-with":
		name, _ := list[1].(string)
		value, isText := list[2].(string)
		if field, ok := strings.CutPrefix(name, "$"); ok && isText {
			p.conditions = append(p.conditions, postCondition{operator == "starts-with", field, value})
			return nil
		}
	}
	return invalidPolicy("Invalid condition: " + string(raw))
}

func (p *PostPolicy) addSimple(simple map[string]any) error {
	if len(simple) != 1 {
		return invalidPolicy("Invalid Simple-Condition: Simple-Conditions must have exactly one property specified.")
	}
	for field, v := range simple {
		value, ok := v.(string)
		if !ok {
			return invalidPolicy("Invalid Simple-Condition: value must be a string.")
		}
		p.conditions = append(p.conditions, postCondition{false, field, value})
	}
	return nil
}

// parseJSONSize parses a size that is given as a JSON number or string.
func parseJSONSize(v any) (uint64, bool) {
	switch v := v.(type) {
	case json.Number:
		return parseUint(v.String())
	case string:
		return parseUint(v)
	}
	return 0, false
}

// Check validates the form's fields against the policy. [PostPolicy.File] checks the size of the
// file. bucket is the bucket that the request's URL addresses. Check returns 403 AccessDenied if
// the policy has expired, a condition fails, or a field is not covered by any condition.
func (p *PostPolicy) Check(f *Form, bucket string, now time.Time) error {
	if !now.Before(p.expiration) {
		return policyViolation("Policy expired.")
	}
	covered := map[string]bool{"policy": true, "signature": true, "awsaccesskeyid": true, "x-amz-signature": true}
	for _, c := range p.conditions {
		name := strings.ToLower(c.field)
		covered[name] = true
		value, has := f.Fields[name]
		if name == "bucket" {
			value, has = bucket, !has || value == bucket
		}
		if !has || !c.holds(name, value) {
			return policyViolation("Policy Condition failed: " + c.String())
		}
	}
	var extra []string
	for name := range f.Fields {
		if !covered[name] && !strings.HasPrefix(name, "x-ignore-") {
			extra = append(extra, name)
		}
	}
	// The policy needs a condition on the bucket even if the form has no bucket field.
	if _, sent := f.Fields["bucket"]; !sent && !covered["bucket"] {
		extra = append(extra, "bucket")
	}
	if len(extra) > 0 {
		slices.Sort(extra)
		return policyViolation("Extra input fields: " + strings.Join(extra, ", "))
	}
	return nil
}

func policyViolation(what string) *Error {
	return NewError(CodeAccessDenied, "Invalid according to Policy: "+what)
}

func (c *postCondition) holds(name, value string) bool {
	if !c.prefix {
		return value == c.value
	}
	if name != "content-type" {
		return strings.HasPrefix(value, c.value)
	}
	for _, one := range strings.Split(value, ",") { // Each media type in the list must have the prefix.
		if !strings.HasPrefix(strings.TrimLeft(one, " "), c.value) {
			return false
		}
	}
	return true
}

// String formats the condition as S3 does in its error messages.
func (c *postCondition) String() string {
	operator := "eq"
	if c.prefix {
		operator = "starts-with"
	}
	return `["` + operator + `", ` + quoteJSON("$"+c.field) + `, ` + quoteJSON(c.value) + `]`
}

func quoteJSON(s string) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // Encoding a string cannot fail.
	return strings.TrimSuffix(b.String(), "\n")
}

// File wraps the form's file in a reader that enforces the policy's content-length-range. The
// reader fails with 400 EntityTooLarge or EntityTooSmall.
func (p *PostPolicy) File(r io.Reader) io.Reader { return &sizedFile{r: r, min: p.min, max: p.max} }

// oversizeCountedMax is how many more bytes of an oversized file are read to report its size. A
// form does not declare the file's size, so the ProposedSize in the error for a much larger file is
// a lower bound.
const oversizeCountedMax = 1 << 20

type sizedFile struct {
	r             io.Reader
	got, min, max uint64
}

func (s *sizedFile) Read(b []byte) (int, error) {
	n, err := s.r.Read(b)
	s.got += uint64(n)
	switch {
	case s.got > s.max:
		rest, _ := io.CopyN(io.Discard, s.r, oversizeCountedMax)
		return 0, NewError(CodeEntityTooLarge, "").With("ProposedSize", utoa(s.got+uint64(rest))).With("MaxSizeAllowed", utoa(s.max))
	case err == io.EOF && s.got < s.min:
		return 0, NewError(CodeEntityTooSmall, "").With("ProposedSize", utoa(s.got)).With("MinSizeAllowed", utoa(s.min))
	}
	return n, err
}

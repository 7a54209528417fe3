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

// PostPolicy is what the signer of a form upload allows.
// Source: "POST policy", Amazon S3 API Reference.
type PostPolicy struct {
	expiration time.Time
	conditions []postCondition
	min, max   uint64 // bytes of the file
}

// postCondition is one on a field.
type postCondition struct {
	prefix bool   // starts-with, else eq
	field  string // as written, without '$'
	value  string
}

// ParsePostPolicy reads the field policy: JSON in base64. 400 InvalidPolicyDocument.
func ParsePostPolicy(encoded string) (*PostPolicy, error) {
	text, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return nil, invalidPolicy("invalid Base64 encoding.")
	}
	var doc map[string]json.RawMessage // names of members count letter case, unlike those of a struct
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

// strictJSON makes JSON of what policies may have besides, as those in AWS's documentation do: a
// comma behind the last element, and the escapes \$, which stays as it is written, and \v.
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

// add takes {"field":"value"}, ["eq","$field","value"], ["starts-with","$field","value"] or
// ["content-length-range",min,max].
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

// parseJSONSize reads a number, which may be written as a string.
func parseJSONSize(v any) (uint64, bool) {
	switch v := v.(type) {
	case json.Number:
		return parseUint(v.String())
	case string:
		return parseUint(v)
	}
	return 0, false
}

// Check compares the form with the policy, but for the size of its file. bucket is that of the URL.
// 403 AccessDenied: expired, a condition that does not hold, or a field without one.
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
	if _, sent := f.Fields["bucket"]; !sent && !covered["bucket"] { // it counts as a field in any case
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
	for _, one := range strings.Split(value, ",") { // a list of types, each of which must fit
		if !strings.HasPrefix(strings.TrimLeft(one, " "), c.value) {
			return false
		}
	}
	return true
}

// String writes the condition as S3 does in its refusals.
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
	_ = e.Encode(s) // strings can always be encoded
	return strings.TrimSuffix(b.String(), "\n")
}

// File gives the form's file as long as it has a size that the policy allows: 400 EntityTooLarge,
// EntityTooSmall.
func (p *PostPolicy) File(r io.Reader) io.Reader { return &sizedFile{r: r, min: p.min, max: p.max} }

// oversizeCountedMax is how many more bytes of a refused file are read to report its size. A form
// does not declare that, so the ProposedSize of a much larger file is a lower bound.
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

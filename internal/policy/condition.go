package policy

import (
	"encoding/base64"
	"math/big"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// condition is one entry of a statement's Condition element. It compares the request's values for a
// condition key with the values in the policy.
type condition struct {
	key           string
	name          string      // the key as the policy spells it
	tests         []valueTest // one for each value in the policy; one match is enough
	negated       bool        // the condition holds if no test matches
	ifExists      bool
	forAll        bool // ForAllValues
	forAny        bool // ForAnyValue
	null          bool // the Null operator, which checks only whether the key has a value
	limitsCallers bool // the condition keeps an Allow from being public; see Policy.Public
	// variables lists the condition keys that the policy's values use as ${...} variables.
	variables []string
	// prefixes holds the policy's values if this is a positive condition on s3:prefix. Policy.Places
	// uses them to find the prefixes that a caller may list.
	prefixes []pattern
}

// valueTest reports whether a value of the request matches one value of the policy.
type valueTest func(r *Request, have string) bool

// operator is a condition operator, such as StringEquals. Its compile function builds the test for
// one value of the policy, and returns false if the value is invalid for the operator.
type operator struct {
	negated bool
	compile func(want string, variables bool) (valueTest, bool)
}

var operators = map[string]operator{
	"StringEquals":              {false, stringOperator(false, nil)},
	"StringNotEquals":           {true, stringOperator(false, nil)},
	"StringEqualsIgnoreCase":    {false, stringOperator(false, strings.EqualFold)},
	"StringNotEqualsIgnoreCase": {true, stringOperator(false, strings.EqualFold)},
	"StringLike":                {false, stringOperator(true, nil)},
	"StringNotLike":             {true, stringOperator(true, nil)},
	"NumericEquals":             {false, numericOperator(func(c int) bool { return c == 0 })},
	"NumericNotEquals":          {true, numericOperator(func(c int) bool { return c == 0 })},
	"NumericLessThan":           {false, numericOperator(func(c int) bool { return c < 0 })},
	"NumericLessThanEquals":     {false, numericOperator(func(c int) bool { return c <= 0 })},
	"NumericGreaterThan":        {false, numericOperator(func(c int) bool { return c > 0 })},
	"NumericGreaterThanEquals":  {false, numericOperator(func(c int) bool { return c >= 0 })},
	"DateEquals":                {false, dateOperator(func(c int) bool { return c == 0 })},
	"DateNotEquals":             {true, dateOperator(func(c int) bool { return c == 0 })},
	"DateLessThan":              {false, dateOperator(func(c int) bool { return c < 0 })},
	"DateLessThanEquals":        {false, dateOperator(func(c int) bool { return c <= 0 })},
	"DateGreaterThan":           {false, dateOperator(func(c int) bool { return c > 0 })},
	"DateGreaterThanEquals":     {false, dateOperator(func(c int) bool { return c >= 0 })},
	"Bool":                      {false, boolTest},
	"BinaryEquals":              {false, binaryTest},
	"IpAddress":                 {false, ipAddressTest},
	"NotIpAddress":              {true, ipAddressTest},
	"ArnEquals":                 {false, arnTest},
	"ArnLike":                   {false, arnTest},
	"ArnNotEquals":              {true, arnTest},
	"ArnNotLike":                {true, arnTest},
	"Null":                      {false, boolTest},
}

// stringOperator returns the compile function of a String operator. If wild is set, * and ? are
// wildcards. If equal is not nil, it compares the strings instead of pattern matching.
func stringOperator(wild bool, equal func(a, b string) bool) func(string, bool) (valueTest, bool) {
	return func(want string, variables bool) (valueTest, bool) {
		p, err := parsePattern(want, wild, variables)
		if err != nil {
			return nil, false
		}
		return func(r *Request, have string) bool {
			p, ok := p.expand(r)
			if !ok {
				return false
			}
			if equal == nil {
				return p.match(have, &r.stepsLeft)
			}
			return p.textLen() <= foldMax*len(have) && equal(p.literalText(), have)
		}, true
	}
}

// foldMax is the largest factor by which the byte lengths of two strings can differ if they are
// equal under case folding.
const foldMax = utf8.UTFMax

func (p pattern) textLen() (n int) {
	for i := range p {
		n += len(p[i].text)
	}
	return n
}

// literalText returns the text of a pattern that has no wildcards or variables.
func (p pattern) literalText() string {
	if len(p) == 1 {
		return p[0].text
	}
	var b strings.Builder
	for _, x := range p {
		b.WriteString(x.text)
	}
	return b.String()
}

func numericOperator(holds func(int) bool) func(string, bool) (valueTest, bool) {
	return func(want string, _ bool) (valueTest, bool) {
		w, ok := parseNumber(want)
		return func(_ *Request, have string) bool {
			h, ok := parseNumber(have)
			return ok && holds(h.Cmp(w))
		}, ok
	}
}

func parseNumber(s string) (*big.Rat, bool) {
	if len(s) > 40 || strings.ContainsAny(s, "/eEpP_xX") { // rejects fractions, and exponents that could make the number huge
		return nil, false
	}
	return new(big.Rat).SetString(s)
}

func dateOperator(holds func(int) bool) func(string, bool) (valueTest, bool) {
	return func(want string, _ bool) (valueTest, bool) {
		w, ok := parseDate(want)
		return func(_ *Request, have string) bool {
			h, ok := parseDate(have)
			return ok && holds(h.Compare(w))
		}, ok
	}
}

func parseDate(s string) (time.Time, bool) {
	if len(s) > 40 {
		return time.Time{}, false
	}
	if n, ok := parseNumber(s); ok && n.IsInt() && n.Num().IsInt64() && len(s) > 4 { // up to four digits are an ISO 8601 year, not Unix time
		return time.Unix(n.Num().Int64(), 0), true
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02", "2006-01", "2006"} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

func boolTest(want string, _ bool) (valueTest, bool) {
	want = strings.ToLower(want)
	return func(_ *Request, have string) bool { return strings.EqualFold(want, have) }, want == "true" || want == "false"
}

func binaryTest(want string, _ bool) (valueTest, bool) {
	w, err := base64.StdEncoding.DecodeString(want)
	return func(_ *Request, have string) bool {
		if len(have) != base64.StdEncoding.EncodedLen(len(w)) {
			return false
		}
		h, err := base64.StdEncoding.DecodeString(have)
		return err == nil && slices.Equal(h, w)
	}, err == nil
}

func ipAddressTest(want string, _ bool) (valueTest, bool) {
	w, ok := parsePrefix(want)
	return func(_ *Request, have string) bool {
		if len(have) > 64 {
			return false
		}
		h, err := netip.ParseAddr(have)
		return err == nil && w.Contains(h.Unmap().WithZone(""))
	}, ok
}

func parsePrefix(s string) (netip.Prefix, bool) {
	if p, err := netip.ParsePrefix(s); err == nil {
		if a := p.Addr(); a.Is4In6() && p.Bits() >= 96 {
			p = netip.PrefixFrom(a.Unmap(), p.Bits()-96)
		}
		return p.Masked(), true
	}
	a, err := netip.ParseAddr(s)
	if err != nil || a.Zone() != "" {
		return netip.Prefix{}, false
	}
	a = a.Unmap()
	return netip.PrefixFrom(a, a.BitLen()), true
}

// arnTest compiles an ARN comparison, which matches each of the six segments separately. A wildcard
// matches a colon only in the last segment.
func arnTest(want string, variables bool) (valueTest, bool) {
	parts := strings.SplitN(want, ":", 6)
	if len(parts) != 6 {
		return nil, false
	}
	patterns := make([]pattern, 6)
	for i, s := range parts {
		p, err := parsePattern(s, true, variables)
		if err != nil {
			return nil, false
		}
		patterns[i] = p
	}
	return func(r *Request, have string) bool {
		parts := strings.SplitN(have, ":", 6)
		if len(parts) != 6 {
			return false
		}
		for i, p := range patterns {
			if p, ok := p.expand(r); !ok || !p.match(parts[i], &r.stepsLeft) {
				return false
			}
		}
		return true
	}, true
}

func parseConditions(n node, k kind, variables bool) ([]condition, error) {
	if n.kind != '{' {
		return nil, malformed("Condition must be an object")
	}
	var all []condition
	for _, m := range n.members {
		name := m.name
		var c condition
		if rest, ok := strings.CutPrefix(name, "ForAllValues:"); ok {
			name, c.forAll = rest, true
		} else if rest, ok := strings.CutPrefix(name, "ForAnyValue:"); ok {
			name, c.forAny = rest, true
		}
		if rest, ok := strings.CutSuffix(name, "IfExists"); ok && rest != "Null" {
			name, c.ifExists = rest, true
		}
		op, ok := operators[name]
		if !ok || m.value.kind != '{' || len(m.value.members) == 0 {
			return nil, malformed("Invalid Condition type : %s", m.name)
		}
		c.negated, c.null = op.negated, name == "Null"
		for _, x := range m.value.members {
			c, op := c, op
			c.name = x.name
			if c.key = KeyName(x.name); !KnownKey(c.key) && (k == bucketPolicy || !strings.Contains(x.name, ":")) {
				return nil, malformed("Policy has an invalid condition key - %s", x.name)
			}
			values, ok := x.value.texts()
			if !ok || len(values) == 0 {
				return nil, malformed("Policy has an invalid value for the condition key %s", x.name)
			}
			ofLDAP := strings.HasPrefix(c.key, "ldap:")
			if ofLDAP && strings.HasSuffix(name, "IgnoreCase") {
				op.compile = stringOperator(false, equalFoldLDAP)
			}
			for _, v := range values {
				t, ok := op.compile(v, variables)
				if !ok {
					return nil, malformed("Invalid value %q for the operator %s and the condition key %s", v, m.name, x.name)
				}
				c.tests = append(c.tests, t)
				if ofLDAP && strings.HasPrefix(name, "String") {
					c.tests = append(c.tests, ldapTest(op, v, variables))
				}
				if c.key == "s3:prefix" && !c.negated && !c.null {
					p, _ := parsePattern(v, name == "StringLike", variables) // compile has already validated v
					c.prefixes = append(c.prefixes, p)
				}
				if variables && strings.Contains(v, "${") {
					p, _ := parsePattern(v, true, true) // compile has already validated v
					c.variables = p.variables(c.variables)
				}
			}
			c.limitsCallers = limitsCallers(&c, name, values)
			all = append(all, c)
		}
	}
	return all, nil
}

// holds reports whether the condition is true, given the request's values for its key.
func (c *condition) holds(r *Request, have []string) bool {
	if c.null {
		if len(have) == 0 || isAnonymousUserID(c.key, have) {
			return c.matchesAny(r, "true")
		}
		return c.matchesAny(r, "false")
	}
	if len(have) == 0 {
		// A missing key differs from every value, but ForAnyValue needs at least one value.
		return c.forAll || c.ifExists || (c.negated && !c.forAny)
	}
	switch {
	case c.forAll:
		return !slices.ContainsFunc(have, func(h string) bool { return c.matchesAny(r, h) == c.negated })
	case c.forAny:
		return slices.ContainsFunc(have, func(h string) bool { return c.matchesAny(r, h) != c.negated })
	}
	return slices.ContainsFunc(have, func(h string) bool { return c.matchesAny(r, h) }) != c.negated
}

// matchesAny reports whether one value of the request matches any value of the policy.
func (c *condition) matchesAny(r *Request, have string) bool {
	for _, t := range c.tests {
		if t(r, have) {
			return true
		}
	}
	return false
}

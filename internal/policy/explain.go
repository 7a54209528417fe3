package policy

import (
	"maps"
	"slices"
	"strings"
)

// Span is a range of byte offsets in a policy's text. To is exclusive.
type Span struct{ From, To int }

// attachTo sets the span as the position of err, if err is an *Error without a position, and
// returns err.
func (s Span) attachTo(err error) error {
	if e, ok := err.(*Error); ok && e.Span == (Span{}) {
		e.Span = s
	}
	return err
}

// spanQuotedIn returns the position of the longest name or string in the member's value that
// appears in an error message. If there is none, it returns the position of the member's name.
func (m member) spanQuotedIn(message string) Span {
	best, longest := m.span, 0
	consider := func(text string, at Span) {
		if len(text) > longest && strings.Contains(message, text) {
			best, longest = at, len(text)
		}
	}
	var visit func(node)
	visit = func(n node) {
		consider(n.text, n.span)
		for _, v := range n.list {
			visit(v)
		}
		for _, x := range n.members {
			consider(x.name, x.span)
			visit(x.value)
		}
	}
	if !strings.HasPrefix(message, "Unknown field") {
		visit(m.value)
	}
	return best
}

// Deciding returns the index of the statement that determines the result of Decide, and its
// position in Text. The index is -1 if no statement applies or the evaluation exceeds its step
// limit.
func (p *Policy) Deciding(r *Request) (index int, at Span) {
	whole := p.Decide(r)
	if whole.Effect == Silent || r.stepsLeft < 0 {
		return -1, Span{}
	}
	for i := range p.statements {
		single := Policy{statements: p.statements[i : i+1], heads: p.heads[i : i+1]}
		if p.statements[i].deny == (whole.Effect == Deny) && single.Decide(r) == whole {
			return i, p.statements[i].span
		}
	}
	return -1, Span{}
}

// Vocabulary lists the S3 actions, condition keys and condition operators that policies can use. A
// key that ends with a slash must be followed by a tag name.
func Vocabulary() (actions, keys, conditionOperators []string) {
	withValues := keyNames[:slices.Index(keyNames, firstKeyWithoutValue)]
	return prefixed("s3:", actionNames), slices.Concat(withValues, tagKeyNames, foreignKeys), slices.Sorted(maps.Keys(operators))
}

// firstKeyWithoutValue is the first of the entries at the end of keyNames that never have a value
// in minikv.
const firstKeyWithoutValue = "aws:AssumedRoot"

// Place is a key prefix in a bucket that an Allow statement mentions. It is only a candidate: an
// authorization decision must determine what is allowed there.
type Place struct {
	Prefix string // the literal prefix of all keys that the pattern matches
	Sample string // a key or listing prefix that the statement's pattern matches
	Named  bool   // the pattern spells out the bucket's name
}

// Places returns the key prefixes in a bucket under which the policy may allow something to the
// request's caller. It ignores the request's action and resource.
func (p *Policy) Places(r *Request, bucket string) (all []Place) {
	for i := range p.statements {
		s := &p.statements[i]
		if s.deny || s.notResource || s.principals.match(r.Who) == NotNamed {
			continue
		}
		for _, resource := range s.resources {
			resource, ok := resource.expand(r)
			name, key, onKeys := resource.cutAtSlash()
			if steps := stepsMax; !ok || !name.match(bucket, &steps) {
				continue
			}
			named := name.literalPrefix() == bucket
			all = append(all, Place{key.literalPrefix(), key.sample(), named})
			for j := 0; j < len(s.conditions) && !onKeys; j++ {
				for _, prefix := range s.conditions[j].prefixes {
					if prefix, ok := prefix.expand(r); ok {
						all = append(all, Place{prefix.literalPrefix(), prefix.sample(), named})
					}
				}
			}
		}
	}
	return all
}

// cutAtSlash splits a resource without variables into the patterns of the bucket and the key.
func (p pattern) cutAtSlash() (bucket, key pattern, found bool) {
	for i, x := range p {
		if before, after, ok := strings.Cut(x.text, "/"); ok {
			return append(p[:i:i], piece{text: before}), append(pattern{{text: after}}, p[i+1:]...), true
		}
	}
	return p, nil, false
}

// literalPrefix returns the pattern's text up to its first wildcard or variable.
func (p pattern) literalPrefix() string {
	if i := slices.IndexFunc(p, func(x piece) bool { return x.kind != literal }); i >= 0 {
		p = p[:i]
	}
	return p.literalText()
}

// sample returns a shortest string that the pattern matches. The pattern must have no variables.
func (p pattern) sample() string {
	var b strings.Builder
	for _, x := range p {
		b.WriteString(x.text)
		if x.kind == anyChar {
			b.WriteByte('_')
		}
	}
	return b.String()
}

package policy

import (
	"maps"
	"slices"
	"strings"
)

// Span is a part of a policy's text, in bytes. To is exclusive.
type Span struct{ From, To int }

// attachTo gives an *Error this position, unless it has one.
func (s Span) attachTo(err error) error {
	if e, ok := err.(*Error); ok && e.Span == (Span{}) {
		e.Span = s
	}
	return err
}

// spanQuotedIn finds the longest name or string in the member that a message contains. Without one,
// it is the member's name.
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

// Deciding finds the statement whose verdict Decide returns, and its position in Text. The index is
// -1 if the policy is silent, or takes too long.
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

// Vocabulary lists the actions of S3, the condition keys and the condition operators that policies
// can use. A key that ends with a slash needs the name of a tag.
func Vocabulary() (actions, keys, conditionOperators []string) {
	withValues := keyNames[:slices.Index(keyNames, firstKeyWithoutValue)]
	return prefixed("s3:", actionNames), slices.Concat(withValues, tagKeyNames, foreignKeys), slices.Sorted(maps.Keys(operators))
}

// firstKeyWithoutValue begins the keyNames that never have a value here.
const firstKeyWithoutValue = "aws:AssumedRoot"

// Place is a part of a bucket that an Allow mentions. Only a decision tells what is allowed there.
type Place struct {
	Prefix string // what all keys of the place begin with
	Sample string // a key or listing prefix that the statement's pattern matches
	Named  bool   // the pattern spells out the bucket's name
}

// Places lists where in a bucket the policy may allow something to the request's caller. The action
// and the resource of the request do not matter.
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

// literalPrefix is the text in front of the first wildcard.
func (p pattern) literalPrefix() string {
	if i := slices.IndexFunc(p, func(x piece) bool { return x.kind != literal }); i >= 0 {
		p = p[:i]
	}
	return p.literalText()
}

// sample is a shortest text that a pattern without variables matches.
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

package identity

import (
	"net/url"
	"slices"
	"strings"

	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// inlineMax is the maximum number of inline policies of a user, group or role.
const inlineMax = 100

// Document is the text of a policy. It is percent-encoded in XML responses, as on AWS, and
// unencoded in JSON responses.
type Document string

// String returns the percent-encoded text.
func (x Document) String() string { return strings.ReplaceAll(url.QueryEscape(string(x)), "+", "%20") }

// MarshalText implements encoding.TextMarshaler.
func (x Document) MarshalText() ([]byte, error) { return []byte(x), nil }

// inlinePolicyActions returns the actions on the inline policies of one kind of identity.
func inlinePolicyActions(k kind) []Verb {
	type named struct {
		Holder
		PolicyName string
	}
	// policyOf returns the identity that a request names and the index of the named inline policy.
	policyOf := func(d *Draft, q *named) (*metapb.IdentityRow, int, error) {
		row, err := d.find(k, q.name(k))
		if err != nil {
			return nil, 0, err
		}
		i := slices.IndexFunc(row.Inline, func(p *metapb.Pair) bool { return p.Name == q.PolicyName })
		if i < 0 {
			return nil, 0, fail(NoSuchEntity, "The %s policy with name %s cannot be found.", k.arnKind(), q.PolicyName)
		}
		return row, i, nil
	}
	return []Verb{
		newAction("Put"+k.noun+"Policy", func(d *Draft, q *struct {
			named
			PolicyDocument string
		}) (any, error) {
			row, err := d.find(k, q.name(k))
			if err != nil {
				return nil, err
			}
			if err := checkName("PolicyName", q.PolicyName, longNameMax); err != nil {
				return nil, err
			}
			if err := d.checkNewPolicy(q.PolicyDocument); err != nil {
				return nil, err
			}
			if err := d.checkRestrictions(q.PolicyDocument, each(row.Inline, (*metapb.Pair).GetValue)...); err != nil {
				return nil, err
			}
			row.Inline = setPair(row.Inline, q.PolicyName, q.PolicyDocument)
			if len(row.Inline) > inlineMax {
				return nil, fail(LimitExceeded, "Cannot exceed quota for policies of one %s: %d", k.arnKind(), inlineMax)
			}
			d.Put(row)
			return nil, nil
		}),
		newAction("Get"+k.noun+"Policy", func(d *Draft, q *named) (any, error) {
			row, i, err := policyOf(d, q)
			if err != nil {
				return nil, err
			}
			return struct {
				Holder
				PolicyName     string
				PolicyDocument Document
			}{holder(k, row.Name), row.Inline[i].Name, Document(row.Inline[i].Value)}, nil
		}),
		newListing("List"+k.noun+"Policies", func(d *Draft, q *struct {
			Holder
			Paging
		}) (any, error) {
			row, err := d.find(k, q.name(k))
			if err != nil {
				return nil, err
			}
			names := each(row.Inline, func(p *metapb.Pair) string { return p.Name })
			names, page, err := paginate(names, func(s string) string { return s }, &q.Paging)
			return struct {
				PolicyNames []string
				Page
			}{names, page}, err
		}),
		newAction("Delete"+k.noun+"Policy", func(d *Draft, q *named) (any, error) {
			row, i, err := policyOf(d, q)
			if err != nil {
				return nil, err
			}
			row.Inline = slices.Delete(row.Inline, i, i+1)
			d.Put(row)
			return nil, nil
		}),
	}
}

// checkPolicy rejects an identity policy that is too large, is malformed, or uses a condition key
// that minikv does not implement.
func checkPolicy(text string) error {
	if len(text) > policy.BytesMax {
		return fail(LimitExceeded, "A policy has at most %d bytes; this one has %d.", policy.BytesMax, len(text))
	}
	p, err := policy.ParseIdentity([]byte(text))
	if err != nil {
		return fail(MalformedPolicyDocument, "%s", err)
	}
	if key := p.Unanswered(); key != "" {
		return fail(NotImplemented, "The condition key %s is not implemented.", key)
	}
	return nil
}

// setPair replaces the value of the pair with the given name, or appends a new pair.
func setPair(all []*metapb.Pair, name, value string) []*metapb.Pair {
	for _, p := range all {
		if p.Name == name {
			p.Value = value
			return all
		}
	}
	return append(all, &metapb.Pair{Name: name, Value: value})
}

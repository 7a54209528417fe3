package policy

import "strings"

// limitingKeys are the condition keys that keep a statement from being public, if their values are
// fixed.
// Source: "The meaning of public" in
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/access-control-block-public-access.html
var limitingKeys = setOf(`aws:sourceip aws:sourcearn aws:sourceaccount aws:sourcevpc aws:sourcevpce
	aws:sourceowner aws:userid aws:principalorgid aws:principalaccount aws:principalarn
	s3:x-amz-server-side-encryption-aws-kms-key-id s3:dataaccesspointarn s3:dataaccesspointaccount`)

// Public says whether the policy lets everybody do something: an Allow to all that no condition
// with a fixed value limits.
func (p *Policy) Public() bool {
	for i := range p.statements {
		if s := &p.statements[i]; !s.deny && s.principals.everyone && !s.limited() {
			return true
		}
	}
	return false
}

func (s *statement) limited() bool {
	for i := range s.conditions {
		if s.conditions[i].limitsCallers {
			return true
		}
	}
	return false
}

// limitsCallers says whether the condition holds for few callers only. The widest network that
// counts as few is a /8, or a /32 of IPv6.
func limitsCallers(c *condition, operator string, wants []string) bool {
	if !limitingKeys[c.key] || c.negated || c.ifExists || c.forAll || c.null {
		return false
	}
	for _, w := range wants {
		if c.key == "s3:dataaccesspointarn" { // of an account, any will do
			w, _, _ = strings.Cut(w, ":accesspoint/")
		}
		if operator == "IpAddress" {
			if p, _ := parsePrefix(w); p.Addr().Is4() && p.Bits() < 8 || p.Addr().Is6() && p.Bits() < 32 {
				return false
			}
		} else if strings.ContainsAny(w, "*?$") || strings.EqualFold(w, AnonymousID) {
			return false
		}
	}
	return true
}

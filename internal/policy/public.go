package policy

import "strings"

// limitingKeys lists the condition keys that keep a statement from being public if they are
// compared with fixed values.
//
// Source: "The meaning of public" in
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/access-control-block-public-access.html
var limitingKeys = setOf(`aws:sourceip aws:sourcearn aws:sourceaccount aws:sourcevpc aws:sourcevpce
	aws:sourceowner aws:userid aws:principalorgid aws:principalaccount aws:principalarn
	s3:x-amz-server-side-encryption-aws-kms-key-id s3:dataaccesspointarn s3:dataaccesspointaccount`)

// Public reports whether the policy grants public access: it has an Allow for all principals that
// no condition restricts to a fixed set of callers.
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

// limitsCallers reports whether a condition restricts a statement enough that the statement is not
// public. The widest network that qualifies is a /8 in IPv4 and a /32 in IPv6.
func limitsCallers(c *condition, operator string, wants []string) bool {
	admitsUnlisted := c.negated || c.ifExists || c.forAll || c.null
	if !limitingKeys[c.key] || admitsUnlisted {
		return false
	}
	for _, w := range wants {
		if c.key == "s3:dataaccesspointarn" { // the access point's name may have wildcards if its account is fixed
			w, _, _ = strings.Cut(w, ":accesspoint/")
		}
		if operator == "IpAddress" {
			p, _ := parsePrefix(w)
			tooWide := (p.Addr().Is4() && p.Bits() < 8) || (p.Addr().Is6() && p.Bits() < 32)
			if tooWide {
				return false
			}
		} else if strings.ContainsAny(w, "*?$") || strings.EqualFold(w, AnonymousID) {
			return false
		}
	}
	return true
}

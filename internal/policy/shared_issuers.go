package policy

import (
	"fmt"
	"strings"

	"minikv/internal/lazyregexp"
)

// sharedIssuers maps the OpenID Connect issuers that give tokens to anybody to a claim that tells
// their customers apart. Where that is sub, the caller chooses the audience, so aud proves nothing.
var sharedIssuers = map[string]string{
	"token.actions.githubusercontent.com":   "sub",
	"vstoken.actions.githubusercontent.com": "sub",
	"gitlab.com":                            "sub",
	"app.terraform.io":                      "sub",
	"agent.buildkite.com":                   "sub",
	"oidc.codefresh.io":                     "sub",
	"scalr.io":                              "sub",
	"accounts.google.com":                   "aud",
	"api.pulumi.com/oidc":                   "aud",
	"cognito-identity.amazonaws.com":        "aud",
	"oidc.vercel.com":                       "aud",
}

// customerClaim matches the claims that no other customer of an issuer can have, as anybody can
// have the branch main.
var customerClaim = lazyregexp.New(`^(sub|email|hd|(job_)?workflow_ref|(repository|repository_owner|enterprise|actor)(_id)?|` +
	`(terraform_)?(namespace|project|user|organization)_(id|path|slug|login|email)|terraform_organization_name)$`)

// TrustedStrangers returns an added statement of a trust policy that admits every customer of a
// shared issuer, or nil.
func (r *Review) TrustedStrangers() *Ignored {
	return r.first(func(n node) string {
		if n.denies() {
			return ""
		}
		for _, provider := range n.field("Principal").values("Federated") {
			issuer := provider
			if _, name, isARN := strings.Cut(provider, ":oidc-provider/"); isARN {
				issuer = name
			}
			issuer = strings.TrimSuffix(strings.ToLower(issuer), "/")
			if claim := sharedIssuers[issuer]; claim != "" && !selectsCustomer(n, issuer) {
				return fmt.Sprintf("anybody can get a token from %s, and could assume the role; "+
					"add a StringEquals or StringLike condition on %[1]s:%s that names only yours", issuer, claim)
			}
		}
		return ""
	})
}

// selectsCustomer reports whether a statement requires certain values of the issuer's claim.
func selectsCustomer(n node, issuer string) bool {
	for _, operator := range n.field("Condition").members {
		for _, m := range operator.value.members {
			claim, isClaim := strings.CutPrefix(strings.ToLower(m.name), issuer+":")
			namesCustomer := customerClaim.MatchString(claim) || (strings.HasSuffix(claim, "aud") && sharedIssuers[issuer] == "aud")
			requiresValue := strings.Contains(operator.name, "String") && !strings.Contains(operator.name, "Not")
			if !isClaim || !namesCustomer || !requiresValue || holdsWithoutValue(operator.name, m.value) {
				continue
			}
			if values, _ := m.value.texts(); !matchesAnyCustomer(values) {
				return true
			}
		}
	}
	return false
}

// matchesAnyCustomer reports whether a pattern, such as repo:*, has a wildcard for the customer.
func matchesAnyCustomer(patterns []string) bool {
	for _, pattern := range patterns {
		switch fixed, _, hasWildcard := strings.Cut(pattern, "*"); fixed {
		case "", "repo:", "project_path:", "organization:":
			if hasWildcard {
				return true
			}
		}
	}
	return false
}

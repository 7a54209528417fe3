package policy

import (
	"slices"
	"strings"

	"minikv/internal/lazyregexp"
)

// Principal identifies the caller of a request in the terms of a policy's Principal element.
type Principal struct {
	Account   string // the 12-digit account ID, or "" for a caller without an account
	Canonical string // the account's canonical ID
	// ARN is the ARN of the user, role or session. For an account's root it is
	// arn:aws:iam::ACCOUNT:root.
	ARN  string
	ID   string // the user's unique ID, or ROLEID:SESSION for a role session
	Role string // the role's ARN, for a role session
	// Service is set instead of Account for a service principal, such as logging.s3.amazonaws.com.
	Service  string
	Provider string // the identity provider's ARN, for a federated caller
}

// AnonymousID is the value of aws:PrincipalAccount and aws:userid in an unsigned request.
const AnonymousID = "anonymous"

// isAnonymousUserID reports whether values is the aws:userid of an unsigned request. The Null
// operator and policy variables treat that ID as absent, because stored policies use them to
// distinguish signed requests, and "home/${aws:userid}/*" must not open a prefix to everybody.
func isAnonymousUserID(key string, values []string) bool {
	return key == "aws:userid" && len(values) == 1 && values[0] == AnonymousID
}

// Named describes how specifically a statement's Principal element matches the caller.
type Named uint8

// The values of Named are ordered from the least to the most specific match.
const (
	NotNamed Named = iota
	// Account means that only the caller's account is named, which delegates the decision to the
	// policies of that account.
	Account
	Itself  // the caller's user or role is named, or the principal is "*"
	Session // the caller's role session is named
)

// principals is a statement's parsed Principal or NotPrincipal element.
type principals struct {
	not          bool // NotPrincipal
	everyone     bool
	accounts     []string
	canonicalIDs []string
	arns         []string
	boundIDs     []string // unique IDs that replace ARNs; see Policy.Bind
	providers    []string // Federated principals
	services     []string
}

var (
	accountID    = lazyregexp.New(`^[0-9]{12}$`)
	canonicalID  = lazyregexp.New(`^[^*?]{1,256}$`) // configured users may have arbitrary canonical IDs
	principalARN = lazyregexp.New(`^arn:aws:(iam::[0-9]{12}:(root|(user|role)/[^*?]+)|iam::cloudfront:user/[^*?]+|` +
		`sts::[0-9]{12}:(assumed-role/[^*?/]+|federated-user)/[^*?/]+)$`)
)

// everyone is the principal of all statements in identity-based policies, which apply to any caller
// that has the policy.
var everyone = &principals{everyone: true}

func parsePrincipals(n node) (*principals, error) {
	p := new(principals)
	if n.kind == '"' && n.text == "*" {
		p.everyone = true
		return p, nil
	}
	if n.kind != '{' || len(n.members) == 0 {
		return p, malformed("Invalid principal in policy")
	}
	for _, m := range n.members {
		values, ok := m.value.texts()
		if !ok || len(values) == 0 {
			return p, malformed("Invalid principal in policy")
		}
		for _, v := range values {
			if !p.add(m.name, v) {
				return p, malformed("Invalid principal in policy: %q: %q", m.name, v)
			}
		}
	}
	return p, nil
}

// IsPrincipal reports whether a Principal element can list a name under a kind, such as AWS.
func IsPrincipal(kind, name string) bool { return new(principals).add(kind, name) }

func (p *principals) add(kind, v string) bool {
	switch kind {
	case "AWS":
		switch {
		case v == "*":
			p.everyone = true
		case accountID.MatchString(v):
			p.accounts = append(p.accounts, v)
		case !principalARN.MatchString(v):
			return false
		case strings.HasSuffix(v, ":root"):
			p.accounts = append(p.accounts, v[len("arn:aws:iam::"):len(v)-len(":root")])
		default:
			p.arns = append(p.arns, v)
		}
		return true
	case "CanonicalUser":
		p.canonicalIDs = append(p.canonicalIDs, v)
		return canonicalID.MatchString(v)
	case "Service":
		p.services = append(p.services, v)
		return strings.HasSuffix(v, ".amazonaws.com") && !strings.ContainsAny(v, "*?")
	case "Federated": // such callers get access by assuming a role
		p.providers = append(p.providers, v)
		return v != "" && !strings.ContainsAny(v, "*?")
	}
	return false
}

// match returns how specifically the element matches the caller, taking NotPrincipal into account.
func (p *principals) match(who *Principal) Named {
	named := p.named(who)
	if !p.not {
		return named
	}
	// A NotPrincipal must list the account along with each user that it exempts, so listing the
	// account exempts only the account's root.
	onlyAccountListed := named == Account && who.Account != "" && who.ARN != "arn:aws:iam::"+who.Account+":root"
	if named == NotNamed || onlyAccountListed {
		return Itself
	}
	// A NotPrincipal must list the role along with each session that it exempts, so if it lists
	// sessions of the role, the role's other sessions are not exempt.
	if named == Itself && !p.everyone && who.Role != "" && p.namesSessionOfRole(who) {
		return Itself
	}
	return NotNamed
}

// namesSessionOfRole reports whether the statement names any session of the caller's role.
func (p *principals) namesSessionOfRole(who *Principal) bool {
	anyWith := func(names []string, prefix string) bool {
		return prefix != "" && slices.ContainsFunc(names, func(s string) bool { return strings.HasPrefix(s, prefix) })
	}
	return anyWith(p.arns, who.ARN[:strings.LastIndexByte(who.ARN, '/')+1]) || anyWith(p.boundIDs, who.ID[:strings.IndexByte(who.ID, ':')+1])
}

func (p *principals) named(who *Principal) Named {
	switch {
	case who.Provider != "":
		switch {
		case slices.Contains(p.providers, who.Provider):
			return Itself
		case p.everyone:
			return Account // a Deny to "*" applies to a federated caller, but "*" does not name it
		}
		return NotNamed
	case who.Service != "" && slices.Contains(p.services, who.Service):
		return Itself
	case who.Account != "" && who.Role != "" && (slices.Contains(p.arns, who.ARN) || slices.Contains(p.boundIDs, who.ID)):
		return Session
	case p.everyone:
		return Itself
	case who.Account == "":
		return NotNamed
	case slices.Contains(p.arns, who.ARN), who.Role != "" && slices.Contains(p.arns, who.Role), p.isBound(who):
		return Itself
	case slices.Contains(p.accounts, who.Account), slices.Contains(p.canonicalIDs, who.Canonical):
		return Account
	}
	return NotNamed
}

// isBound reports whether the bound IDs include the unique ID of the caller or of its role.
func (p *principals) isBound(who *Principal) bool {
	if len(p.boundIDs) == 0 || who.ID == "" {
		return false
	}
	id, _, _ := strings.Cut(who.ID, ":")
	return slices.Contains(p.boundIDs, id)
}

package policy

import (
	"regexp"
	"slices"
	"strings"
)

// Principal is who asks.
type Principal struct {
	Account   string // 12 digits; "": anonymous
	Canonical string // its canonical id
	ARN       string // of the user, role or session; of an account's root: arn:aws:iam::ACCOUNT:root
	ID        string // of the user; of a role's session ROLEID:SESSION
	Role      string // ARN of the role whose session it is
	Service   string // logging.s3.amazonaws.com; then there is no account
	Provider  string // ARN of who vouches for somebody who has no account
}

// AnonymousID is the value of aws:PrincipalAccount and aws:userid in an unsigned request.
const AnonymousID = "anonymous"

// isAnonymousUserID reports whether the values are the aws:userid of an unsigned request. Null and
// policy variables treat it as no value: stored policies use them to tell signed requests from
// others, and "home/${aws:userid}/*" must not open a folder to everybody.
func isAnonymousUserID(key string, values []string) bool {
	return key == "aws:userid" && len(values) == 1 && values[0] == AnonymousID
}

// Named says how a statement names the caller.
type Named uint8

// The ways, from the widest on.
const (
	NotNamed Named = iota
	Account        // by its account: that leaves to the account which of its users may
	Itself         // as itself, or as anybody
	Session        // as the very session of a role
)

// principals is who a statement is about.
type principals struct {
	not          bool // NotPrincipal
	everyone     bool
	accounts     []string
	canonicalIDs []string // canonical
	arns         []string
	boundIDs     []string // ids that stand for ARNs: see Policy.Bind
	providers    []string // by providers
	services     []string
}

var (
	accountID    = regexp.MustCompile(`^[0-9]{12}$`)
	canonicalID  = regexp.MustCompile(`^[^*?]{1,256}$`) // as users may have it
	principalARN = regexp.MustCompile(`^arn:aws:(iam::[0-9]{12}:(root|(user|role)/[^*?]+)|iam::cloudfront:user/[^*?]+|` +
		`sts::[0-9]{12}:(assumed-role/[^*?/]+|federated-user)/[^*?/]+)$`)
)

// everyone is who the statements of an identity's policy are about: whoever has it.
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
	case "Federated": // such callers come as roles
		p.providers = append(p.providers, v)
		return v != "" && !strings.ContainsAny(v, "*?")
	}
	return false
}

func (p *principals) match(who *Principal) Named {
	named := p.named(who)
	if !p.not {
		return named
	}
	// NotPrincipal must list the account beside each user that it spares, so the account itself
	// spares only its root.
	if named == NotNamed || named == Account && who.Account != "" && who.ARN != "arn:aws:iam::"+who.Account+":root" {
		return Itself
	}
	// Likewise, it lists the role beside each session that it spares.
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
			return Account // enough to be denied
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

// isBound says whether the policy names the caller by its id, or that of its role.
func (p *principals) isBound(who *Principal) bool {
	if len(p.boundIDs) == 0 || who.ID == "" {
		return false
	}
	id, _, _ := strings.Cut(who.ID, ":")
	return slices.Contains(p.boundIDs, id)
}

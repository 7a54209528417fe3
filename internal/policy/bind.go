package policy

import "slices"

// Names returns the ARNs of the users, roles and sessions that the policy names as principals.
func (p *Policy) Names() []string {
	var all []string
	for i := range p.statements {
		for _, arn := range p.statements[i].principals.arns {
			if !slices.Contains(all, arn) {
				all = append(all, arn)
			}
		}
	}
	return all
}

// Bind replaces principal ARNs with the unique IDs that they had when the policy was stored, so
// that a user or role that is later re-created under the same name does not match. Bind modifies
// the policy, so call it only right after parsing.
func (p *Policy) Bind(ids map[string]string) {
	if len(ids) == 0 {
		return
	}
	for i := range p.statements {
		who := p.statements[i].principals
		if len(who.arns) == 0 { // leaves the shared everyone value unmodified
			continue
		}
		who.arns = slices.DeleteFunc(who.arns, func(arn string) bool {
			id, bound := ids[arn]
			if bound {
				who.boundIDs = append(who.boundIDs, id)
			}
			return bound
		})
	}
}

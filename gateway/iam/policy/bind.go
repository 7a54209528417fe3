package policy

import "slices"

// Names are the ARNs of the users, roles and sessions that the policy names.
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

// Bind puts ids in the place of ARNs. They were found when the policy was stored: who is made anew
// under the name later is another. For who has just parsed the policy.
func (p *Policy) Bind(ids map[string]string) {
	if len(ids) == 0 {
		return
	}
	for i := range p.statements {
		who := p.statements[i].principals
		if len(who.arns) == 0 { // as in the one that identities' policies share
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

package identity

import (
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// These types form the response to `mc admin policy entities`, which shows the policies of users
// and groups.
type (
	minioEntities struct {
		Timestamp Time             `json:"timestamp"`
		Users     []userPolicies   `json:"userMappings,omitempty"`
		Groups    []groupPolicies  `json:"groupMappings,omitempty"`
		Policies  []policyEntities `json:"policyMappings,omitempty"`
	}
	userPolicies struct {
		User     string          `json:"user"`
		Policies []string        `json:"policies"`
		In       []groupPolicies `json:"memberOfMappings,omitempty"`
	}
	groupPolicies struct {
		Group    string   `json:"group"`
		Policies []string `json:"policies"`
	}
	policyEntities struct {
		Policy string   `json:"policy"`
		Users  []string `json:"users,omitempty"`
		Groups []string `json:"groups,omitempty"`
	}
)

var minioEntityActions = []Verb{
	// The response covers the users, groups and policies that the request names, or all of them if it
	// names none.
	newListing("idp/builtin/policy-entities", func(d *Draft, q *minioEntitiesRequest) (any, error) {
		d.authorizeAs(opListEntities)
		users, err := d.listAll(object.KindUser)
		if err != nil {
			return nil, err
		}
		if err := d.May(d.ARN("policy", "", "")); err != nil {
			return nil, err
		}
		return d.minioEntities(q, slices.DeleteFunc(users, func(row *metapb.IdentityRow) bool { return row.Ldap != nil }), false)
	}),
}

type minioEntitiesRequest struct{ User, Group, Policy []string }

// minioEntities returns the policies of users, and of either the LDAP groups or the local groups.
func (d *Draft) minioEntities(q *minioEntitiesRequest, users []*metapb.IdentityRow, ofLDAP bool) (*minioEntities, error) {
	groups, err := d.listAll(object.KindGroup)
	if err != nil {
		return nil, err
	}
	policies, err := d.minioPolicies()
	if err != nil {
		return nil, err
	}
	all, a := len(q.User)+len(q.Group)+len(q.Policy) == 0, &minioEntities{Timestamp: Time(now())}
	of, byPolicy := map[string]groupPolicies{}, map[string]*policyEntities{}
	mapped := func(name string) *policyEntities {
		if byPolicy[name] == nil {
			byPolicy[name] = &policyEntities{Policy: name}
		}
		return byPolicy[name]
	}
	for _, row := range groups {
		g := groupPolicies{minioHolderName(row), policyNames(row, policies)}
		if len(g.Policies) == 0 {
			continue
		}
		of[row.Id] = g
		if (row.Ldap != nil) != ofLDAP {
			continue
		}
		if all || slices.Contains(q.Group, g.Group) {
			a.Groups = append(a.Groups, g)
		}
		for _, name := range g.Policies {
			mapped(name).Groups = append(mapped(name).Groups, g.Group)
		}
	}
	for _, row := range users {
		if ofLDAP { // MinIO gives these rights without a policy
			row.Attached = without(row.Attached, iam.SelfService)
		}
		u := userPolicies{User: minioHolderName(row), Policies: policyNames(row, policies), In: groupsOf(row, groups, of)}
		if (all || slices.Contains(q.User, u.User)) && len(u.Policies)+len(u.In) > 0 {
			a.Users = append(a.Users, u)
		}
		for _, name := range u.Policies {
			mapped(name).Users = append(mapped(name).Users, u.User)
		}
	}
	for _, row := range policies {
		if p := byPolicy[row.shown]; p != nil && (all || slices.Contains(q.Policy, p.Policy)) {
			a.Policies = append(a.Policies, *p)
		}
	}
	slices.SortFunc(a.Policies, func(p, q policyEntities) int { return strings.Compare(p.Policy, q.Policy) })
	return a, nil
}

func groupsOf(user *metapb.IdentityRow, groups []*metapb.IdentityRow, of map[string]groupPolicies) (in []groupPolicies) {
	ids := slices.Clone(user.Groups)
	for i := 0; user.Ldap != nil && i < len(groups); i++ {
		if isInLDAPGroup(user, groups[i]) {
			ids = append(ids, groups[i].Id)
		}
	}
	for _, id := range ids {
		if g, ok := of[id]; ok {
			in = append(in, g)
		}
	}
	return in
}

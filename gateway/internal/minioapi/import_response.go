package minioapi

import "minikv/gateway/identity"

type (
	// importedIdentities is what MinIO answers to an import. Its clients show what was added and what
	// failed; Taken is for ours.
	importedIdentities struct {
		Skipped identityNames    `json:"skipped"`
		Removed identityNames    `json:"removed"`
		Added   identityNames    `json:"added"`
		Failed  identityFailures `json:"failed"`
		Taken   []identity.Taken `json:"taken"`
	}
	identityNames struct {
		Policies        []string `json:"policies,omitempty"`
		Users           []string `json:"users,omitempty"`
		Groups          []string `json:"groups,omitempty"`
		ServiceAccounts []string `json:"serviceAccounts,omitempty"`
	}
	identityFailure struct {
		Name string `json:"name"` // and why: mc can read no more, and shows it
	}
	identityFailures struct {
		Policies        []identityFailure `json:"policies,omitempty"`
		Users           []identityFailure `json:"users,omitempty"`
		Groups          []identityFailure `json:"groups,omitempty"`
		ServiceAccounts []identityFailure `json:"serviceAccounts,omitempty"`
	}
)

// listFor is the list for a kind of identity.
func (n *identityNames) listFor(kind string) *[]string {
	return selectByKind(kind, &n.Policies, &n.Users, &n.Groups, &n.ServiceAccounts)
}

func (n *identityFailures) listFor(kind string) *[]identityFailure {
	return selectByKind(kind, &n.Policies, &n.Users, &n.Groups, &n.ServiceAccounts)
}

func selectByKind[T any](kind string, policies, users, groups, keys T) T {
	switch kind {
	case identity.KindPolicy:
		return policies
	case identity.KindGroup:
		return groups
	case identity.KindKey:
		return keys
	}
	return users
}

func importedIAM(taken []identity.Taken) *importedIdentities {
	a := &importedIdentities{Taken: taken}
	for _, t := range taken {
		if t.Why != "" {
			to := a.Failed.listFor(t.Kind)
			*to = append(*to, identityFailure{t.Name + " (" + t.Why + ")"})
			continue
		}
		to := a.Skipped.listFor(t.Kind)
		if t.Made {
			to = a.Added.listFor(t.Kind)
		}
		*to = append(*to, t.Name)
	}
	return a
}

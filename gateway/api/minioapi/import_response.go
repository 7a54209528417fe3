package minioapi

import "minikv/gateway/identity"

type (
	// importedIdentities is MinIO's response to an import of identities. MinIO's clients display Added
	// and Failed. Taken is an extension for minikv's own client.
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
		// Name includes the reason for the failure, because mc decodes and displays only this field.
		Name string `json:"name"`
	}
	identityFailures struct {
		Policies        []identityFailure `json:"policies,omitempty"`
		Users           []identityFailure `json:"users,omitempty"`
		Groups          []identityFailure `json:"groups,omitempty"`
		ServiceAccounts []identityFailure `json:"serviceAccounts,omitempty"`
	}
)

// listFor returns the list that holds the names of the given kind of identity.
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

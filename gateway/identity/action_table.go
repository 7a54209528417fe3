package identity

import (
	"maps"
	"slices"
)

// actionsByService holds all actions, keyed by service and then by name.
var actionsByService = map[string]map[string]Verb{IAM: indexByName(iamActions()), STS: indexByName(stsActions), Usage: indexByName(usageActions), MinIO: indexByName(minioActions()),
	Keyring: indexByName(keyringActions), KMS: indexByName(kmsActions)}

// Names returns the sorted names of a service's actions.
func Names(service string) []string { return slices.Sorted(maps.Keys(actionsByService[service])) }

// Offers reports whether a service has the named action.
func Offers(service, name string) bool {
	_, ok := actionsByService[service][name]
	return ok
}

func iamActions() []Verb {
	all := slices.Concat(userActions, loginProfileActions, groupActions, roleActions, accessKeyActions, accountActions,
		policyActions, policyListActions, providerActions, summaryActions, simulateActions, unsupportedFeatureActions,
		[]Verb{listAllAccessKeysAction, listAccessibleBucketsAction, checkPermissionsAction, checkPolicyAction})
	for _, k := range holders {
		all = slices.Concat(all, inlinePolicyActions(k), attachActions(k))
	}
	for _, k := range taggableKinds {
		all = append(all, tagActions(k)...)
	}
	return all
}

func indexByName(all []Verb) map[string]Verb {
	m := make(map[string]Verb, len(all))
	for _, v := range all {
		m[v.Name] = v
	}
	return m
}

func minioActions() []Verb {
	return slices.Concat(minioUserActions, minioGroupActions, minioPolicyActions, minioKeyActions,
		minioInfoActions, minioQuotaActions, minioEntityActions, minioLDAPActions)
}

package identity

import (
	"maps"
	"slices"
)

// verbs by service and name.
var verbs = map[string]map[string]Verb{IAM: byVerb(iamVerbs()), STS: byVerb(sessionVerbs), Usage: byVerb(usageVerbs), MinIO: byVerb(minioVerbs()),
	Keyring: byVerb(keyringVerbs), KMS: byVerb(masterVerbs)}

// Names are those of a service's verbs, sorted.
func Names(service string) []string { return slices.Sorted(maps.Keys(verbs[service])) }

// Offers reports whether a service has a verb.
func Offers(service, name string) bool {
	_, ok := verbs[service][name]
	return ok
}

func iamVerbs() []Verb {
	all := slices.Concat(userVerbs, groupVerbs, roleVerbs, keyVerbs, accountVerbs, policyVerbs, policyListVerbs, providerVerbs, summaryVerbs, simulateVerbs, absentVerbs,
		[]Verb{accessibleVerb, checkPermissionsVerb, checkPolicyVerb})
	for _, k := range holders {
		all = slices.Concat(all, inlineVerbs(k), attachVerbs(k))
	}
	for _, k := range taggedKinds {
		all = append(all, tagVerbs(k)...)
	}
	return all
}

func byVerb(all []Verb) map[string]Verb {
	m := make(map[string]Verb, len(all))
	for _, v := range all {
		m[v.Name] = v
	}
	return m
}

func minioVerbs() []Verb {
	return slices.Concat(minioUserVerbs, minioGroupVerbs, minioPolicyVerbs, minioKeyVerbs, minioInfoVerbs, minioQuotaVerbs, minioEntityVerbs)
}

package identity

import (
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// builtinPrefix begins the ARN of every built-in policy. Built-in policies correspond to AWS
// managed policies, and are available in all accounts.
const builtinPrefix = "arn:aws:iam::aws:policy/"

// builtinPolicies returns newly created rows for the built-in policies, sorted by name. The rows
// are never stored, and their ID is the policy's ARN.
func builtinPolicies() []*metapb.IdentityRow {
	var all []*metapb.IdentityRow
	for arn, text := range iam.Managed {
		all = append(all, &metapb.IdentityRow{
			Id: arn, Kind: object.KindPolicy, Name: strings.TrimPrefix(arn, builtinPrefix), Path: "/", DefaultVersion: 1,
			Versions: []*metapb.PolicyVersion{{Number: 1, Document: text}},
		})
	}
	slices.SortFunc(all, byName)
	return all
}

// anyPolicyOf is like policyOf, but also accepts the row of a built-in policy.
func (d *Draft) anyPolicyOf(row *metapb.IdentityRow) *Policy {
	p := d.policyOf(row)
	if strings.HasPrefix(row.Id, builtinPrefix) {
		p.Arn, p.PolicyId = row.Id, "ANPA"+strings.ToUpper(row.Name)
	}
	return p
}

// findAnyPolicy finds a built-in policy or one of the account's own by its ARN or name, and
// authorizes the action on it.
func (d *Draft) findAnyPolicy(arn string) (*metapb.IdentityRow, error) {
	arn, err := d.policyARN(arn)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(arn, builtinPrefix) {
		return d.findOwnPolicy(arn)
	}
	// The empty query refreshes the caller's cached permissions.
	if _, err := d.query(&metapb.IdentitiesQuery{}); err != nil {
		return nil, err
	}
	if err := d.May(arn); err != nil {
		return nil, err
	}
	for _, row := range builtinPolicies() {
		if row.Id == arn {
			return row, nil
		}
	}
	return nil, noPolicy(arn)
}

// builtinAliases maps MinIO's policy names, in lower case, to the names of the corresponding
// built-in policies.
var builtinAliases = map[string]string{
	"readonly": "AmazonS3ReadOnlyAccess", "readwrite": "AmazonS3FullAccess", "consoleadmin": "AdministratorAccess",
}

// builtinARN returns the ARN of the built-in policy with the given name or alias. It returns any
// other name, and any ARN, unchanged.
func builtinARN(name string) string {
	if strings.HasPrefix(name, "arn:") {
		return name
	}
	if plain := builtinAliases[strings.ToLower(name)]; plain != "" {
		name = plain
	}
	if _, ok := iam.Managed[builtinPrefix+name]; ok {
		return builtinPrefix + name
	}
	return name
}

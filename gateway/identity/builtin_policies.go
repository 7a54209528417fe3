package identity

import (
	"slices"
	"strings"

	"minikv/gateway/iam"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// everybodys prefix is that of policies that all accounts have.
const builtinPrefix = "arn:aws:iam::aws:policy/"

// builtinPolicies are the policies that all accounts have, as rows that nobody can change.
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

// anyPolicyOf is policyOf for those that all accounts have, too.
func (d *Draft) anyPolicyOf(row *metapb.IdentityRow) *Policy {
	p := d.policyOf(row)
	if strings.HasPrefix(row.Id, builtinPrefix) {
		p.Arn, p.PolicyId = row.Id, "ANPA"+strings.ToUpper(row.Name)
	}
	return p
}

// findAnyPolicy finds a managed policy by its ARN, and asks whether the caller may do the verb with
// it.
func (d *Draft) findAnyPolicy(arn string) (*metapb.IdentityRow, error) {
	arn, err := d.policyARN(arn)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(arn, builtinPrefix) {
		return d.findOwnPolicy(arn)
	}
	if _, err := d.query(&metapb.IdentitiesQuery{}); err != nil { // tells whether the caller's rights are others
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

// builtinAliases are what users of other stores call the policies that all accounts have.
var builtinAliases = map[string]string{
	"readonly": "AmazonS3ReadOnlyAccess", "readwrite": "AmazonS3FullAccess", "consoleadmin": "AdministratorAccess",
}

// builtinARN is the ARN of a policy that all accounts have, by a plain name. Others stay.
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

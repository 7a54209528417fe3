//go:build !e2e

package iam

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/identity"
)

func TestAdminAPIRefusesUnknownFields(t *testing.T) {
	x := startAdminAPI(t)
	for _, service := range []string{identity.IAM, identity.STS, identity.KMS, identity.Usage, identity.Keyring} {
		for _, verb := range identity.Names(service) {
			x.expectError(400, verb+` has no field \"Misspelled\"`, inproc.Root, service+"/"+verb, fields{"Misspelled": nil})
		}
	}
	x.expectError(400, "PolicyDocument", x.owner, "iam/CreateAccessKey", fields{"UserName": "ann", "Policy": homePolicy})
	x.expectError(400, "Policy", x.ann, "sts/GetSessionToken", fields{"Policy": homePolicy})
	x.expectError(400, "Checks[1].Bucket", x.ann, "iam/CheckPermissions", fields{"Checks": []fields{
		{"Action": "s3:GetObject"}, {"Action": "s3:GetObject", "Bucket": "bkt"}}})
	keys := mustPost[struct{ AccessKeyMetadata []identity.AccessKey }](x, x.owner, "iam/ListAccessKeys", fields{"UserName": "ann"})
	assert.Len(t, keys.AccessKeyMetadata, 1)

	// The API still accepts field names in another letter case, AWS parameters that minikv ignores,
	// and the requests that the command line and the console send.
	for _, q := range []struct {
		name string
		body fields
	}{
		{"iam/GetUser", fields{"username": "ann"}},
		{"iam/ListPolicyVersions", fields{"PolicyArn": "arn:aws:iam::aws:policy/AdministratorAccess", "MaxItems": 1000}},
		{"iam/SimulatePrincipalPolicy", fields{"PolicySourceArn": "arn:aws:iam::222222222222:user/ann", "ActionNames": []string{"s3:GetObject"},
			"ContextEntries": []fields{{"ContextKeyName": "aws:SourceIp", "ContextKeyValues": []string{"192.0.2.1"}, "ContextKeyType": "ip"}}}},
		{"iam/CheckPermissions", fields{"Checks": []fields{{"Action": "s3:ListBucket", "Context": fields{"s3:prefix": []string{"a"}}}}}},
		{"iam/DeleteAccessKey", fields{"UserName": "ann", "AccessKeyId": x.ann.Key, "Status": ""}},
	} {
		mustPost[any](x, x.owner, q.name, q.body)
	}
}

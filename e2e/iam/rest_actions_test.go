package iam

import (
	"fmt"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/identity"
)

// verbPermissions has a row for each verb below /admin/v1/: a request, and what it is answered.
// Those of IAM stand in iamRows; these show that REST asks the same rules.
var verbPermissions = map[string]struct {
	request string
	answers
}{
	"iam/CheckPermissions":          {`{"Checks":[{"Action":"s3:GetObject","Resource":"bkt/k"}]}`, everybody("200")},
	"iam/CheckPolicy":               {`{"Vocabulary":true}`, everybody("200")},
	"iam/ListAccessibleBuckets":     {"{}", everybody("200")},
	"iam/ListAccounts":              {"{}", operators("200")},
	"iam/ListUsers":                 {"{}", everybody("200")},
	"keyring/GetKeyring":            {"{}", operators("200")},
	"keyring/RotateKeyring":         {"{}", operators("200")},
	"keyring/UnlockKeyring":         {`{"Secret":"x"}`, operators("200")},
	"kms/CreateKey":                 {`{"Name":"NEW"}`, everybody("200")},
	"kms/DescribeKey":               {`{"KeyId":"hers"}`, ofAccount("200")},
	"kms/DisableKey":                {`{"KeyId":"hers"}`, ofAccount("200")},
	"kms/EnableKey":                 {`{"KeyId":"hers"}`, ofAccount("200")},
	"kms/ListKeys":                  {"{}", everybody("200")},
	"sts/AssumeRole":                {`{"RoleArn":"arn:aws:iam::222222222222:role/hers","RoleSessionName":"s1"}`, signed("200")},
	"sts/AssumeRoleWithWebIdentity": {`{"RoleArn":"arn:aws:iam::222222222222:role/hers","RoleSessionName":"s1","WebIdentityToken":"x"}`, everybody("400 InvalidIdentityToken")},
	"sts/GetCallerIdentity":         {"{}", everybody("200")},
	"sts/Presign":                   {`{"Bucket":"bkt","Key":"k","Endpoint":"http://localhost"}`, signed("200")},
	"sts/GetSessionToken":           {"{}", everybody("200")},
	"usage/ListUsage":               {`{"All":true}`, operators("200")},
	"usage/PutQuota":                {`{"BucketName":"bkt","Bytes":1000000000}`, answers{"200", inproc.Denied, inproc.Unsigned, "200"}},
}

// everybody who signs is answered for the own account.
func everybody(all string) answers { return answers{all, all, inproc.Unsigned, all} }

// ofAccount answers who finds the thing in the own account.
func ofAccount(owner string) answers {
	return answers{owner, "404 NoSuchEntity", inproc.Unsigned, "404 NoSuchEntity"}
}

// makeForVerbs makes what the rows name.
func makeForVerbs(x *inproc.Sender) {
	trust := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"222222222222"}}}`
	require.Empty(x.T, x.IAM(inproc.Callers[0], nil, "CreateRole", "RoleName", "hers", "AssumeRolePolicyDocument", trust))
	require.Equal(x.T, "200", x.Send(x.REST, inproc.Callers[0], "POST", "/admin/v1/kms/CreateKey", `{"Name":"hers"}`))
}

// askVerbs asks each verb of a service as each caller.
func askVerbs(x *inproc.Sender, service string) {
	made := 0
	for _, verb := range identity.Names(service) {
		name := service + "/" + verb
		row, known := verbPermissions[name]
		if !known {
			assert.Equal(x.T, identity.IAM, service, "%s has no row", name)
			continue
		}
		askAll(x, name, row.answers, func(who inproc.Caller) string {
			made++
			return x.Send(x.REST, who, "POST", "/admin/v1/"+name, strings.Replace(row.request, "NEW", fmt.Sprint("key", made), 1))
		})
	}
}

package iam

import (
	"fmt"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/identity"
)

// actionPermissions has a request and the expected responses for each identity action under
// /admin/v1/. The IAM actions are covered by iamRows, so only a few are repeated here, to show that
// the REST API applies the same rules.
var actionPermissions = map[string]struct {
	request string
	wantResponses
}{
	"iam/CheckPermissions":           {`{"Checks":[{"Action":"s3:GetObject","Resource":"bkt/k"}]}`, anyAccount("200")},
	"iam/CheckPolicy":                {`{"Vocabulary":true}`, anyAccount("200")},
	"iam/ListAccessibleBuckets":      {"{}", anyAccount("200")},
	"iam/ListAccounts":               {"{}", rootOnly("200")},
	"iam/ListUsers":                  {"{}", anyAccount("200")},
	"keyring/GetKeyring":             {"{}", rootOnly("200")},
	"keyring/RotateKeyring":          {"{}", rootOnly("200")},
	"keyring/UnlockKeyring":          {`{"Secret":"x"}`, rootOnly("200")},
	"kms/CreateKey":                  {`{"Name":"NEW"}`, anyAccount("200")},
	"kms/DescribeKey":                {`{"KeyId":"hers"}`, ownAccountOnly("200")},
	"kms/DisableKey":                 {`{"KeyId":"hers"}`, ownAccountOnly("200")},
	"kms/EnableKey":                  {`{"KeyId":"hers"}`, ownAccountOnly("200")},
	"kms/ListKeys":                   {"{}", anyAccount("200")},
	"sts/AssumeRole":                 {`{"RoleArn":"arn:aws:iam::222222222222:role/hers","RoleSessionName":"s1"}`, restOwnerOnly("200")},
	"sts/AssumeRoleWithWebIdentity":  {`{"RoleArn":"arn:aws:iam::222222222222:role/hers","RoleSessionName":"s1","WebIdentityToken":"x"}`, anyAccount("400 InvalidIdentityToken")},
	"sts/AssumeRoleWithLDAPIdentity": {`{"LDAPUsername":"u","LDAPPassword":"wrong"}`, anyAccount("400 InvalidInput")},
	"sts/GetCallerIdentity":          {"{}", anyAccount("200")},
	"sts/Presign":                    {`{"Bucket":"bkt","Key":"k","Endpoint":"http://localhost"}`, restOwnerOnly("200")},
	"sts/GetSessionToken":            {"{}", anyAccount("200")},
	"usage/ListUsage":                {`{"All":true}`, rootOnly("200")},
	"usage/PutQuota":                 {`{"BucketName":"bkt","Bytes":1000000000}`, wantResponses{"200", inproc.Denied, inproc.Unsigned, "200"}},
}

// anyAccount returns the responses of an action that every authenticated caller may use on its own
// account.
func anyAccount(all string) wantResponses { return wantResponses{all, all, inproc.Unsigned, all} }

// ownAccountOnly returns the responses of an action on a resource of the owner's account, which
// other accounts cannot see.
func ownAccountOnly(owner string) wantResponses {
	return wantResponses{owner, "404 NoSuchEntity", inproc.Unsigned, "404 NoSuchEntity"}
}

// createActionEntities creates the role and the KMS key that the requests in actionPermissions
// refer to.
func createActionEntities(x *inproc.Sender) {
	trust := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"222222222222"}}}`
	require.Empty(x.T, x.IAM(inproc.Callers[0], nil, "CreateRole", "RoleName", "hers", "AssumeRolePolicyDocument", trust))
	require.Equal(x.T, "200", x.Send(x.REST, inproc.Callers[0], "POST", "/admin/v1/kms/CreateKey", `{"Name":"hers"}`))
}

// checkActions calls each action of a service over the REST API as each kind of caller.
func checkActions(x *inproc.Sender, service string) {
	made := 0
	for _, verb := range identity.Names(service) {
		name := service + "/" + verb
		row, known := actionPermissions[name]
		if !known {
			assert.Equal(x.T, identity.IAM, service, "%s has no row", name)
			continue
		}
		checkAllCallers(x, name, row.wantResponses, func(who inproc.Caller) string {
			made++
			return x.Send(x.REST, who, "POST", "/admin/v1/"+name, strings.Replace(row.request, "NEW", fmt.Sprint("key", made), 1))
		})
	}
}

//go:build !e2e

package iam

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/internal/object"
)

func TestARestrictionWithoutAnEffectIsRefused(t *testing.T) {
	p := inproc.Start(t)
	x, root := &inproc.Sender{Store: p, T: t}, inproc.Root
	x.Expect("200", root, "PUT", "/bkt", "")
	p.CreateUser(root, "ann", inproc.Allows("s3:*", "*"))
	for statement, want := range map[string]string{
		`"Action":"s3:DeleteObject","Resource":"*"`:                                                 "",
		`"Action":"ec2:RunInstances","Resource":"*"`:                                                "",
		`"Action":"s3:GetObject","Resource":"arn:aws:s3:*:*:bkt/*"`:                                 "",
		`"Action":"s3:GetObject","Resource":"arn:aws:s3:::${aws:username}/*"`:                       "",
		`"Action":"s3:GetObject","Resource":"arn:aws:s3:us-east-1::bkt/*"`:                          "MalformedPolicyDocument",
		`"Action":"s3:GetObject","Resource":"arn:aws:s3:::s3://bkt/*"`:                              "MalformedPolicyDocument",
		`"Action":"s3:GetObject","Resource":"arn:aws:s3:::/bkt/*"`:                                  "MalformedPolicyDocument",
		`"Action":"s3:DeleteObjects","Resource":"*"`:                                                "MalformedPolicyDocument",
		`"Action":"s3:DeleteObject","Resource":"arn:aws:s3:::bkt"`:                                  "MalformedPolicyDocument",
		`"Action":"s3:*","Resource":"*","Condition":{"IpAddress":{"aws:SourceIPs":"192.0.2.0/24"}}`: "MalformedPolicyDocument",
	} {
		text := `{"Version":"2012-10-17","Statement":{"Effect":"Deny",` + statement + `}}`
		require.Equal(t, want, p.IAM(root, nil, "PutUserPolicy", "UserName", "ann", "PolicyName", "deny", "PolicyDocument", text), statement)
	}

	denies := func(user string) string {
		return `{"Effect":"Deny","Principal":{"AWS":"arn:aws:iam::` + inproc.Users[0].AccountID + `:user/` + user + `"},` +
			`"Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/*"}`
	}
	x.Expect("400 MalformedPolicy", root, "PUT", "/bkt?policy", `{"Statement":[`+denies("anne")+`]}`)

	x.Expect("400 MalformedPolicy", root, "PUT", "/bkt?policy", `{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject",`+
		`"Resource":"arn:aws:s3:::bkt/*","Condition":{"StringNotLike":{"s3:prefix":"secret/*"}}}}`)

	// A stored mistake does not keep anybody from revoking access.
	x.Expect("204", root, "PUT", "/bkt?policy", `{"Statement":[`+denies("anne")+`]}`, object.CopiedPolicyHeader, "true")
	x.Expect("204", root, "PUT", "/bkt?policy", `{"Statement":[`+denies("anne")+`,`+denies("ann")+`]}`)
}

func TestATrustInASharedIssuerNeedsACondition(t *testing.T) {
	p := inproc.Start(t)
	const github = "token.actions.githubusercontent.com"
	for name, c := range map[string]struct{ issuer, condition, want string }{
		"anybody":  {github, ``, "MalformedPolicyDocument"},
		"audience": {github, `,"Condition":{"StringEquals":{"` + github + `:aud":"sts"}}`, "MalformedPolicyDocument"},
		"any-repo": {github, `,"Condition":{"StringLike":{"` + github + `:sub":"repo:*"}}`, "MalformedPolicyDocument"},
		"branch":   {github, `,"Condition":{"StringEquals":{"` + github + `:ref":"refs/heads/main"}}`, "MalformedPolicyDocument"},
		"ours":     {github, `,"Condition":{"StringLike":{"` + github + `:sub":"repo:acme/*"}}`, ""},
		"private":  {"id.example.com", ``, ""},
	} {
		trust := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRoleWithWebIdentity","Principal":{"Federated":` +
			`"arn:aws:iam::` + inproc.Users[0].AccountID + `:oidc-provider/` + c.issuer + `"}` + c.condition + `}}`
		require.Equal(t, c.want, p.IAM(inproc.Root, nil, "CreateRole", "RoleName", name, "AssumeRolePolicyDocument", trust), name)
	}
}

func TestBelowItsLevelACopiedPartMustRequestEncryption(t *testing.T) {
	x, root := &inproc.Sender{Store: inproc.StartAtLevel(t, object.LevelFloor, nil, 0), T: t}, inproc.Root
	x.Expect("200", root, "PUT", "/bkt", "")
	x.Expect("200", root, "PUT", "/bkt/secret", "text", "x-amz-server-side-encryption", "AES256")
	part := "/bkt/copy?partNumber=1&uploadId="
	x.Expect("400 InvalidRequest", root, "PUT", part+x.BeginUpload(root, "/bkt/copy"), "", "x-amz-copy-source", "bkt/secret")
	encrypted := x.BeginUpload(root, "/bkt/copy", "x-amz-server-side-encryption", "AES256")
	x.Expect("200", root, "PUT", part+encrypted, "", "x-amz-copy-source", "bkt/secret")
	require.False(t, x.Objects.HasLevel(object.LevelEncryptedLater))
}

package policy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Every s3: condition key that can have a value is either listed in scopes or known to be defined
// for all S3 actions.
func TestEveryKeyHasAScope(t *testing.T) {
	ofAll := setOf(`s3:authtype s3:resourceaccount s3:signatureage s3:signatureversion s3:tlsversion s3:x-amz-content-sha256`)
	for _, name := range keyNames {
		if name == "aws:AssumedRoot" { // the keys from here on never have a value
			break
		}
		if key := KeyName(name); key[:3] == "s3:" {
			require.Equal(t, ofAll[key], Defines("s3:PutBucketPolicy", key), key)
			require.False(t, Defines("iam:CreateUser", key), key)
		}
	}
	for key := range scopes {
		require.True(t, KnownKey(key) || KnownKey(key+"name"), key)
	}
}

func TestNotPrincipalExemptsOnlyListedPrincipals(t *testing.T) {
	const account = "arn:aws:iam::222222222222:"
	of := func(arn, role string) *Principal {
		return &Principal{Account: "222222222222", Canonical: "bob-id", ARN: arn, Role: role}
	}
	session := "arn:aws:sts::222222222222:assumed-role/"
	for _, whole := range []string{`"AWS":["` + account + `root",`, `"AWS":["222222222222",`, `"CanonicalUser":"bob-id","AWS":[`} {
		p := mustParse(t, policyWith(`"Effect":"Deny","NotPrincipal":{`+whole+`"`+account+`user/bob","`+account+`role/named"]}`))
		for who, want := range map[*Principal]Effect{
			bob: Silent, of(account+"root", ""): Silent, of(session+"named/s", account+"role/named"): Silent,
			of(account+"user/eve", ""): Deny, of(session+"other/s", account+"role/other"): Deny, alice: Deny, anonymous: Deny,
		} {
			require.Equal(t, want, p.Decide(&Request{Who: who, Action: "s3:GetObject", Resource: "b/k"}).Effect, "%s: %s", whole, who.ARN)
		}
	}
}

// AWS's NotPrincipal example lists a session, its role and its account, and exempts only that
// session.
func TestNotPrincipalExemptsOnlyListedSessions(t *testing.T) {
	const role, session = "arn:aws:iam::222222222222:role/r", "arn:aws:sts::222222222222:assumed-role/r/"
	for _, ids := range []map[string]string{nil, {role: "AROA1", session + "one": "AROA1:one"}} {
		p := mustParse(t, policyWith(`"Effect":"Deny","NotPrincipal":{"AWS":["222222222222","`+role+`","`+session+`one"]}`))
		p.Bind(ids)
		for name, want := range map[string]Effect{"one": Silent, "two": Deny} {
			who := &Principal{Account: "222222222222", ARN: session + name, Role: role, ID: "AROA1:" + name}
			require.Equal(t, want, p.Decide(&Request{Who: who, Action: "s3:GetObject", Resource: "b/k"}).Effect, name)
		}
	}
}

func TestAllowingAnonymousIsPublic(t *testing.T) {
	for _, key := range []string{"aws:PrincipalAccount", "aws:userid"} {
		require.True(t, mustParse(t, policyWith(`"Condition":{"StringEqualsIgnoreCase":{"`+key+`":"Anonymous"}}`)).Public(), key)
	}
}

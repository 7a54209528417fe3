package minioadmin

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/policy"
)

// bucketPolicy returns a policy whose statements have single quotes for double ones, and @ for the
// ARN of the bucket b.
func bucketPolicy(statements ...string) []byte {
	text := `{"Version":"2012-10-17","Statement":[{` + strings.Join(statements, "},{") + `}]}`
	return []byte(strings.NewReplacer("'", `"`, "@", bucketARN+"b").Replace(text))
}

const (
	allowAnyone = `'Effect':'Allow','Principal':'*',`
	denyAnyone  = `'Effect':'Deny','Principal':'*',`
	anonymous   = `,'Condition':{'StringEquals':{'aws:PrincipalType':'Anonymous'}}`
	reads       = allowAnyone + `'Action':'s3:GetObject','Resource':'@/*'`
)

func TestConvertBucketPolicy(t *testing.T) {
	for _, c := range []struct{ given, want string }{
		{allowAnyone + `'Action':['s3:ListBucket','s3:HeadBucket','s3:GetObjectAcl'],'Resource':'@'`, allowAnyone + `'Action':['s3:ListBucket'],'Resource':'@'`},
		{denyAnyone + `'Action':'s3:DeleteBucketCors','Resource':'@'`, denyAnyone + `'Action':['s3:PutBucketCORS'],'Resource':'@'`},
		{denyAnyone + `'NotAction':'s3:HeadBucket','Resource':'@'`, denyAnyone + `'Action':'s3:*','Resource':'@'`},
		{
			`'effect':'Deny','principal':{'aws':['ann*','**']},'Note':1,'action':'s3:PutObject','resource':'@/${x}'`,
			`'Effect':'Deny','Principal':{'AWS':['*'],'CanonicalUser':['minio:ann%2A']},'Action':'s3:PutObject','Resource':'@/${$}{x}'`,
		},
		{reads + `,'Condition':{'StringEquals':{'jwt:sub':'a'},'Bool':{}}`, reads + `,'Condition':{'StringEquals':{'aws:PrincipalTag/minio:jwt:sub':'a'}}`},
	} {
		got := ConvertBucketPolicy(bucketPolicy(c.given))
		require.JSONEq(t, string(bucketPolicy(c.want)), string(got))
		p, err := policy.Parse(got)
		require.NoError(t, err)
		require.NoError(t, p.Check("b"))
	}
	withoutEffect := allowAnyone + `'Action':'s3:Listen*','Resource':'@'`
	require.JSONEq(t, string(bucketPolicy(reads)), string(ConvertBucketPolicy(bucketPolicy(withoutEffect, reads))))
}

func TestMistakesInABucketPolicyStayErrors(t *testing.T) {
	for _, statement := range []string{
		denyAnyone + `'Action':['s3:PutObjet','s3:ListBucket'],'Resource':['@','@/*']`,
		allowAnyone + `'NotAction':'s3:PutObjet','Resource':'@*'`,
		allowAnyone + `'Action':'s3:GetObjet','Resource':'@/*'`,
		allowAnyone + `'NotAction':'s3:HeadBucket','Resource':['@','@/*']`,
		reads + `,'effect':'Deny'`,
	} {
		_, err := policy.Parse(ConvertBucketPolicy(bucketPolicy(statement)))
		require.Error(t, err, statement)
	}
}

func TestIgnoredPartsAreFound(t *testing.T) {
	harmless := bucketPolicy(reads, `'effect':'Allow','principal':{'aws':'*'},'action':'s3:HeadBucket','resource':'@'`)
	require.Empty(t, UnknownElement(harmless))
	require.False(t, HasUnknownNames(harmless))

	require.Equal(t, "Conditions", UnknownElement(bucketPolicy(reads+`,'Conditions':{}`)))
	require.Equal(t, "NotPrincipal", UnknownElement(bucketPolicy(reads+`,'NotPrincipal':'*'`)))
	require.True(t, HasUnknownNames(bucketPolicy(`'Effect':'Deny','Principal':{'AWS':['ann']},'Action':'s3:GetObject','Resource':'@/*'`)))
	require.True(t, HasUnknownNames(bucketPolicy(allowAnyone+`'Action':'s3:ListBuckt','Resource':'@'`)))
}

func TestATranslatedDenyCoversWhatItCoveredOnMinIO(t *testing.T) {
	require.Equal(t, bucketPolicy(reads), TranslateBucketPolicy(bucketPolicy(reads)))
	got := TranslateBucketPolicy(bucketPolicy(reads, denyAnyone+`'Action':['s3:DeleteObject','s3:ListBucket'],'Resource':'@/*'`))
	want := denyAnyone + `'Action':['s3:DeleteObject','s3:ListBucket','s3:DeleteObjectVersion','s3:ListBucketVersions'],'Resource':['@/*','@']`
	require.JSONEq(t, string(bucketPolicy(reads+anonymous, want+anonymous)), string(got))
}

func TestBucketPolicyDigestIgnoresOnlySpelling(t *testing.T) {
	written := bucketPolicy(`'Sid':'a',`+reads, `'Sid':'b',`+reads, denyAnyone+`'Action':'s3:*','Resource':'@','Condition':{'IpAddress':{'aws:SourceIp':'192.0.2.1'}}`)
	stored := func(network string) []byte {
		const principal = `'Principal':{'AWS':['*']},`
		return bucketPolicy(principal+`'Effect':'Deny','Action':['s3:*'],'Resource':['@'],'Condition':{'IpAddress':{'aws:SourceIp':['`+network+`']}}`,
			principal+`'Sid':'a','Effect':'Allow','Action':['s3:GetObject'],'Resource':['@/*']`)
	}
	require.Equal(t, BucketPolicyDigest("b", written), BucketPolicyDigest("b", stored("192.0.2.1/32")))
	require.NotEqual(t, BucketPolicyDigest("b", written), BucketPolicyDigest("b", stored("192.0.2.0/24")))
	require.NotEqual(t, BucketPolicyDigest("b", written), BucketPolicyDigest("c", written))
}

// Normalizing must not change a policy that is valid here, and no rewrite may panic.
func FuzzRewritePolicy(f *testing.F) {
	f.Add(bucketPolicy(reads))
	f.Add(bucketPolicy(denyAnyone + `'NotAction':['s3:Head*'],'NotResource':'@/${jwt:a}${$}{b','Condition':{'Null':{'aws:groups':true}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if _, err := policy.Parse(text); err == nil {
			require.Equal(t, CanonicalPolicy(text), CanonicalPolicy(rewrite(text, normalize)))
		}
		require.NotEmpty(t, BucketPolicyDigest("b", TranslateBucketPolicy(text)))
		UnknownElement(text)
		HasUnknownNames(text)
		RestoreVariables(TranslatePolicy(string(NormalizeUserPolicy(text))))
	})
}

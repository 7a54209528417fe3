package identity

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

func TestTranslateMinIOPolicy(t *testing.T) {
	policy := func(statement string) string { return `{"Statement":[{` + statement + `}],"Version":"2012-10-17"}` }
	for _, c := range []struct{ text, want, err string }{
		{
			text: policy(`"Action":"s3:GetObject","Effect":"Allow","Resource":"arn:aws:s3:::a/*"`),
			want: policy(`"Action":["s3:GetObject","s3:GetObjectVersion","s3:GetObjectTagging","s3:GetObjectVersionTagging"],"Effect":"Allow","Resource":"arn:aws:s3:::a/*"`),
		},
		{text: policy(`"Action":"s3:*","Effect":"Allow","Resource":["arn:aws:s3:::a/b/*","arn:aws:s3:::*"]`)},
		{text: policy(`"Action":"s3:*","Effect":"Allow","Resource":["arn:aws:s3:::a","arn:aws:s3:::a/*"]`)},
		{
			text: policy(`"Action":["s3:GetObject","s3:ListBucket"],"Effect":"Deny","Resource":"arn:aws:s3:::${aws:username}/*"`),
			want: policy(`"Action":["s3:GetObject","s3:ListBucket","s3:GetObjectVersion","s3:GetObjectTagging","s3:GetObjectVersionTagging","s3:ListBucketVersions"],"Effect":"Deny","Resource":["arn:aws:s3:::${aws:username}/*","arn:aws:s3:::${aws:username}"]`),
		},
		{text: policy(`"Action":"s3:*","Effect":"Deny","Resource":"arn:aws:s3:::*","Condition":{"StringEquals":{"svc:Name":"g"}}`), err: "svc:name"},
		{
			text: policy(`"Action":"s3:*","Effect":"Allow","Resource":"arn:aws:s3:::*","Condition":{"StringEquals":{"aws:groups":"g"}}`),
			want: policy(`"Action":"s3:*","Effect":"Allow","Resource":"arn:aws:s3:::*",` +
				`"Condition":{"StringEquals":{"ldap:groups":"g"},"StringNotEquals":{"aws:PrincipalType":["AssumedRole"]}}`),
		},
		{
			text: policy(`"Action":"s3:*","Effect":"Deny","Resource":"arn:aws:s3:::a","Condition":{"StringEquals":{"jwt:sub":"x"}}`),
			want: policy(`"Action":"s3:*","Effect":"Deny","Resource":"arn:aws:s3:::a","Condition":{"StringEquals":{"jwt:sub":"x"}}},{` +
				`"Action":"s3:*","Effect":"Deny","Resource":"*","Condition":{"StringEquals":{"aws:PrincipalType":"AssumedRole"}}`),
		},
		{
			text: policy(`"Action":"s3:ListBucket*","Effect":"Allow","Resource":["arn:aws:s3:::a/","arn:aws:s3:::b/**","arn:aws:s3:::c/?*"]`),
			want: policy(`"Action":"s3:ListBucket*","Effect":"Allow","Resource":["arn:aws:s3:::a/","arn:aws:s3:::b/**","arn:aws:s3:::c/?*","arn:aws:s3:::a","arn:aws:s3:::b"]`),
		},
		{text: policy(`"Action":"s3:*","Effect":"Allow","Resource":"arn:aws:s3:::a*/"`), err: "a statement of their own"},
		{
			text: policy(`"Action":"s3:*","Effect":"Deny","Resource":"arn:aws:s3:::a/${aws:userid}/*"`),
			want: policy(`"Action":"s3:*","Effect":"Deny","Resource":"arn:aws:s3:::a/${aws:username}/*"`),
		},
		{text: policy(`"Action":"s3:*","Effect":"Deny","Resource":"arn:aws:s3:::a/${aws:userid, 'x'}/*"`), err: "Use aws:username"},
		{text: "{}", err: "Statement"},
	} {
		got, err := translateMinIOPolicy(c.text)
		if err == nil {
			err = checkTranslatable(c.text)
		}
		if c.err != "" {
			require.ErrorContains(t, err, c.err)
			continue
		}
		require.NoError(t, err, c.text)
		if c.want == "" {
			c.want = c.text
		}
		require.JSONEq(t, c.want, got)
	}
}

// TestStoredTranslationsShowTheirOriginal checks that mc reads a policy back as it wrote it,
// whichever release translated the policy.
func TestStoredTranslationsShowTheirOriginal(t *testing.T) {
	const written = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::a/*"}]}`
	current, err := translateMinIOPolicy(written)
	require.NoError(t, err)
	first := `{"Statement":[{"Action":["s3:GetObject","s3:GetObjectVersion"],"Effect":"Allow","Resource":"arn:aws:s3:::a/*"}],"Version":"2012-10-17"}`
	for _, stored := range []string{current, first} {
		row := new(metapb.IdentityRow)
		addVersion(row, written)
		addVersion(row, stored)
		require.Equal(t, written, minioText(row))
	}
}

func TestSameText(t *testing.T) {
	for other, same := range map[string]bool{
		`{"Statement":{"Action":["b","a"],"Effect":"Allow"}}`: true, `{"Statement":[{"Effect":"Allow","Action":["a","b"]}]}`: true,
		`{"Statement":{"Action":["b"],"Effect":"Allow"}}`: false, `{"Statement":{"Action":["a","b"],"Effect":"Deny"}}`: false, "{": false,
	} {
		require.Equal(t, same, sameText(`{"Statement":[{"Action":["a","b"],"Effect":"Allow"}]}`, other), other)
	}
}

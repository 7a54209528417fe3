package policy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLint(t *testing.T) {
	const objects, bucket = `"Resource":"arn:aws:s3:::b/*"`, `"Resource":"arn:aws:s3:::b"`
	condition := func(key string) string { return `,"Condition":{"StringEquals":{"` + key + `":"x"}}` }
	for _, c := range []struct {
		statement, want string
		unsupported     bool
	}{
		{`"Action":["*","s3:*","s3:Get*","s3:getobject","s3:ListenNotification","s3:ListJobs"],` + objects, "", false},
		{`"Action":["admin:*","admin:Heal","iam:CreateUser","iam:PassRole","ec2:RunInstances"],"Resource":"*"`, "", false},
		{`"Action":["s3:ListBucket","s3:GetObject"],"Resource":"arn:aws:s3:::b*"`, "", false},
		{`"Action":"s3:ListAllMyBuckets",` + objects, "", false},
		{`"Action":"s3:*",` + bucket + condition("S3:Prefix"), "", false},
		{`"Action":"s3:GetObject",` + objects + condition("login.example/id:sub"), "", false},
		{`"Action":"s3:DeleteObjects",` + objects, "unsupported action 's3:DeleteObjects'; did you mean s3:DeleteObject?", true},
		{`"NotAction":"s3:ListObjectsV2*",` + objects, "unsupported action 's3:ListObjectsV2*'", true},
		{`"Action":"s4:GetObject",` + objects, "did you mean s3:GetObject?", true},
		{`"Action":"admin:CreateUsers"`, "did you mean admin:CreateUser?", true},
		{`"Action":"admin:SomethingOfTheFuture"`, "unsupported action", false},
		{`"Action":"iam:CreatUser","Resource":"*"`, "did you mean iam:CreateUser?", true},
		{`"Action":"s3:*",` + objects + condition("aws:SourceIps"), "invalid condition key 'aws:SourceIps'; did you mean aws:SourceIp?", true},
		{`"Action":"s3:*",` + objects + condition("aws:PrincipalTags/team"), "did you mean aws:PrincipalTag/team?", true},
		{`"Action":"s3:*",` + objects + condition("jwt:groups"), "never has a value here", false},
		{`"Action":"s3:DeleteObject",` + bucket, "s3:DeleteObject applies to objects", false},
		{`"Action":["s3:GetObject","s3:ListBucket"],` + objects, "s3:ListBucket applies to buckets", false},
		{`"Action":"s3:GetObject",` + objects + condition("s3:prefix"), "s3:prefix never has a value for s3:GetObject", true},
		{`"Action":"s3:GetObject",` + objects + condition("s3:x-amz-acl"), "never has a value for s3:GetObject", false},
	} {
		text := []byte(`{"Statement":{"Effect":"Deny",` + c.statement + `}}`)
		_, err := ParseIdentity(text)
		require.NoError(t, err, "a stored policy loads: %s", text)
		found := Lint(text, []string{"iam:CreateUser"})
		if c.want == "" {
			require.Empty(t, found, c.statement)
			continue
		}
		require.Len(t, found, 1, c.statement)
		require.Contains(t, found[0].Message, c.want)
		require.Equal(t, c.unsupported, found[0].Unsupported, c.statement)
	}
}

func FuzzLint(f *testing.F) {
	f.Add(`{"Statement":[{"Action":["s3:Ge?*x","a"],"Resource":"arn:aws:s3:::","Condition":{"a":{"aws:/":1}}}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		for _, p := range Lint([]byte(text), nil) {
			require.NotEmpty(t, p.Message)
		}
	})
}

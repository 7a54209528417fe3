//go:build !e2e

package iam

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/aws-sdk-go-v2/service/sts/types"
	"github.com/minio/minio-go/v7"
	miniocreds "github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestSDKCredentialProviders checks that the credential providers of the AWS SDK and minio-go
// obtain working temporary credentials from STS.
func TestSDKCredentialProviders(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	c, bucket := p.Bucket()
	_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: bucket, Key: aws.String("k"), Body: strings.NewReader("v")})
	require.NoError(t, err)
	i := newIssuer(t)
	token := i.token(i.key("one"), "one")
	provider := "arn:aws:iam::111111111111:oidc-provider/" + strings.TrimPrefix(i.URL, "http://")
	require.Empty(t, p.IAM(root, nil, "CreateOpenIDConnectProvider", "Url", i.URL, "ClientIDList.member.1", "minikv"))
	require.Empty(t, p.IAM(root, nil, "CreateRole", "RoleName", "reader", "AssumeRolePolicyDocument", `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Action":"sts:AssumeRoleWithWebIdentity","Principal":{"Federated":"`+provider+`"}},
		{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"111111111111"},"Condition":{"StringEquals":{"sts:ExternalId":"x1"}}}]}`))
	require.Empty(t, p.IAM(root, nil, "PutRolePolicy", "RoleName", "reader", "PolicyName", "p", "PolicyDocument", inproc.Allows("s3:GetObject", "arn:aws:s3:::bucket/*")))
	const role = "arn:aws:iam::111111111111:role/reader"
	file := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(file, []byte(token+"\n"), 0o600))

	api := sts.New(sts.Options{Region: "us-east-1", BaseEndpoint: &p.URL, Credentials: credentials.NewStaticCredentialsProvider(inproc.RootKey, inproc.RootSecret, "")})
	external := func(o *stscreds.AssumeRoleOptions) { o.ExternalID = aws.String("x1") }
	for name, by := range map[string]aws.CredentialsProvider{
		"AssumeRole": stscreds.NewAssumeRoleProvider(api, role, external),
		"AssumeRole, limited": stscreds.NewAssumeRoleProvider(api, role, external, func(o *stscreds.AssumeRoleOptions) {
			o.PolicyARNs = []types.PolicyDescriptorType{{Arn: aws.String("arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")}}
		}),
		"AssumeRoleWithWebIdentity": stscreds.NewWebIdentityRoleProvider(api, role, stscreds.IdentityTokenFile(file)),
	} {
		c := s3.New(s3.Options{Region: "us-east-1", BaseEndpoint: &p.URL, UsePathStyle: true, Credentials: by})
		_, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: bucket, Key: aws.String("k")})
		require.NoError(t, err, name)
		_, err = c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: bucket, Key: aws.String("k")})
		require.ErrorContains(t, err, "AccessDenied", name)
	}
	_, err = stscreds.NewAssumeRoleProvider(api, role).Retrieve(t.Context())
	require.ErrorContains(t, err, "AccessDenied", "without the external id")

	web := func(s *miniocreds.STSWebIdentity) { s.RoleARN = role }
	byWeb, err := miniocreds.NewSTSWebIdentity(p.URL, staticToken(token), web)
	require.NoError(t, err)
	byRole, err := miniocreds.NewSTSAssumeRole(p.URL, miniocreds.STSAssumeRoleOptions{
		AccessKey: inproc.RootKey, SecretKey: inproc.RootSecret, RoleARN: role, RoleSessionName: "s1", ExternalID: "x1",
	})
	require.NoError(t, err)
	own, err := miniocreds.NewSTSAssumeRole(p.URL, miniocreds.STSAssumeRoleOptions{
		AccessKey: inproc.RootKey, SecretKey: inproc.RootSecret, Policy: inproc.Allows("s3:GetObject", "arn:aws:s3:::bucket/*"),
	})
	require.NoError(t, err)
	for name, by := range map[string]*miniocreds.Credentials{"web": byWeb, "role": byRole, "own": own} {
		m, err := minio.New(strings.TrimPrefix(p.URL, "http://"), &minio.Options{Creds: by, Region: "us-east-1"})
		require.NoError(t, err)
		_, err = m.StatObject(t.Context(), "bucket", "k", minio.StatObjectOptions{})
		require.NoError(t, err, name)
		require.ErrorContains(t, m.RemoveObject(t.Context(), "bucket", "k", minio.RemoveObjectOptions{}), "is not authorized to perform: s3:DeleteObject", name)
	}
}

func staticToken(token string) func() (*miniocreds.WebIdentityToken, error) {
	return func() (*miniocreds.WebIdentityToken, error) { return &miniocreds.WebIdentityToken{Token: token}, nil }
}

//go:build !e2e

package iam

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
)

// startPolicyFixture starts a store with the bucket bkt, a REST port, and the user ann, who has no
// policy yet.
func startPolicyFixture(t *testing.T, change ...func(*gateway.Options)) *inproc.PolicyFixture {
	x := &inproc.PolicyFixture{Sender: &inproc.Sender{Store: inproc.Start(t, change...), T: t}, Owner: inproc.Callers[0]}
	x.Reset()
	x.ServeREST()
	x.Ann = x.Store.CreateUser(x.Owner, "ann", "")
	return x
}

// A parameter or header satisfies a policy condition only in the operations that use it.
func TestConditionKeysBelongToActions(t *testing.T) {
	x := startPolicyFixture(t)
	const form = "multipart/form-data; boundary=x"
	for _, c := range []struct{ key, value, query, header, allowed string }{
		{"s3:prefix", "ann/", "prefix=ann/", "", "GET /bkt?"},
		{"s3:delimiter", "/", "delimiter=/", "", "GET /bkt?versions&"},
		{"s3:max-keys", "5", "max-keys=5", "", "GET /bkt?list-type=2&"},
		{"s3:VersionId", "null", "versionId=null", "", ""},
		{"s3:x-amz-acl", "bucket-owner-full-control", "", "x-amz-acl", "PUT /bkt/new?"},
		{"s3:x-amz-storage-class", "STANDARD_IA", "", "x-amz-storage-class", "POST /bkt/new?uploads&"},
		{"s3:x-amz-website-redirect-location", "/a", "", "x-amz-website-redirect-location", "PUT /bkt/new?"},
		{"s3:x-amz-metadata-directive", "COPY", "", "x-amz-metadata-directive", ""},
		{"s3:x-amz-object-ownership", "ObjectWriter", "", "x-amz-object-ownership", ""},
		{"s3:x-amz-object-if-match", "x", "", "x-amz-object-if-match", ""},
		{"s3:RequestObjectTag/team", "a", "", "x-amz-tagging", ""},
		{"s3:ObjectCreationOperation", "false", "", "", "POST /bkt/new?uploads&"},
	} {
		x.Give(inproc.Statement("Allow", "s3:*", "*", fmt.Sprintf(`'StringEquals':{'%s':'%s'}`, c.key, c.value)))
		var header []string
		if c.header == "x-amz-tagging" {
			header = []string{c.header, "team=a"}
		} else if c.header != "" {
			header = []string{c.header, c.value}
		}
		if c.allowed != "" {
			x.Expect(x.Ann, "200", c.allowed+c.query, header...)
		}
		refused := []string{"GET /bkt?policy&", "DELETE /bkt?policy&", "GET /bkt?uploads&", "HEAD /bkt?", "GET /bkt/k?retention&"}
		if c.key != "s3:VersionId" {
			refused = append(refused, "GET /bkt/k?", "DELETE /bkt/k?", "GET /bkt/k?tagging&", "DELETE /bkt/k?uploadId="+strings.Repeat("A", 22)+"&")
		}
		for _, request := range refused {
			x.Expect(x.Ann, inproc.Denied, request+c.query, header...)
		}
		x.Expect(x.Ann, inproc.Denied, "PUT /bkt/copy?"+strings.TrimPrefix(c.query, "versionId=null"), append(header, "x-amz-copy-source", "bkt/k")...)
		x.Expect(x.Ann, inproc.Denied, "PUT /bkt/moved?renameObject&"+c.query, append(header, "x-amz-rename-source", "k")...)
	}

	for _, key := range []string{"s3:if-match", "s3:if-none-match"} {
		x.Give(inproc.Statement("Allow", "s3:*", "*", `'Null':{'`+key+`':'false'}`))
		x.Expect(x.Ann, inproc.Denied, "GET /bkt/k", key[3:], "*")
		x.Expect(x.Ann, inproc.Denied, "GET REST/k", key[3:], "*")
		x.Expect(x.Ann, inproc.Denied, `POST REST/batch [{"op":"get","key":"k","`+strings.ReplaceAll(key[3:], "-", "_")+`":"*"}]`)
	}

	x.Give(inproc.Statement("Allow", "s3:PutObject", "*", `'StringLike':{'s3:x-amz-copy-source':'bkt/*'}`))
	x.Expect(x.Ann, inproc.Denied, "POST /bkt/new?uploads", "x-amz-copy-source", "bkt/k")
	x.Expect(inproc.Caller{}, inproc.Denied, "POST /bkt "+inproc.FormOf(x.Ann, "x-amz-copy-source", "bkt/k"), "Content-Type", form)

	x.Give(inproc.AllowsAll, inproc.Statement("Deny", "s3:PutObject", "*", `'Null':{'s3:x-amz-server-side-encryption':'true'}`))
	x.Expect(x.Ann, inproc.Denied, "PUT /bkt/new x", "x-amz-server-side-encryption", "")
	x.Give(inproc.AllowsAll, inproc.Statement("Deny", "s3:PutObject", "*", `'StringEquals':{'s3:x-amz-acl':'public-read'}`))
	x.Expect(inproc.Caller{}, inproc.Denied, "POST /bkt "+inproc.FormOf(x.Ann, "acl", " public-read"), "Content-Type", form)

	x.Give(inproc.AllowsAll, inproc.Statement("Deny", "s3:DeleteObject", "*", ""))
	x.Expect(x.Ann, inproc.Denied, "PUT /bkt/moved?renameObject&versionId=null", "x-amz-rename-source", "k")
	x.Give(inproc.AllowsAll, inproc.Statement("Deny", "s3:DeleteObject", "*", `'Null':{'s3:if-match':'true'}`))
	x.Expect(x.Ann, inproc.Denied, "PUT /bkt/new?renameObject", "x-amz-rename-source", "k", "If-Match", "*")
	x.Expect(x.Ann, "200", "PUT /bkt/moved?renameObject", "x-amz-rename-source", "k", "x-amz-rename-source-if-match", "*")
}

func TestWriteOncePolicyAppliesToEveryWrite(t *testing.T) {
	x := startPolicyFixture(t)
	x.Give(inproc.AllowsAll, inproc.Statement("Deny", "s3:PutObject", "*", `'Null':{'s3:if-none-match':'true'}`))
	x.Expect(x.Ann, "200", "PUT REST/new x", "If-None-Match", "*")
	other := strings.Repeat("0", 32)
	for _, value := range []string{other, `"*"`, "", "W/*x"} {
		x.Expect(x.Ann, inproc.Denied, "PUT REST/k x", "If-None-Match", value)
	}
	x.Expect(x.Ann, inproc.Denied, `POST REST/batch [{"op":"put","key":"k","value":"x","if_none_match":"`+other+`"}]`)
	x.Expect(x.Ann, inproc.Denied, `POST REST/batch [{"op":"move","from":"new","key":"k","if_none_match":"`+other+`"}]`)
	for request, source := range map[string]string{
		"PUT /bkt/k": "x-amz-copy-source", "PUT /bkt/k?renameObject": "x-amz-rename-source", "POST /bkt/k?uploadId=" + strings.Repeat("A", 22): "x-none",
	} {
		x.Expect(x.Ann, inproc.Denied, request, source, "bkt/new")
		x.Expect(x.Ann, "501 NotImplemented", request, source, "bkt/new", "If-None-Match", other)
	}
}

func TestListBucketsHasRequestConditionKeys(t *testing.T) {
	x := startPolicyFixture(t)
	for condition, want := range map[string]string{
		`'NotIpAddress':{'aws:SourceIp':'127.0.0.0/8'}`:             "200",
		`'StringNotEquals':{'aws:ResourceAccount':'222222222222'}`:  "200",
		`'Bool':{'aws:SecureTransport':'false'}`:                    inproc.Denied,
		`'StringEquals':{'aws:RequestedRegion':'us-east-1'}`:        inproc.Denied,
		`'DateGreaterThan':{'aws:CurrentTime':'2020-01-01T00:00Z'}`: inproc.Denied,
	} {
		x.Give(inproc.AllowsAll, inproc.Statement("Deny", "*", "*", condition))
		x.Expect(x.Ann, want, "GET /")
		x.Expect(x.Ann, want, "GET REST/k")
	}
}

func TestTagNamesInConditionsIgnoreCase(t *testing.T) {
	x := startPolicyFixture(t)
	require.Empty(t, x.IAM(x.Owner, nil, "TagUser", "UserName", "ann", "Tags.member.1.Key", "team", "Tags.member.1.Value", "k"))
	x.Expect(x.Owner, "200", "PUT /bkt/k x", "x-amz-tagging", "secret=yes")
	x.Expect(x.Owner, "200", "PUT /bkt/both x", "x-amz-tagging", "Secret=no&secret=yes")
	x.Give(inproc.Statement("Allow", "s3:GetObject", "bkt/${aws:PrincipalTag/TEAM}", ""))
	x.Expect(x.Ann, "200", "GET /bkt/k")
	x.Give(inproc.AllowsAll, inproc.Statement("Deny", "s3:*", "*", `'StringEquals':{'aws:PrincipalTag/Team':'k'}`))
	x.Expect(x.Ann, inproc.Denied, "GET /bkt/k")
	for _, policy := range [][]string{
		{inproc.AllowsAll, inproc.Statement("Deny", "s3:*", "*", `'StringEquals':{'KEY/Secret':'yes'}`)},
		{inproc.AllowsAll, inproc.Statement("Deny", "s3:*", "*", `'StringNotEqualsIfExists':{'KEY/SECRET':'no'},'Null':{'KEY/SECRET':'false'}`)},
		{inproc.Statement("Allow", "s3:*", "*", `'StringEquals':{'KEY/Secret':'no'}`)},
	} {
		x.Give(strings.ReplaceAll(strings.Join(policy, ","), "KEY", "s3:ExistingObjectTag"))
		x.Expect(x.Ann, inproc.Denied, "GET /bkt/k")
		x.Expect(x.Ann, inproc.Denied, "GET /bkt/both")
		x.Give(strings.ReplaceAll(strings.Join(policy, ","), "KEY", "s3:RequestObjectTag"))
		x.Expect(x.Ann, "200", "PUT /bkt/new x", "x-amz-tagging", "secret=no")
		x.Expect(x.Ann, inproc.Denied, "PUT /bkt/new x", "x-amz-tagging", "Secret=no&secret=yes")
	}
}

func TestAnonymousCallersHaveAnAccountName(t *testing.T) {
	x := startPolicyFixture(t)
	const rule = `"Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/*"`
	for _, key := range []string{"aws:PrincipalAccount", "aws:userid"} {
		x.Expect(x.Owner, "204", `PUT /bkt?policy {"Statement":[{"Effect":"Allow",`+rule+`},{"Effect":"Deny",`+rule+`,"Condition":{"StringEquals":{"`+key+`":"anonymous"}}}]}`)
		x.Expect(inproc.Caller{}, inproc.Denied, "GET /bkt/k")
		x.Expect(x.Ann, "200", "GET /bkt/k")
	}
	x.Expect(x.Owner, "204", `PUT /bkt?policy {"Statement":{"Effect":"Allow",`+rule+`,"Condition":{"Null":{"aws:userid":"true"}}}}`)
	x.Expect(inproc.Caller{}, "200", "GET /bkt/k")
	x.Expect(x.Owner, "204", `PUT /bkt?policy {"Version":"2012-10-17","Statement":{"Effect":"Allow",`+strings.Replace(rule, "/*", "/${aws:userid}", 1)+`}}`)
	x.Expect(x.Owner, "200", "PUT /bkt/anonymous x")
	x.Expect(inproc.Caller{}, inproc.Denied, "GET /bkt/anonymous")
}

// A move needs the same rights as a PUT of the object, with its ACL and tags, to the new key.
func TestMovesAuthorizeACLAndTags(t *testing.T) {
	x := startPolicyFixture(t)
	x.Expect(x.Owner, "200", "PUT /bkt/public x", "x-amz-acl", "public-read", "x-amz-tagging", "open=yes")
	moves := func() {
		t.Helper()
		x.Expect(x.Ann, inproc.Denied, "PUT /bkt/inner/a?renameObject", "x-amz-rename-source", "public")
		x.Expect(x.Ann, inproc.Denied, `POST REST/batch [{"op":"move","from":"public","key":"inner/a"}]`)
		x.Expect(x.Owner, "200", "PUT /bkt/private x")
		x.Expect(x.Ann, "200", "PUT /bkt/inner/a?renameObject", "x-amz-rename-source", "private")
	}
	for _, deny := range []string{
		inproc.Statement("Deny", "s3:PutObjectAcl", "bkt/inner/*", ""),
		inproc.Statement("Deny", "s3:PutObject*", "bkt/inner/*", `'StringEquals':{'s3:x-amz-acl':'public-read'}`),
		inproc.Statement("Deny", "s3:PutObject", "bkt/inner/*", `'StringEquals':{'s3:RequestObjectTag/open':'yes'}`),
	} {
		x.Give(inproc.AllowsAll, deny)
		moves()
		x.Expect(x.Ann, inproc.Denied, `POST REST/batch [{"op":"move","from":"public","key":"step"},{"op":"move","from":"step","key":"inner/a"}]`)
	}
	x.Give(inproc.AllowsAll)
	x.Expect(x.Ann, "200", `POST REST/batch [{"op":"move","from":"public","key":"step"},{"op":"move","from":"step","key":"public"}]`)
	x.Expect(x.Owner, "200", "PUT /bkt?publicAccessBlock "+inproc.S3Bodies["PutPublicAccessBlock"])
	moves()
}

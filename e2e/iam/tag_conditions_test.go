//go:build !e2e

package iam

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestTagConditions checks policy conditions on the existing tags of an object and on the tags that
// a request sets.
func TestTagConditions(t *testing.T) {
	p := inproc.Start(t)
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	owner, other, anonymous := inproc.Callers[0], inproc.Callers[1], inproc.Callers[2]
	tags := func(pairs ...string) string {
		text := "<Tagging><TagSet>"
		for i := 0; i < len(pairs); i += 2 {
			text += "<Tag><Key>" + pairs[i] + "</Key><Value>" + pairs[i+1] + "</Value></Tag>"
		}
		return text + "</TagSet></Tagging>"
	}
	policy := func(statements string) {
		t.Helper()
		text := `{"Version":"2012-10-17","Statement":[` + strings.ReplaceAll(statements, "'", `"`) + `]}`
		require.Equal(t, "204", x.Send(x.URL, owner, "PUT", "/bkt?policy", text))
	}
	allow := func(actions, condition string) string {
		return fmt.Sprintf(`{'Effect':'Allow','Principal':'*','Action':[%s],'Resource':['arn:aws:s3:::bkt','arn:aws:s3:::bkt/*'],'Condition':{%s}}`, actions, condition)
	}
	try := func(who inproc.Caller, want, method, path, body string, header ...string) {
		t.Helper()
		require.Equal(t, want, x.Send(x.URL, who, method, path, body, header...), "%s %s %s", who.Name, method, path)
	}
	open := func(value string) { try(owner, "200", "PUT", "/bkt/k?tagging", tags("open", value)) }

	policy(allow(`'s3:GetObject','s3:GetObjectTagging','s3:PutObjectTagging','s3:DeleteObjectTagging'`, `'StringEquals':{'s3:ExistingObjectTag/open':'yes'}`))
	for _, who := range []inproc.Caller{other, anonymous} {
		open("no")
		try(who, inproc.Denied, "GET", "/bkt/k", "")
		try(who, inproc.Denied, "GET", "/bkt/k?tagging", "")
		try(who, inproc.Denied, "PUT", "/bkt/k?tagging", tags("open", "yes"))
		open("yes")
		try(who, "200", "GET", "/bkt/k", "")
		try(who, "200", "HEAD", "/bkt/k", "")
		try(who, "200", "GET", "/bkt/k?tagging", "")
		try(who, "200", "PUT", "/bkt/k?tagging", tags("open", "no"))
		try(who, inproc.Denied, "DELETE", "/bkt/k?tagging", "")
	}
	require.Equal(t, "200", x.Send(x.URL, other, "PUT", "/own", ""))
	try(other, inproc.Denied, "PUT", "/own/copy", "", "x-amz-copy-source", "/bkt/k")
	open("yes")
	try(other, "200", "PUT", "/own/copy", "", "x-amz-copy-source", "/bkt/k")

	policy(`{'Effect':'Deny','Principal':'*','Action':'s3:GetObject','Resource':'arn:aws:s3:::bkt/*','Condition':{'StringEquals':{'s3:ExistingObjectTag/open':'no'}}}`)
	try(owner, "200", "PUT", "/bkt/copy", "", "x-amz-copy-source", "/bkt/k")
	try(owner, "200", "PUT", "/bkt/k", "kept", "If-Match", "*")
	open("no")
	try(owner, inproc.Denied, "GET", "/bkt/k", "")
	try(owner, inproc.Denied, "PUT", "/bkt/copy", "", "x-amz-copy-source", "/bkt/k")
	try(owner, inproc.Denied, "PUT", "/bkt/moved?renameObject", "", "x-amz-rename-source", "k")

	policy(allow(`'s3:PutObject','s3:PutObjectTagging','s3:GetObject'`, `'StringEquals':{'s3:RequestObjectTag/team':'a'},'ForAllValues:StringEquals':{'s3:RequestObjectTagKeys':['team','note']}`))
	try(other, inproc.Denied, "PUT", "/bkt/new", "x")
	try(other, inproc.Denied, "PUT", "/bkt/new", "x", "x-amz-tagging", "team=b")
	try(other, inproc.Denied, "PUT", "/bkt/new", "x", "x-amz-tagging", "team=a&more=1")
	try(other, "200", "PUT", "/bkt/new", "x", "x-amz-tagging", "team=a&note=1")
	try(other, inproc.Denied, "PUT", "/bkt/new?tagging", tags("team", "b"))
	try(other, inproc.Denied, "PUT", "/bkt/new?tagging", tags("team", "a", "more", "1"))
	try(other, "200", "PUT", "/bkt/new?tagging", tags("team", "a"))
	try(other, inproc.Denied, "PUT", "/bkt/taken", "", "x-amz-copy-source", "/own/copy", "x-amz-tagging", "team=a")

	// Overwrite the object as the bucket's owner, because its previous writer could read it without a
	// policy.
	try(owner, "200", "PUT", "/bkt/new", "x")
	policy(allow(`'s3:GetObject'`, `'StringEquals':{'s3:ResourceAccount':'222222222222','aws:ResourceAccount':'222222222222'}`))
	try(other, "200", "GET", "/bkt/new", "")
	policy(allow(`'s3:GetObject'`, `'StringEquals':{'aws:ResourceAccount':'333333333333'}`))
	try(other, inproc.Denied, "GET", "/bkt/new", "")

	policy(`{'Effect':'Deny','Principal':'*','Action':'s3:PutBucketTagging','Resource':'arn:aws:s3:::bkt','Condition':{'Null':{'aws:RequestTag/team':'true'}}}`)
	try(owner, inproc.Denied, "PUT", "/bkt?tagging", tags("a", "b"))
	try(owner, "204", "PUT", "/bkt?tagging", tags("a", "b", "team", "x"))
}

// TestPrincipalNameAndTagsInPolicies checks that policy variables and conditions are evaluated with
// the caller's user name and tags.
func TestPrincipalNameAndTagsInPolicies(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	for _, key := range []string{"home/ann/k", "home/bob/k", "team/a/k"} {
		require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/"+key, "v", "x-amz-tagging", "team=a"))
	}
	ann := p.CreateUser(root, "ann", `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Action":"s3:GetObject","Resource":["arn:aws:s3:::bucket/home/${aws:username}/*","arn:aws:s3:::bucket/team/${aws:PrincipalTag/team}/*"]},
		{"Effect":"Allow","Action":"s3:GetObjectTagging","Resource":"*","Condition":{"StringEquals":{"s3:ExistingObjectTag/team":"${aws:PrincipalTag/team}"}}},
		{"Effect":"Allow","Action":"iam:CreateUser","Resource":"*","Condition":{"StringEquals":{"aws:RequestTag/team":"a"}}}]}`)
	require.Equal(t, "200", x.Send(p.URL, ann, "GET", "/bucket/home/ann/k", ""))
	require.Equal(t, inproc.Denied, x.Send(p.URL, ann, "GET", "/bucket/home/bob/k", ""))
	require.Equal(t, inproc.Denied, x.Send(p.URL, ann, "GET", "/bucket/team/a/k", ""))
	require.Equal(t, inproc.Denied, x.Send(p.URL, ann, "GET", "/bucket/team/a/k?tagging", ""))
	require.Empty(t, p.IAM(root, nil, "TagUser", "UserName", "ann", "Tags.member.1.Key", "team", "Tags.member.1.Value", "a"))
	require.Equal(t, "200", x.Send(p.URL, ann, "GET", "/bucket/team/a/k", ""))
	require.Equal(t, "200", x.Send(p.URL, ann, "GET", "/bucket/team/a/k?tagging", ""))
	// S3 requests have no aws:ResourceTag. A Deny that tests this key for S3 actions would have no
	// effect, so the policy is refused.
	for statement, want := range map[string]string{
		`"Effect":"Deny","Action":"s3:*","Resource":"*","Condition":{"StringEquals":{"aws:ResourceTag/a":"b"}}`:          "NotImplemented",
		`"Effect":"Deny","Action":"iam:*","Resource":"*","Condition":{"StringEquals":{"aws:ResourceTag/a":"b"}}`:         "",
		`"Effect":"Deny","NotAction":"ec2:*","Resource":"*","Condition":{"StringEquals":{"aws:ResourceTag/a":"b"}}`:      "NotImplemented",
		`"Effect":"Deny","Action":"ec2:StartInstances","Resource":"*","Condition":{"Null":{"aws:ResourceTag/a":"true"}}`: "",
	} {
		text := `{"Version":"2012-10-17","Statement":{` + statement + `}}`
		require.Equal(t, want, p.IAM(root, nil, "PutUserPolicy", "UserName", "ann", "PolicyName", "tags", "PolicyDocument", text), statement)
	}
	require.Equal(t, "AccessDenied", p.IAM(ann, nil, "CreateUser", "UserName", "new"))
	require.Empty(t, p.IAM(ann, nil, "CreateUser", "UserName", "new", "Tags.member.1.Key", "team", "Tags.member.1.Value", "a"))
}

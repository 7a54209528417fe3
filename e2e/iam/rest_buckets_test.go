//go:build !e2e

package iam

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/internal/object"
)

func TestRESTHasThePermissionsOfS3InEveryBucket(t *testing.T) {
	x := startPolicyFixture(t)
	x.Expect(x.Owner, "200", "PUT /app")
	allow := func(action, resource, condition string) string {
		return inproc.Statement("Allow", action, resource, condition)
	}
	same := [][]string{
		{"GET /app/in/k", "GET REST/in/k?bucket=app", `POST REST/batch?bucket=app [{"op":"get","key":"in/k"}]`},
		{"PUT /app/in/k x", "PUT REST/in/k?bucket=app x", `POST REST/batch?bucket=app [{"op":"put","key":"in/k","value":"x"}]`},
		{"DELETE /app/in/k", "DELETE REST/in/k?bucket=app", `POST REST/batch?bucket=app [{"op":"delete","key":"in/k"}]`},
		{"DELETE /app/in/k?versionId=null", "DELETE REST/in/k?bucket=app&version=null"},
		{"GET /app?prefix=in/", "GET REST/range?bucket=app&prefix=in/"},
		{"GET /app?versions", "GET REST/range?bucket=app&versions=true"},
	}
	succeeds := func(who inproc.Caller, request string) bool {
		x.Expect(x.Owner, "200", "PUT /app/in/k x")
		method, rest, _ := strings.Cut(request, " ")
		target, body, _ := strings.Cut(rest, " ")
		base := x.URL
		if path, isREST := strings.CutPrefix(target, "REST"); isREST {
			base, target = x.REST, path
		}
		return strings.HasPrefix(x.Send(base, who, method, target, body), "2")
	}
	for _, policy := range [][]string{
		{allow("s3:*", "bkt*", "")},
		{allow("s3:*", "app/in/*", "")},
		{allow("s3:*", "app/out/*", ""), allow("s3:ListBucket", "app", `'StringLike':{'s3:prefix':'in/*'}`)},
		{allow("s3:Get*", "*", "")},
		{allow("s3:DeleteObjectVersion", "*", ""), allow("s3:ListBucketVersions", "*", "")},
		{inproc.AllowsAll, inproc.Statement("Deny", "s3:PutObject", "*", `'Null':{'s3:x-amz-server-side-encryption':'true'}`)},
	} {
		x.Give(policy...)
		for _, requests := range same {
			for _, who := range []inproc.Caller{x.Ann, inproc.Callers[1]} {
				for _, viaREST := range requests[1:] {
					require.Equal(t, succeeds(who, requests[0]), succeeds(who, viaREST), "%s as %s with %s", viaREST, who.Name, policy)
				}
			}
		}
	}
	x.Expect(x.Owner, "204", `PUT /app?policy {"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::app/*"}}`)
	x.Expect(inproc.Caller{}, "200", "GET /app/in/k")
	x.Expect(inproc.Caller{}, "401 AccessDenied", "GET REST/in/k?bucket=app")
	resp, _ := x.Do(x.REST, inproc.Callers[1], "GET", "/in/k?bucket=app", "")
	require.Contains(t, resp.Header.Get("Content-Security-Policy"), "sandbox")
	x.Expect(x.Owner, "404 NoSuchBucket", "PUT REST/k?bucket=missing x")
	x.Expect(x.Owner, "400 InvalidBucketName", "PUT REST/k?bucket= x")
}

func TestATTLOutsideTheRESTBucketNeedsTheRightToDelete(t *testing.T) {
	x := startPolicyFixture(t)
	x.Expect(x.Owner, "200", "PUT /app")
	x.Give(inproc.Statement("Allow", "s3:PutObject", "*", ""), inproc.Statement("Allow", "s3:*", "*/mine/*", ""))
	const put, move = `{"op":"put","key":%q,"value":"x","ttl":"1h"}`, `{"op":"move","from":"mine/k","key":"theirs"}`
	for bucket, want := range map[string]string{"bkt": "200", "app": inproc.Denied} {
		batch := "POST REST/batch?bucket=" + bucket
		x.Expect(x.Ann, want, "PUT REST/theirs?ttl=1h&bucket="+bucket+" x")
		x.Expect(x.Ann, want, batch+" ["+fmt.Sprintf(put, "theirs")+"]")
		x.Expect(x.Ann, want, batch+" ["+fmt.Sprintf(put, "mine/k")+","+move+"]")
		x.Expect(x.Ann, "200", "PUT REST/mine/k?ttl=1h&bucket="+bucket+" x")
		x.Expect(x.Ann, want, batch+" ["+move+"]")
		x.Expect(x.Ann, "200", "PUT REST/mine/k?bucket="+bucket+" x")
		x.Expect(x.Ann, "200", batch+" ["+move+"]")
	}
}

func TestARevisionHasThePermissionsOfIfMatch(t *testing.T) {
	x := startPolicyFixture(t)
	write := func(want string) {
		t.Helper()
		for _, request := range []string{
			"PUT REST/k?if_revision=%s x", `POST REST/batch [{"op":"put","key":"k","value":"x","if_revision":%q}]`,
		} {
			resp, _ := x.Do(x.REST, x.Owner, "HEAD", "/k", "")
			x.Expect(x.Ann, want, fmt.Sprintf(request, resp.Header.Get(object.RevisionHeader)))
		}
	}
	x.Give(inproc.Statement("Allow", "s3:PutObject", "*", ""), inproc.Statement("Allow", "s3:DeleteObject", "*", ""))
	write(inproc.Denied)
	x.Expect(x.Ann, inproc.Denied, "DELETE REST/k?if_revision="+strings.Repeat("0", 24))
	x.Give(inproc.AllowsAll, inproc.Statement("Deny", "s3:PutObject", "*", `'Null':{'s3:if-match':'true'}`))
	x.Expect(x.Ann, inproc.Denied, "PUT REST/k x")
	write("200")
}

func TestARevisionAsAConditionNamesItsFormatLevel(t *testing.T) {
	x := &inproc.Sender{Store: inproc.StartAtLevel(t, object.LevelFloor, nil, 0), T: t}
	x.Reset()
	x.ServeREST()
	resp, _ := x.Do(x.REST, inproc.Callers[0], "PUT", "/k", "x")
	revision := resp.Header.Get(object.RevisionHeader)
	for target, body := range map[string]string{"PUT /k?if_revision=" + revision: "", "POST /batch": `[{"op":"get","key":"k","if_revision":"` + revision + `"}]`} {
		method, path, _ := strings.Cut(target, " ")
		_, answer := x.Do(x.REST, inproc.Callers[0], method, path, body)
		require.Contains(t, string(answer), "run minikv format raise")
	}
}

//go:build !e2e

package iam

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/identity"
	"minikv/internal/ops/bulk"
)

// adminAPI is a fixture for the admin operations of the REST API. The account owner has the buckets
// bkt and empty, and its user ann may use the prefix bkt/home/ann/.
type adminAPI struct {
	*inproc.Sender
	owner, other, ann inproc.Caller
}

type fields = map[string]any

const homePolicy = `{"Version": "2012-10-17", "Statement": [
{"Sid": "Browse", "Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::bkt",
 "Condition": {"StringLike": {"s3:prefix": "home/${aws:username}/*"}}},
{"Effect": "Allow", "Action": ["s3:GetObject", "s3:PutObject"],
 "Resource": "arn:aws:s3:::bkt/home/${aws:username}/*"},
{"Sid": "NoSecrets", "Effect": "Deny", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bkt/*/secret/*"}]}`

func startAdminAPI(t *testing.T) *adminAPI {
	t.Parallel()
	x := &adminAPI{Sender: &inproc.Sender{Store: inproc.Start(t), T: t}, owner: inproc.Callers[0], other: inproc.Callers[1]}
	x.Reset()
	x.ServeREST()
	x.ann = x.CreateUser(x.owner, "ann", homePolicy)
	return x
}

func (x *adminAPI) post(who inproc.Caller, name string, request any) (int, []byte) {
	text, err := json.Marshal(request)
	require.NoError(x.T, err)
	a, body := x.Do(x.REST, who, "POST", "/admin/v1/"+name, string(text))
	return a.StatusCode, body
}

func (x *adminAPI) expectError(status int, message string, who inproc.Caller, name string, request any) {
	x.T.Helper()
	got, body := x.post(who, name, request)
	assert.Equal(x.T, status, got, "%s", body)
	assert.Contains(x.T, string(body), message)
}

func (x *adminAPI) put(key, content string) {
	x.Expect("200", x.owner, "PUT", "/bkt/"+url.PathEscape(key), content)
}

func mustPost[A any](x *adminAPI, who inproc.Caller, name string, request any) (a A) {
	x.T.Helper()
	status, body := x.post(who, name, request)
	require.Equal(x.T, 200, status, "%s", body)
	require.NoError(x.T, json.Unmarshal(body, &a))
	return a
}

func bucketPolicy(principal, effect, action, resource string) string {
	return fmt.Sprintf(`{"Version":"2012-10-17","Statement":{"Sid":"Private","Principal":{"AWS":%q},"Effect":%q,"Action":%q,"Resource":"arn:aws:s3:::%s"}}`,
		principal, effect, action, resource)
}

func TestAccessibleBucketsRevealOnlyWhatTheCallerMayUse(t *testing.T) {
	x := startAdminAPI(t)
	type page struct {
		Buckets []identity.AccessibleBucket
		identity.Page
	}
	names := func(who inproc.Caller, prefix string) (all []string) {
		for q := (fields{"MaxItems": 1, "Prefix": prefix}); ; {
			p := mustPost[page](x, who, "iam/ListAccessibleBuckets", q)
			for _, b := range p.Buckets {
				all = append(all, b.Name)
			}
			q["Marker"] = p.Marker
			if !p.IsTruncated {
				return all
			}
		}
	}
	for name, policy := range map[string]string{
		"public": bucketPolicy("*", "Allow", "s3:GetObject", "public/*"), "shared": bucketPolicy("333333333333", "Allow", "s3:PutObject", "shared/inbox/*"),
	} {
		x.Expect("200", x.owner, "PUT", "/"+name, "")
		x.Expect("204", x.owner, "PUT", "/"+name+"?policy", policy)
	}
	assert.Equal(t, []string{"bkt", "empty", "public", "shared"}, names(x.owner, ""))
	assert.Equal(t, []string{"shared"}, names(x.other, ""))
	assert.Empty(t, names(x.other, "pub"))
	assert.Equal(t, []string{"public"}, names(x.other, "public"))
	assert.Empty(t, names(x.CreateUser(x.owner, "nobody", ""), ""))
	assert.Empty(t, names(x.CreateUser(x.owner, "blind", `{"Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"},
		{"Effect":"Deny","Action":"s3:ListAllMyBuckets","Resource":"*"}]}`), ""))

	_, body := x.post(x.ann, "iam/ListAccessibleBuckets", fields{})
	assert.JSONEq(t, `{"IsTruncated": false, "Buckets": [{"Name": "bkt", "Account": "222222222222", "List": false, "Read": false, "Write": false,
		"Prefixes": [{"Prefix": "home/ann/", "List": true, "Read": true, "Write": true}]}]}`, string(body))
	_, body = x.post(x.other, "iam/ListAccessibleBuckets", fields{})
	assert.JSONEq(t, `{"IsTruncated": false, "Buckets": [{"Name": "shared", "List": false, "Read": false, "Write": false,
		"Prefixes": [{"Prefix": "inbox/", "List": false, "Read": false, "Write": true}]}]}`, string(body))
	all := mustPost[page](x, x.owner, "iam/ListAccessibleBuckets", fields{}).Buckets
	assert.Equal(t, []any{uint64(4), false, true, "Disabled", "none"}, []any{all[0].Usage.Bytes, *all[0].Public, *all[2].Public, all[0].Versioning, all[0].Encryption})
}

func TestCheckPermissionsAgreesWithRequests(t *testing.T) {
	x := startAdminAPI(t)
	can := func(who inproc.Caller, action, resource string) identity.CheckResult {
		return mustPost[identity.PolicyReport](x, who, "iam/CheckPermissions", fields{"Checks": []identity.Check{{Action: action, Resource: resource}}}).Results[0]
	}
	for _, key := range []string{"home/ann/a", "home/bob/a", "home/ann/secret/a"} {
		x.put(key, "x")
		for method, action := range map[string]string{"GET": "s3:GetObject", "PUT": "s3:PutObject"} {
			assert.Equal(t, x.Send(x.URL, x.ann, method, "/bkt/"+key, "") == "200", can(x.ann, action, "bkt/"+key).Allowed, "%s %s", method, key)
		}
	}
	assert.Equal(t, `Denied by statement "NoSecrets" of the policy ann/p.`, can(x.ann, "s3:GetObject", "bkt/home/ann/secret/a").Reason)
	for question, want := range map[string]bool{
		"s3:PutObject bkt": true, "s3:PutObject empty": false, "s3:ListBucket bkt/home/ann/": true, "s3:ListBucket bkt": false, "iam:ListUsers *": false,
	} {
		action, resource, _ := strings.Cut(question, " ")
		assert.Equal(t, want, can(x.ann, action, resource).Allowed, question)
	}
	assert.False(t, can(x.owner, "iam:CreateAccount", "").Allowed)
	assert.True(t, can(inproc.Root, "keyring:RotateKeyring", "").Allowed)

	x.Expect("204", x.owner, "PUT", "/empty?policy", bucketPolicy("*", "Deny", "s3:GetObject", "empty/*"))
	hidden := can(x.other, "s3:GetObject", "empty/k")
	assert.False(t, hidden.Allowed)
	assert.Empty(t, hidden.Sid)
	x.expectError(400, "aws:PrincipalAccount", x.other, "iam/CheckPermissions", fields{"Checks": []identity.Check{
		{Action: "s3:GetObject", Context: map[string][]string{"aws:PrincipalAccount": {"222222222222"}}}}})
	x.expectError(400, "s3:GetObjects", x.ann, "iam/CheckPermissions", fields{"Checks": []identity.Check{{Action: "s3:GetObjects"}}})
}

func TestCheckPolicyNamesPositions(t *testing.T) {
	x := startAdminAPI(t)
	check := func(q fields) identity.PolicyReport {
		return mustPost[identity.PolicyReport](x, x.owner, "iam/CheckPolicy", q)
	}
	for _, c := range []struct{ from, to, marked, severity string }{
		{`"Deny"`, `"Denny"`, `"Denny"`, "error"}, {`"s3:PutObject"`, `"s3:PutObjekt"`, `"s3:PutObjekt"`, "warning"},
		{`"StringLike"`, `"StringLik"`, `"StringLik"`, "error"}, {`"Sid": "Browse"`, `"Sids": "Browse"`, `"Sids"`, "error"},
		{`"arn:aws:s3:::bkt",`, `"bkt",`, `"bkt"`, "error"}, {`"Browse",`, `"Browse";`, `;`, "error"},
	} {
		text := strings.Replace(homePolicy, c.from, c.to, 1)
		report := check(fields{"PolicyDocument": text})
		p := report.Problems[0]
		assert.Equal(t, []any{c.marked, c.severity, c.severity == "warning"}, []any{text[p.Offset : p.Offset+p.Length], p.Severity, report.Valid}, p.Message)
	}

	checks := []identity.Check{{Action: "s3:GetObject", Resource: "bkt/home/ann/a"}, {Action: "s3:GetObject", Resource: "bkt/home/ann/secret/a"}, {Action: "s3:GetObject", Resource: "bkt/k"}}
	const arn = "arn:aws:iam::222222222222:"
	for _, q := range []fields{{"PolicyDocument": homePolicy, "Principal": arn + "user/ann"}, {"PolicySourceArn": arn + "user/ann"}} {
		q["Checks"] = checks
		r := check(q).Results
		assert.Equal(t, []any{"allowed", 1, 4, 5}, []any{r[0].Decision, *r[0].Statement, r[0].Line, r[0].EndLine})
		assert.Equal(t, []any{"explicitDeny", "NoSecrets", 6}, []any{r[1].Decision, r[1].Sid, r[1].Line})
		assert.Equal(t, []any{"implicitDeny", 0}, []any{r[2].Decision, r[2].Line})
	}
	x.expectError(403, "iam:SimulatePrincipalPolicy", x.ann, "iam/CheckPolicy", fields{"PolicySourceArn": arn + "user/ann", "Checks": checks})

	require.Empty(t, x.IAM(x.owner, nil, "CreateGroup", "GroupName", "g"))
	require.Empty(t, x.IAM(x.owner, nil, "AttachGroupPolicy", "GroupName", "g", "PolicyArn", "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"))
	assert.Equal(t, "AmazonS3ReadOnlyAccess", check(fields{"PolicySourceArn": arn + "group/g", "Checks": checks}).Results[2].Policy)

	public := fields{"Kind": "bucket", "Bucket": "bkt", "PolicyDocument": bucketPolicy("*", "Allow", "s3:GetObject", "bkt/*"), "Checks": checks}
	assert.True(t, check(public).Public && check(public).Results[2].Allowed)
	public["Bucket"] = "empty"
	assert.False(t, check(public).Valid)
	for principal, want := range map[string]bool{"333333333333": true, "111111111111": false, "anonymous": false} {
		assert.Equal(t, want, check(fields{"Kind": "trust", "Principal": principal, "Checks": []identity.Check{{Action: "sts:AssumeRole"}},
			"PolicyDocument": `{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"333333333333"}}}`}).Results[0].Allowed, principal)
	}
	assert.Contains(t, check(fields{"Vocabulary": true}).Actions, "iam:CreateUser")
}

func TestPresignHasTheCallersRightsAndLifetime(t *testing.T) {
	x := startAdminAPI(t)
	const week = 7 * 24 * 3600
	request := func(key string) fields {
		return fields{"Bucket": "bkt", "Key": key, "Endpoint": x.URL, "DurationSeconds": week, "Download": true}
	}
	presign := func(who inproc.Caller, key string, life time.Duration, limitedBy string) string {
		a := mustPost[identity.PresignedURL](x, who, "sts/Presign", request(key))
		assert.WithinDuration(t, time.Now().Add(life), time.UnixMilli(int64(a.Expiration)), time.Minute)
		assert.Equal(t, limitedBy, a.LimitedBy)
		response, body := x.Visit("GET", a.Url)
		assert.Equal(t, key, body)
		assert.Contains(t, response.Header.Get("Content-Disposition"), "attachment")
		return a.Url
	}
	for _, key := range []string{"a/../b", "..", "//", "%2F", "a+b c", "<b>?&ü"} {
		x.put(key, key)
		assert.NotContains(t, presign(x.owner, key, week*time.Second, ""), "/..")
	}
	x.put("home/ann/a", "home/ann/a")
	x.expectError(403, "s3:GetObject", x.ann, "sts/Presign", request("k"))

	made := mustPost[struct{ AccessKey identity.AccessKey }](x, x.owner, "iam/CreateAccessKey", fields{"UserName": "ann", "DurationSeconds": 7200}).AccessKey
	presign(inproc.Caller{Key: made.AccessKeyId, Secret: made.SecretAccessKey}, "home/ann/a", 2*time.Hour, "key")
	session, token, _ := x.STS(x.ann, "GetSessionToken", "DurationSeconds", "900")
	x.Session = session
	link := presign(session, "home/ann/a", 15*time.Minute, "session")
	assert.NotContains(t, link, token)

	upload := mustPost[identity.PresignedURL](x, x.ann, "sts/Presign", fields{"Bucket": "bkt", "Key": "home/ann/new", "Method": "PUT", "Endpoint": x.URL})
	response, _ := x.Visit("PUT", upload.Url)
	assert.Equal(t, http.StatusOK, response.StatusCode)
	require.Empty(t, x.IAM(x.owner, nil, "DeleteUserPolicy", "UserName", "ann", "PolicyName", "p"))
	response, _ = x.Visit("GET", link)
	assert.Equal(t, http.StatusForbidden, response.StatusCode)
	x.expectError(400, "Endpoint", x.owner, "sts/Presign", fields{"Bucket": "bkt", "Key": "k", "Endpoint": x.URL + "/s3"})
}

func TestFindIsAuthorizedAsListing(t *testing.T) {
	x := startAdminAPI(t)
	for i, key := range []string{"a.jpg", "b.txt", "c/d.JPG", "e.jpg"} {
		x.put("home/ann/"+key, strings.Repeat("x", i))
	}
	find := func(q bulk.FindRequest) (keys []string) {
		for q.Bucket, q.Prefix = "bkt", "home/ann/"; ; {
			step := mustPost[bulk.FindResponse](x, x.ann, "objects/find", q)
			for _, o := range step.Objects {
				keys = append(keys, strings.TrimPrefix(o.Key, q.Prefix))
			}
			if q.Cursor = step.Cursor; q.Cursor == "" {
				return keys
			}
		}
	}
	assert.Equal(t, []string{"a.jpg", "c/d.JPG", "e.jpg"}, find(bulk.FindRequest{Name: "*.jpg", Limit: 1}))
	assert.Equal(t, []string{"a.jpg", "b.txt", "e.jpg"}, find(bulk.FindRequest{Shallow: true, Limit: 2}))
	assert.Equal(t, []string{"e.jpg", "c/d.JPG"}, find(bulk.FindRequest{Sort: "largest", Limit: 2}))
	assert.Equal(t, []string{"a.jpg"}, find(bulk.FindRequest{MaxSize: new(uint64(0))}))
	assert.Empty(t, find(bulk.FindRequest{ModifiedAfter: time.Now().Add(time.Hour)}))
	assert.Equal(t, bulk.FindResponse{Objects: []bulk.FoundObject{}, Scanned: 5, Matched: 5, MatchedBytes: 10},
		mustPost[bulk.FindResponse](x, x.owner, "objects/find", bulk.FindRequest{Bucket: "bkt", SumOnly: true}))
	x.expectError(403, "s3:ListBucket", x.ann, "objects/find", fields{"bucket": "bkt", "prefix": "home/"})
	x.expectError(400, "nmae", x.ann, "objects/find", fields{"bucket": "bkt", "nmae": "x"})
	x.expectError(404, "NoSuchBucket", x.owner, "objects/find", fields{"bucket": "none"})
}

func TestZipAuthorizesEachKey(t *testing.T) {
	x := startAdminAPI(t)
	large := strings.Repeat("0123456789", 30_000)
	for key, content := range map[string]string{"large": large, "../up": "up", "dir/": "", "dir/empty": ""} {
		x.put("home/ann/"+key, content)
	}
	request := bulk.ZipRequest{Bucket: "bkt", Keys: []string{"home/ann/large"}, Prefixes: []string{"home/ann/dir/", "home/ann/"}, Base: "home/ann/"}
	status, body := x.post(x.ann, "objects/zip", request)
	require.Equal(t, 200, status, "%s", body)
	archive, err := zip.NewReader(bytes.NewReader(body), int64(len(body)))
	require.NoError(t, err)
	got := map[string]string{}
	for _, f := range archive.File {
		r, err := f.Open()
		require.NoError(t, err)
		content, err := io.ReadAll(r)
		require.NoError(t, err)
		got[f.Name] = string(content)
	}
	assert.Equal(t, map[string]string{"large": large, "__/up": "up", "dir/": "", "dir/empty": ""}, got)

	x.put("home/ann/secret/plan", "x")
	x.expectError(403, "home/ann/secret/plan", x.ann, "objects/zip", request)
	x.expectError(403, "bkt/k", x.ann, "objects/zip", bulk.ZipRequest{Bucket: "bkt", Keys: []string{"k"}})
	x.expectError(404, "gone", x.owner, "objects/zip", bulk.ZipRequest{Bucket: "bkt", Keys: []string{"gone"}})
}

func TestZipAndRangeEvaluateUnreadableTags(t *testing.T) {
	x := startAdminAPI(t)
	for _, key := range []string{"open", "closed"} {
		x.put(key+"/a", key)
		x.Expect("200", x.owner, "PUT", "/bkt/"+key+"/a?tagging", "<Tagging><TagSet><Tag><Key>is</Key><Value>"+key+"</Value></Tag></TagSet></Tagging>")
	}
	for name, condition := range map[string]string{
		"allowed": `{"StringEquals": {"s3:ExistingObjectTag/is": "open"}}`, "excepted": `{"StringNotEquals": {"s3:ExistingObjectTag/is": "closed"}}`,
	} {
		who := x.CreateUser(x.owner, name, `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:ListBucket", "Resource": "*"},
			{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*", "Condition": `+condition+`}]}`)
		status, body := x.post(who, "objects/zip", bulk.ZipRequest{Bucket: "bkt", Prefixes: []string{"open/"}})
		assert.Equal(t, http.StatusOK, status, "%s", body)
		x.expectError(403, "closed/a", who, "objects/zip", bulk.ZipRequest{Bucket: "bkt", Prefixes: []string{"closed/"}})
		_, body = x.Do(x.REST, who, "GET", "/range?include_values=true", "")
		assert.Contains(t, string(body), `"value":"open"`, name)
		assert.NotContains(t, string(body), `"value":"closed"`, name)
	}
}

func TestZipAbortsWhenAccessIsRevoked(t *testing.T) {
	x := startAdminAPI(t)
	x.put("home/ann/a", strings.Repeat("x", 24<<20)) // more than the connection's buffers can hold
	x.put("home/ann/b", "b")
	request, err := http.NewRequestWithContext(t.Context(), "POST", x.REST+"/admin/v1/objects/zip", strings.NewReader(`{"bucket":"bkt","prefixes":["home/ann/"]}`))
	require.NoError(t, err)
	request.SetBasicAuth(x.ann.Key, x.ann.Secret)
	response, err := inproc.Transport.RoundTrip(request)
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, http.StatusOK, response.StatusCode)
	require.Empty(t, x.IAM(x.owner, nil, "DeleteUserPolicy", "UserName", "ann", "PolicyName", "p"))
	_, err = io.Copy(io.Discard, response.Body)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

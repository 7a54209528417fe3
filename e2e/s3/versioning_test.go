//go:build !e2e

package s3

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestVersioning uses the AWS SDK to create versions and delete markers of one key, restore an old
// version, suspend versioning and empty the bucket.
func TestVersioning(t *testing.T) {
	p := inproc.Start(t)
	c, bucket := p.Bucket()
	ctx, key := t.Context(), aws.String("k")
	put := func(body string) *string {
		t.Helper()
		out, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: key, Body: strings.NewReader(body)})
		require.NoError(t, err)
		return out.VersionId
	}
	get := func(version *string) (string, error) {
		out, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key, VersionId: version})
		if err != nil {
			return "", err
		}
		defer out.Body.Close()
		b, err := io.ReadAll(out.Body)
		return string(b), err
	}
	require.Nil(t, put("before"))
	status := func(s types.BucketVersioningStatus) {
		t.Helper()
		_, err := c.PutBucketVersioning(ctx, &s3.PutBucketVersioningInput{Bucket: bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: s}})
		require.NoError(t, err)
		out, err := c.GetBucketVersioning(ctx, &s3.GetBucketVersioningInput{Bucket: bucket})
		require.NoError(t, err)
		require.Equal(t, s, out.Status)
	}
	status(types.BucketVersioningStatusEnabled)
	one, two := put("one"), put("two")
	require.NotNil(t, one)
	got, err := get(nil)
	require.NoError(t, err)
	require.Equal(t, "two", got)
	for version, want := range map[string]string{"null": "before", *one: "one", *two: "two"} {
		got, err := get(&version)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	del, err := c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: bucket, Key: key})
	require.NoError(t, err)
	require.True(t, *del.DeleteMarker)
	_, err = get(nil)
	require.ErrorContains(t, err, "NoSuchKey")
	_, err = c.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: bucket}) // The bucket has only noncurrent versions and a delete marker.
	require.ErrorContains(t, err, "delete all versions")
	_, err = get(del.VersionId)
	require.ErrorContains(t, err, "MethodNotAllowed")
	l, err := c.ListObjectVersions(ctx, &s3.ListObjectVersionsInput{Bucket: bucket})
	require.NoError(t, err)
	require.Len(t, l.Versions, 3)
	require.Len(t, l.DeleteMarkers, 1)
	require.True(t, *l.DeleteMarkers[0].IsLatest)
	require.Equal(t, []string{*two, *one, "null"}, []string{*l.Versions[0].VersionId, *l.Versions[1].VersionId, *l.Versions[2].VersionId})
	_, err = c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: bucket, Key: key, VersionId: del.VersionId})
	require.NoError(t, err)
	got, err = get(nil)
	require.NoError(t, err)
	require.Equal(t, "two", got, "without its marker the object is back")
	cp, err := c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: bucket, Key: key, CopySource: aws.String("bucket/k?versionId=" + *one)})
	require.NoError(t, err, "an older version is copied onto its key to restore it")
	require.Equal(t, *one, *cp.CopySourceVersionId)
	got, err = get(cp.VersionId)
	require.NoError(t, err)
	require.Equal(t, "one", got)
	after := *l.Versions[2].VersionId // Some clients use the last version that they saw as the marker.
	rest, err := c.ListObjectVersions(ctx, &s3.ListObjectVersionsInput{Bucket: bucket, KeyMarker: key, VersionIdMarker: &after})
	require.NoError(t, err)
	require.Empty(t, rest.Versions)
	status(types.BucketVersioningStatusSuspended)
	require.Nil(t, put("null again"), "S3 names no version while they are suspended")
	for { // Empty the bucket as clients do: list a page, delete it, and repeat.
		l, err := c.ListObjectVersions(ctx, &s3.ListObjectVersionsInput{Bucket: bucket, MaxKeys: aws.Int32(2)})
		require.NoError(t, err)
		var all []types.ObjectIdentifier
		for _, v := range l.Versions {
			all = append(all, types.ObjectIdentifier{Key: v.Key, VersionId: v.VersionId})
		}
		if len(all) == 0 {
			break
		}
		out, err := c.DeleteObjects(ctx, &s3.DeleteObjectsInput{Bucket: bucket, Delete: &types.Delete{Objects: all}})
		require.NoError(t, err)
		require.Empty(t, out.Errors)
	}
	_, err = c.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: bucket})
	require.NoError(t, err)
}

// TestRESTVersions checks that the REST API reads, lists and deletes versions by their IDs.
func TestRESTVersions(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	x.Reset()
	x.ServeREST()
	owner := inproc.Callers[0]
	r, body := x.Do(x.REST, owner, "PUT", "/v", "zero")
	require.NotContains(t, string(body), "version")
	require.Empty(t, r.Header.Get("x-amz-version-id"))
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))
	r, body = x.Do(x.REST, owner, "PUT", "/v", "one")
	one := r.Header.Get("x-amz-version-id")
	require.Contains(t, string(body), `"version":"`+one+`"`)
	for version, want := range map[string]string{"null": "zero", one: "one"} {
		r, body = x.Do(x.REST, owner, "GET", "/v?version="+version, "")
		require.Equal(t, want, string(body))
		require.Equal(t, version, r.Header.Get("x-amz-version-id"))
	}
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?lifecycle", strings.Replace(inproc.S3Bodies["PutBucketLifecycleConfiguration"], "Disabled", "Enabled", 1)))
	for path, expires := range map[string]bool{"/v": true, "/v?version=" + one: false} {
		r, _ = x.Do(x.REST, owner, "GET", path, "")
		require.Equal(t, expires, r.Header.Get("x-amz-expiration") != "", path)
	}
	r, _ = x.Do(x.REST, owner, "DELETE", "/v", "")
	marker := r.Header.Get("x-amz-version-id")
	require.Equal(t, "404 NoSuchKey", x.Send(x.REST, owner, "GET", "/v", ""))
	require.Equal(t, "405 MethodNotAllowed", x.Send(x.REST, owner, "GET", "/v?version="+marker, ""))
	requireRESTVersions(x, owner, [][3]string{{marker, "latest", "deleted"}, {one, "", ""}, {"null", "", ""}})
	_, body = x.Do(x.REST, owner, "POST", "/batch", `[{"op":"get","key":"v","version":"null"},{"op":"delete","key":"v","version":"`+marker+`"},
		{"op":"get","key":"v"},{"op":"put","key":"v","value":"x","if_match":"*"},{"op":"get","key":"v","version":"0000000000000000000000ff"}]`)
	require.Regexp(t, `"found":true,.*"value":"zero","version":"null"\},\{"op":"delete","key":"v","found":true\},.*"value":"one"\},.*"version":"[0-9a-f]{24}"\},.*"found":false`, string(body))
	require.Equal(t, "400 InvalidArgument", x.Send(x.REST, owner, "POST", "/batch", `[{"op":"put","key":"v","value":"x","version":"null"}]`))
	require.Equal(t, "400 InvalidArgument", x.Send(x.REST, owner, "POST", "/batch", `[{"op":"get","key":"v","version":"1"}]`))
	r, _ = x.Do(x.REST, owner, "DELETE", "/v", "")
	marker = r.Header.Get("x-amz-version-id")
	r, _ = x.Do(x.REST, owner, "GET", "/range?versions=true&reverse=true", "")
	require.Equal(t, 400, r.StatusCode)
	require.Equal(t, "204", x.Send(x.REST, owner, "DELETE", "/v?version="+marker, ""))
	require.Equal(t, "200", x.Send(x.REST, owner, "GET", "/v", ""))
	require.Equal(t, "204", x.Send(x.REST, owner, "DELETE", "/v?version="+one, ""))
	require.Equal(t, "404 NoSuchVersion", x.Send(x.REST, owner, "GET", "/v?version="+one, ""))
	for _, bad := range []string{"", "1"} {
		require.Equal(t, "400 InvalidArgument", x.Send(x.REST, owner, "DELETE", "/v?version="+bad, ""))
	}
}

// requireRESTVersions lists the versions of the key v through the REST API, one per page, and
// compares them with want. Each element of want is the version ID, "latest" or "", and "deleted" or
// "".
func requireRESTVersions(x *inproc.Sender, who inproc.Caller, want [][3]string) {
	x.T.Helper()
	var got [][3]string
	for cursor, more := "", true; more; {
		_, body := x.Do(x.REST, who, "GET", "/range?versions=true&prefix=v&limit=1&cursor="+cursor, "")
		var page struct {
			Items []struct {
				Key, Version    string
				Latest, Deleted bool
			}
			Truncated bool
			Next      string `json:"next_cursor"`
		}
		require.NoError(x.T, json.Unmarshal(body, &page), "%s", body)
		require.Len(x.T, page.Items, 1)
		v := [3]string{page.Items[0].Version}
		if page.Items[0].Latest {
			v[1] = "latest"
		}
		if page.Items[0].Deleted {
			v[2] = "deleted"
		}
		got, cursor, more = append(got, v), page.Next, page.Truncated
	}
	require.Equal(x.T, want, got)
}

const versionsOn = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"

// TestVersionsInPolicies checks that a condition on s3:VersionId applies to every S3 and REST
// request that can name a version.
func TestVersionsInPolicies(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	x.Reset()
	x.ServeREST()
	owner := inproc.Callers[0]
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?versioning", versionsOn))
	put := func() string {
		r, _ := x.Do(x.URL, owner, "PUT", "/bkt/v", "x")
		return r.Header.Get("x-amz-version-id")
	}
	kept, open := put(), put()
	require.Equal(t, "204", x.Send(x.URL, owner, "PUT", "/bkt?policy", `{"Statement":{"Effect":"Deny","Principal":"*",
		"Action":["s3:GetObjectVersion","s3:DeleteObjectVersion"],"Resource":"arn:aws:s3:::bkt/*","Condition":{"StringEquals":{"s3:VersionId":"`+kept+`"}}}}`))
	for version, want := range map[string]string{kept: inproc.Denied, open: "200"} {
		source := "/bkt/v?versionId=" + version
		require.Equal(t, want, x.Send(x.URL, owner, "GET", source, ""))
		require.Equal(t, want, x.Send(x.REST, owner, "GET", "/v?version="+version, ""))
		require.Equal(t, want, x.Send(x.REST, owner, "POST", "/batch", `[{"op":"get","key":"v","version":"`+version+`"}]`))
		require.Equal(t, want, x.Send(x.URL, owner, "PUT", "/bkt/copy", "", "x-amz-copy-source", source))
		require.Equal(t, want, x.Send(x.URL, owner, "PUT", "/bkt/k?partNumber=1&uploadId="+x.Upload, "", "x-amz-copy-source", source))
		body := "<Delete><Object><Key>v</Key><VersionId>" + version + "</VersionId></Object></Delete>"
		sum := md5.Sum([]byte(body))
		_, answer := x.Do(x.URL, owner, "POST", "/bkt?delete", body, "Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
		require.Equal(t, want == inproc.Denied, strings.Contains(string(answer), "AccessDenied"), "%s", answer)
	}
	require.Equal(t, inproc.Denied, x.Send(x.URL, owner, "DELETE", "/bkt/v?versionId="+kept, ""))
	require.Equal(t, inproc.Denied, x.Send(x.REST, owner, "DELETE", "/v?version="+kept, ""))
	require.Equal(t, inproc.Denied, x.Send(x.REST, owner, "POST", "/batch", `[{"op":"delete","key":"v","version":"`+kept+`"}]`))
}

// TestBatchesKeepLocks checks that a batch that deletes a version under legal hold is refused as a
// whole.
func TestBatchesKeepLocks(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	x.Reset()
	x.ServeREST()
	owner := inproc.Callers[0]
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?versioning", versionsOn))
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"))
	ids := map[string]string{}
	for key, hold := range map[string]string{"v": "OFF", "w": "ON"} {
		r, _ := x.Do(x.URL, owner, "PUT", "/bkt/"+key, "x", "x-amz-object-lock-legal-hold", hold)
		ids[key] = r.Header.Get("x-amz-version-id")
	}
	remove := func(key string) string { return `{"op":"delete","key":"` + key + `","version":"` + ids[key] + `"}` }
	require.Equal(t, inproc.Denied, x.Send(x.REST, owner, "POST", "/batch", "["+remove("v")+","+remove("w")+"]"))
	for key, id := range ids {
		require.Equal(t, "200", x.Send(x.REST, owner, "GET", "/"+key+"?version="+id, ""))
	}
	require.Equal(t, "501 NotImplemented", x.Send(x.REST, owner, "POST", "/batch", `[{"op":"put","key":"v","value":"y"},`+remove("v")+"]"))
	require.Equal(t, "200", x.Send(x.REST, owner, "POST", "/batch", "["+remove("v")+`,{"op":"put","key":"v","value":"y"}]`))
}

// TestResponsesIncludeVersionID checks that each response about an object version includes its
// version ID.
func TestResponsesIncludeVersionID(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	x.Reset()
	owner := inproc.Callers[0]
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?versioning", versionsOn))
	r, _ := x.Do(x.URL, owner, "PUT", "/bkt/v", "x")
	id := r.Header.Get("x-amz-version-id")
	for _, q := range [][]string{
		{"GET", ""}, {"HEAD", ""}, {"GET", "tagging"}, {"GET", "acl"}, {"PUT", "acl", "x-amz-acl", "private"}, {"PUT", "acl", "x-amz-acl", "public-read"},
		{"GET", "attributes", "x-amz-object-attributes", "ETag"},
	} {
		for _, path := range []string{"/bkt/v?" + q[1], strings.TrimSuffix("/bkt/v?versionId="+id+"&"+q[1], "&")} {
			r, body := x.Do(x.URL, owner, q[0], path, "", q[2:]...)
			require.Equal(t, 200, r.StatusCode, "%s %s %s", q[0], path, body)
			require.Equal(t, id, r.Header.Get("x-amz-version-id"), "%s %s", q[0], path)
		}
	}
	r, _ = x.Do(x.URL, owner, "PUT", "/bkt/k?partNumber=1&uploadId="+x.Upload, "", "x-amz-copy-source", "/bkt/v")
	require.Equal(t, id, r.Header.Get("x-amz-copy-source-version-id"))
	require.Equal(t, "204", x.Send(x.URL, owner, "DELETE", "/bkt/v", ""))
	require.Equal(t, "404 NoSuchKey", x.Send(x.URL, owner, "GET", "/bkt/v?acl", ""))
	require.Equal(t, "405 MethodNotAllowed", x.Send(x.URL, owner, "PUT", "/bkt/v?acl", "", "x-amz-acl", "public-read"))
}

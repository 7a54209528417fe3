//go:build !e2e

package migration

import (
	"encoding/xml"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	imported "minikv/internal/testutil/importtest"
	"minikv/proto/metapb"
)

// importTarget is a store with the versioned bucket "bkt" of root.
type importTarget struct{ *inproc.Sender }

func newImportTarget(t *testing.T) importTarget {
	x := importTarget{&inproc.Sender{Store: inproc.StartWithDay(t, nil, time.Second), T: t}}
	x.ok("PUT", "", "")
	x.ok("PUT", "?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	return x
}

// importKey splits objects of more than 100 bytes.
func (x importTarget) importKey(key string, versions ...object.ImportedVersion) error {
	return x.Objects.ImportKey(x.T.Context(), objects.ImportRequest{Bucket: "bkt", Key: key, Versions: versions, SplitBytes: 100})
}

// ok sends a request about the bucket that must succeed.
func (x importTarget) ok(method, target, body string, header ...string) (http.Header, string) {
	x.T.Helper()
	r, text := x.Do(x.URL, inproc.Root, method, "/bkt"+target, body, header...)
	require.Less(x.T, r.StatusCode, 300, "%s", text)
	return r.Header, string(text)
}

func (x importTarget) get(target string, header ...string) string {
	x.T.Helper()
	_, text := x.ok("GET", target, "", header...)
	return text
}

// ids lists the IDs of all versions, one on each page.
func (x importTarget) ids() (ids []string) {
	for after := ""; ; {
		var page struct {
			NextKeyMarker, NextVersionIdMarker string
			Version                            []string `xml:"Version>VersionId"`
			Marker                             []string `xml:"DeleteMarker>VersionId"`
		}
		require.NoError(x.T, xml.Unmarshal([]byte(x.get("?versions&max-keys=1"+after)), &page))
		ids = append(append(ids, page.Version...), page.Marker...)
		if page.NextKeyMarker == "" {
			return ids
		}
		after = "&key-marker=" + page.NextKeyMarker + "&version-id-marker=" + page.NextVersionIdMarker
	}
}

func TestEveryAPIShowsAndAcceptsAnImportedVersionID(t *testing.T) {
	x, one, marker := newImportTarget(t), imported.ID(1), imported.ID(3)
	require.NoError(t, x.importKey("k", imported.Object(1, "one"), imported.Object(0, "null"), imported.Object(2, ""), imported.Marker(3)))
	require.Equal(t, []string{marker, imported.ID(2), "null", one}, x.ids())
	h, text := x.ok("GET", "/k?versionId="+one, "")
	require.Equal(t, []string{"one", imported.Time(1).Format(http.TimeFormat)}, []string{text, h.Get("Last-Modified")})
	for _, request := range []string{"HEAD ", "GET &tagging", "DELETE &tagging", "GET &acl", "PUT &acl", "GET &attributes"} {
		method, query, _ := strings.Cut(request, " ")
		h, _ := x.ok(method, "/k?versionId="+one+query, "", "x-amz-object-attributes", "ETag", "x-amz-acl", "private")
		require.Equal(t, one, h.Get("x-amz-version-id"), request)
	}
	r, _ := x.Do(x.URL, inproc.Root, "GET", "/bkt/k", "")
	require.Equal(t, marker, r.Header.Get("x-amz-version-id"))
	x.Expect("404 NoSuchVersion", inproc.Root, "GET", "/bkt/k?versionId="+imported.ID(9), "")

	h, _ = x.ok("PUT", "/copy", "", "x-amz-copy-source", "bkt/k?versionId="+one)
	require.Equal(t, one, h.Get("x-amz-copy-source-version-id"))
	require.Regexp(t, "^[0-9a-f]{24}$", h.Get("x-amz-version-id"))

	ann := x.CreateUser(inproc.Root, "ann", `{"Version":"2012-10-17","Statement":[`+inproc.AllowsAll+","+
		inproc.Statement("Deny", "s3:GetObjectVersion", "bkt/*", "'StringEquals':{'s3:VersionId':'"+one+"'}")+"]}")
	for id, want := range map[string]string{one: inproc.Denied, strings.ToUpper(one): "400 InvalidArgument", imported.ID(2): "200"} {
		x.Expect(want, ann, "GET", "/bkt/k?versionId="+id, "")
	}

	x.ServeREST()
	rest := func(method, target, body string) string {
		r, text := x.Do(x.REST, inproc.Root, method, target, body)
		return r.Header.Get("x-amz-version-id") + " " + string(text)
	}
	require.Equal(t, one+" one", rest("GET", "/k?version="+one, ""))
	require.Contains(t, rest("GET", "/range?versions=true", ""), one)
	require.Contains(t, rest("POST", "/batch", `[{"op":"get","key":"k","version":"`+one+`"}]`), `"value":"one","version":"`+one)
	_, position, _ := strings.Cut(rest("GET", "/watch?follow=false", ""), "id: ")
	require.Equal(t, one+" ", rest("DELETE", "/k?version="+one, ""))
	require.Contains(t, rest("GET", "/watch?follow=false&after="+strings.Fields(position)[0], ""), `"version":"`+one)
	h, _ = x.ok("DELETE", "/k?versionId="+marker, "")
	require.Equal(t, marker, h.Get("x-amz-version-id"))

	x.ok("PUT", "?lifecycle", "<LifecycleConfiguration><Rule><Status>Enabled</Status><Prefix/><NoncurrentVersionExpiration>"+
		"<NoncurrentDays>100000</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>")
	require.Eventually(t, func() bool { return !strings.Contains(x.get("?versions"), ">null<") }, time.Minute, 50*time.Millisecond,
		"a version has been noncurrent since the time of its successor")
}

func TestImportedVersionsKeepTheirPartsETagsAndEncryption(t *testing.T) {
	x, large := newImportTarget(t), strings.Repeat("0123456789", 25)
	kms, suffixed := imported.Object(1, "sec", "ret"), imported.Opaque(1, "file")
	kms.Row.Seal, kms.KMSKey = &metapb.Seal{Kind: object.SealedByMaster, Context: `{"a":"b"}`}, "their-key"
	suffixed.Row.EtagParts = 1
	for data, v := range map[string]object.ImportedVersion{
		"abbccc": imported.Object(1, "a", "bb", "ccc"), large: imported.Object(1, large), "opaque": imported.Opaque(1, "opaque"),
		"secret": kms, "file": suffixed,
	} {
		require.NoError(t, x.importKey(data, v))
		h, text := x.ok("GET", "/"+data, "")
		require.Equal(t, []string{data, objects.RowETag(v.Row).String()}, []string{text, strings.Trim(h.Get("ETag"), `"`)})
		x.ok("PUT", "/copy", "", "x-amz-copy-source", "bkt/"+data)
		upload := "/part?uploadId=" + x.BeginUpload(inproc.Root, "/bkt/part")
		_, text = x.ok("PUT", upload+"&partNumber=1", "", "x-amz-copy-source", "bkt/"+data)
		require.Contains(t, text, fmt.Sprintf("%x", imported.Object(1, data).Row.Etag))
	}
	require.Equal(t, "bb", x.get("/abbccc?partNumber=2"))
	require.Contains(t, x.get("/abbccc?attributes", "x-amz-object-attributes", "ObjectParts"), "<PartNumber>3</PartNumber>")
	require.Equal(t, large, x.get("/"+large+"?partNumber=1"))
	require.Equal(t, large[95:205], x.get("/"+large, "Range", "bytes=95-204"))

	h, _ := x.ok("HEAD", "/secret", "")
	name, err := x.Keys.NameOf(t.Context(), h.Get("x-amz-server-side-encryption-aws-kms-key-id"))
	require.NoError(t, err)
	require.Equal(t, "their-key", name)
	// As in MinIO, the key needs no permission of its own. A Deny still applies.
	policy := `{"Version":"2012-10-17","Statement":[` + inproc.AllowsAll
	x.Expect("200", x.CreateUser(inproc.Root, "ann", policy+"]}"), "GET", "/bkt/secret", "")
	x.Expect(inproc.Denied, x.CreateUser(inproc.Root, "ben", policy+`,{"Effect":"Deny","Action":"kms:*","Resource":"*"}]}`), "GET", "/bkt/secret", "")

	found, err := x.Objects.VerifyContents(t.Context(), objects.ContentsOptions{},
		func(w objects.WrongContent) error { return fmt.Errorf("%+v", w) }, func(objects.Contents) error { return nil })
	require.NoError(t, err)
	require.EqualValues(t, 10, found.Objects)
}

func TestImportRefusesDataThatDoesNotMatchItsDigests(t *testing.T) {
	x := newImportTarget(t)
	byChecksum := imported.Object(1, "a", "b")
	byChecksum.ETagIsMD5 = false
	for _, v := range []object.ImportedVersion{imported.Object(1, "a"), imported.Object(1, "a", "b"), imported.Object(1, strings.Repeat("a", 101)), byChecksum} {
		v.Open = imported.Object(1, strings.Repeat("x", 101)).Open
		require.Equal(t, errs.BadDigest, errs.KindOf(x.importKey("k", v)))
	}
	require.Empty(t, x.ids())
	require.NotContains(t, x.get("?uploads"), "<Upload>")
}

func TestInterruptedImportIsResumedReplacedOrDiscarded(t *testing.T) {
	x, one, two := newImportTarget(t), imported.Object(1, "one"), imported.Object(2, "t", "wo")
	for _, key := range []string{"resumed", "replaced", "discarded", "left"} {
		require.ErrorIs(t, x.importKey(key, one, imported.Unreadable(two)), imported.ErrUnreadable)
	}
	require.Empty(t, x.ids())
	for _, method := range []string{"GET", "PUT", "DELETE"} {
		x.Expect("503 ServiceUnavailable", inproc.Root, method, "/bkt/left", "")
		x.Expect(inproc.Denied, inproc.Callers[1], method, "/bkt/left", "")
	}
	_, text := x.Do(x.URL, inproc.Root, "PUT", "/bkt/copy", "", "x-amz-copy-source", "bkt/left")
	require.Contains(t, string(text), "import of this key is unfinished")

	require.NoError(t, x.importKey("resumed", imported.Unreadable(one), two))
	require.NoError(t, x.importKey("replaced", imported.Object(3, "three")))
	require.Equal(t, errs.Precondition, errs.KindOf(x.importKey("resumed", one)))
	require.NoError(t, x.Objects.DiscardImport(t.Context(), "bkt", "discarded"))
	x.Expect("404 NoSuchKey", inproc.Root, "GET", "/bkt/discarded", "")
	require.Equal(t, []string{imported.ID(3), imported.ID(2), imported.ID(1)}, x.ids())
	require.Equal(t, "three", x.get("/replaced"))

	for i, key := range []string{"resumed", "resumed", "replaced"} {
		x.Expect("409 BucketNotEmpty", inproc.Root, "DELETE", "/bkt", "")
		x.ok("DELETE", "/"+key+"?versionId="+imported.ID(i+1), "")
	}
	x.Expect("503 ServiceUnavailable", inproc.Root, "GET", "/bkt/left", "")
	x.ok("DELETE", "", "")
}

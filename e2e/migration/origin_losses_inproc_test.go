//go:build !e2e

package migration

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/origin"
)

// migration is a storePair in which both stores have the bucket bkt. The fields from and to send
// requests to the source and the destination.
type migration struct {
	*storePair
	from, to *inproc.PolicyFixture
	root     inproc.Caller
}

func startMigration(t *testing.T, bucketHeader ...string) *migration {
	m := &migration{storePair: startStorePair(t), root: inproc.Root}
	m.from = &inproc.PolicyFixture{Sender: &inproc.Sender{Store: m.source, T: t}, Owner: m.root}
	m.to = &inproc.PolicyFixture{Sender: &inproc.Sender{Store: m.dest, T: t}, Owner: m.root}
	m.from.Expect(m.root, "200", "PUT /bkt", bucketHeader...)
	m.to.Expect(m.root, "200", "PUT /bkt", bucketHeader...)
	return m
}

// readThrough makes the bucket bkt at endpoint the origin of the destination's bucket.
func (m *migration) readThrough(endpoint string, as inproc.Caller) {
	require.NoError(m.t, m.dest.Origins.Set(m.t.Context(), "bkt", origin.Origin{Endpoint: endpoint, Bucket: "bkt", AccessKey: as.Key}, as.Secret))
}

// copy copies all objects from the origin, and returns the names of the object properties that
// could not be copied.
func (m *migration) copy() (properties []string) {
	did, lost, err := m.dest.Origins.CopyReporting(m.t.Context(), "bkt", func(origin.Copied) error { return nil })
	require.NoError(m.t, err)
	require.Zero(m.t, did.Failed, did.Cause)
	for _, l := range lost {
		properties = append(properties, l.Property)
	}
	return properties
}

func TestOriginKeepsEncryptionAndLocks(t *testing.T) {
	m := startMigration(t, "x-amz-bucket-object-lock-enabled", "true")
	until := time.Now().Add(time.Hour).UTC().Format("2006-01-02T15:04:05.000Z")
	objects := map[string][]string{
		"s3":     {"x-amz-server-side-encryption", "AES256", "x-amz-storage-class", "STANDARD_IA"},
		"kms":    {"x-amz-server-side-encryption", "aws:kms"},
		"locked": {"x-amz-object-lock-mode", "COMPLIANCE", "x-amz-object-lock-retain-until-date", until, "x-amz-object-lock-legal-hold", "ON"},
	}
	for key, header := range objects {
		m.from.Expect(m.root, "200", "PUT /bkt/"+key+" text", header...)
	}
	m.readThrough(m.source.URL, m.root)
	m.to.Expect(m.root, "200", "PUT /bkt/copy", "x-amz-copy-source", "bkt/s3")
	objects["copy"] = objects["s3"][:2]
	require.Empty(t, m.copy())
	require.NoError(t, m.dest.Origins.End(t.Context(), "bkt", false))
	for key, header := range objects {
		a, body := m.to.Do(m.dest.URL, m.root, "GET", "/bkt/"+key, "")
		require.Equal(t, "text", string(body), key)
		for i := 0; i < len(header); i += 2 {
			require.Equal(t, header[i+1], a.Header.Get(header[i]), key)
		}
	}
}

func TestOriginCopyReportsLostProperties(t *testing.T) {
	m := startMigration(t, "x-amz-bucket-object-lock-enabled", "true")
	m.from.Expect(m.root, "200", "PUT /bkt/a older")
	m.from.Expect(m.root, "200", "PUT /bkt/a text", "x-amz-tagging", "k=v", "x-amz-object-lock-legal-hold", "ON", "x-amz-acl", "public-read")
	m.from.Ann = m.source.CreateUser(m.root, "ann", "")
	m.from.Give(inproc.AllowsAll, inproc.Statement("Deny", "s3:GetObjectTagging", "*", ""), inproc.Statement("Deny", "s3:GetObjectLegalHold", "*", ""))
	m.readThrough(m.source.URL, m.from.Ann)
	m.to.Expect(m.root, "200", "PUT /bkt/a?tagging "+inproc.S3Bodies["PutObjectTagging"]) // This request copies the object from the origin.
	lost := []string{"tags", "legal-hold", "acl", "versions"}
	require.Equal(t, lost, m.copy())

	// Switching to credentials with more rights does not repair the objects that were already copied.
	m.readThrough(m.source.URL, m.root)
	m.from.Expect(m.root, "200", "PUT /bkt/b text")
	require.Equal(t, lost, m.copy())
	m.from.Expect(m.root, "200", "PUT /bkt/b replaced")
	require.ErrorContains(t, m.dest.Origins.End(t.Context(), "bkt", false), "lacks the tags")
	_, err := m.dest.Origins.EndAccepting(t.Context(), "bkt", false, lost)
	require.ErrorContains(t, err, "replaced at the origin after it was copied")
	_, err = m.dest.Origins.EndAccepting(t.Context(), "bkt", false, append(lost, "changes"))
	require.NoError(t, err)
}

// Policy conditions see the tags of an object that is still at the origin, even if the origin's
// responses lack X-Amz-Tagging-Count and its listings have no tags.
func TestOriginTagsApplyToPolicyConditions(t *testing.T) {
	m := startMigration(t)
	m.from.Expect(m.root, "200", "PUT /bkt/a classified", "x-amz-tagging", "secret=yes")
	target, err := url.Parse(m.source.URL)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(a *http.Response) error { a.Header.Del("X-Amz-Tagging-Count"); return nil }
	front := httptest.NewServer(proxy)
	defer front.Close()
	m.readThrough(front.URL, m.root)
	x := m.to
	x.ServeREST()
	x.Ann = m.dest.CreateUser(m.root, "ann", "")
	x.Give(inproc.AllowsAll, inproc.Statement("Deny", "s3:GetObject", "*", `'StringEquals':{'s3:ExistingObjectTag/secret':'yes'}`))
	for range 2 {
		x.Expect(x.Ann, inproc.Denied, "GET /bkt/a")
		x.Expect(x.Ann, inproc.Denied, "PUT /bkt/b", "x-amz-copy-source", "bkt/a")
		x.Expect(x.Ann, inproc.Denied, "PUT /bkt/b?renameObject", "x-amz-rename-source", "a")
		x.Expect(x.Ann, inproc.Denied, `POST REST/batch [{"op":"get","key":"a"}]`)
		_, body := x.Do(x.REST, x.Ann, "GET", "/range?include_values=true", "")
		require.Contains(t, string(body), `"key":"a"`)
		require.NotContains(t, string(body), "classified")
		_, body = x.Do(x.URL, m.root, "GET", "/bkt/a?tagging", "")
		require.Contains(t, string(body), "secret")
		require.Empty(t, m.copy())
	}
}

// The copy is complete even if the origin lists its keys directory by directory instead of in byte
// order, and a page ends with the last key of a directory.
func TestOriginIsCopiedInAnyOrder(t *testing.T) {
	m := startMigration(t)
	pages := map[string][]string{"": {"logs/1", "logs/2"}, "next": {"logs.txt", "z"}}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch token := r.URL.Query().Get("continuation-token"); {
		case r.URL.Query().Has("list-type"):
			fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>next</NextContinuationToken>", token == "")
			fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents></ListBucketResult>", strings.Join(pages[token], "</Key></Contents><Contents><Key>"))
		case r.URL.RawQuery != "":
			w.WriteHeader(http.StatusNotImplemented)
		default:
			w.Header().Set("ETag", `"d41d8cd98f00b204e9800998ecf8427e"`)
			http.ServeContent(w, r, "", time.Now(), strings.NewReader(""))
		}
	}))
	defer front.Close()
	m.readThrough(front.URL, inproc.Caller{})
	m.to.Expect(m.root, "200", "PUT /bkt/logs/1 x")
	m.to.Expect(m.root, "204", "DELETE /bkt/logs/2")
	m.to.Expect(m.root, "200", "PUT /bkt/z x")
	require.ErrorContains(t, m.dest.Origins.End(t.Context(), "bkt", false), `"logs.txt"`)
	require.Empty(t, m.copy())
	require.NoError(t, m.dest.Origins.End(t.Context(), "bkt", false))
	m.to.Expect(m.root, "200", "GET /bkt/logs.txt")
	m.to.Expect(m.root, "404 NoSuchKey", "GET /bkt/logs/2")
}

//go:build !e2e

package s3

import (
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// shortDay is the length of a lifecycle day in tests that wait for lifecycle rules to be applied.
const shortDay = 300 * time.Millisecond

func putAll(t *testing.T, c *s3.Client, b *string, keys ...string) {
	t.Helper()
	for _, key := range keys {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b, Key: &key, Body: strings.NewReader(key)})
		require.NoError(t, err)
	}
}

// listVersions returns a bucket's versions as "key", followed by its delete markers as "key-".
// Noncurrent entries are in parentheses.
func listVersions(t *testing.T, c *s3.Client, b *string) (all []string) {
	t.Helper()
	r, err := c.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: b})
	require.NoError(t, err)
	add := func(key string, latest *bool) {
		if !*latest {
			key = "(" + key + ")"
		}
		all = append(all, key)
	}
	for _, v := range r.Versions {
		add(*v.Key, v.IsLatest)
	}
	for _, m := range r.DeleteMarkers {
		add(*m.Key+"-", m.IsLatest)
	}
	return all
}

// awaitVersions waits until listVersions returns want.
func awaitVersions(t *testing.T, c *s3.Client, b *string, want ...string) {
	t.Helper()
	var got []string
	require.Eventually(t, func() bool {
		got = listVersions(t, c, b)
		return strings.Join(got, " ") == strings.Join(want, " ")
	}, time.Minute, 20*time.Millisecond, "want %v", want)
}

// TestExpiration checks that in an unversioned bucket, lifecycle rules remove exactly the objects
// and uploads that they match.
func TestExpiration(t *testing.T) {
	t.Parallel()
	p := inproc.StartWithDay(t, nil, shortDay)
	c, b := p.Bucket()
	putAll(t, c, b, "days/1", "off/1", "stays")
	for _, key := range []string{"tag/1", "tag/2"} {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b, Key: &key, Body: strings.NewReader("x"), Tagging: aws.String("k=" + key[4:])})
		require.NoError(t, err)
	}
	_, err := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: b, Key: aws.String("days/up")})
	require.NoError(t, err)
	kept, err := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: b, Key: aws.String("up")})
	require.NoError(t, err)

	days, off, tag, past := expirationRule("days/", 1), expirationRule("off/", 1), expirationRule("", 1), expirationRule("date/", 1)
	days.AbortIncompleteMultipartUpload = &types.AbortIncompleteMultipartUpload{DaysAfterInitiation: aws.Int32(1)}
	off.Status = types.ExpirationStatusDisabled
	tag.Filter = &types.LifecycleRuleFilter{And: &types.LifecycleRuleAndOperator{Prefix: aws.String("tag/"), Tags: []types.Tag{*newTag("k", "1")}}}
	past.Expiration = &types.LifecycleExpiration{Date: aws.Time(time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC))}
	require.NoError(t, setRules(t, c, b, days, off, tag, past))
	awaitVersions(t, c, b, "off/1", "stays", "tag/2")
	putAll(t, c, b, "date/1") // A rule with a past date also expires objects written later.
	awaitVersions(t, c, b, "off/1", "stays", "tag/2")
	require.Eventually(t, func() bool {
		r, err := c.ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: b})
		require.NoError(t, err)
		return len(r.Uploads) == 1 && *r.Uploads[0].UploadId == *kept.UploadId
	}, time.Minute, 20*time.Millisecond)
}

// TestVersionsExpire checks that in a versioned bucket, lifecycle rules add delete markers, remove
// noncurrent versions, and then remove the markers that have no versions left.
// NewerNoncurrentVersions keeps that many noncurrent versions.
func TestVersionsExpire(t *testing.T) {
	t.Parallel()
	p := inproc.StartWithDay(t, nil, shortDay)
	c, b := p.Bucket()
	putAll(t, c, b, "null")
	version := func(to types.BucketVersioningStatus) {
		_, err := c.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{Bucket: b, VersioningConfiguration: &types.VersioningConfiguration{Status: to}})
		require.NoError(t, err)
	}
	version(types.BucketVersioningStatusEnabled)
	putAll(t, c, b, "keep", "keep", "keep", "keep", "x", "x")
	marker := expirationRule("null", 1)
	keep := expirationRule("keep", 1)
	keep.Expiration, keep.NoncurrentVersionExpiration = nil, &types.NoncurrentVersionExpiration{NoncurrentDays: aws.Int32(1), NewerNoncurrentVersions: aws.Int32(2)}
	require.NoError(t, setRules(t, c, b, marker, keep))
	awaitVersions(t, c, b, "keep", "(keep)", "(keep)", "(null)", "x", "(x)", "null-") // A delete marker stays while its key has a noncurrent version.

	all := expirationRule("", 1)
	all.NoncurrentVersionExpiration = &types.NoncurrentVersionExpiration{NoncurrentDays: aws.Int32(1)}
	require.NoError(t, setRules(t, c, b, all))
	awaitVersions(t, c, b)

	version(types.BucketVersioningStatusSuspended)
	putAll(t, c, b, "y")
	// Expiration replaces the object with a null delete marker, which has no versions left and is
	// removed too.
	awaitVersions(t, c, b)
	_, err := c.DeleteBucket(t.Context(), &s3.DeleteBucketInput{Bucket: b})
	require.NoError(t, err)
}

// TestTTL checks that an object that was written through the REST API with a TTL expires, unless it
// is overwritten first.
func TestTTL(t *testing.T) {
	t.Parallel()
	p := inproc.Start(t)
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	x.ServeREST()
	owner := inproc.Callers[0]
	for _, bad := range []string{"", "0", "1ms", "-1h", "2", "36501d", "99999999999999d", "x"} {
		require.Equal(t, "400 InvalidArgument", x.Send(x.REST, owner, "PUT", "/ttl?ttl="+bad, "x"), bad)
	}
	_, body := x.Do(x.REST, owner, "PUT", "/day?ttl=1d", "x")
	require.Contains(t, string(body), `"expires":`)
	r, _ := x.Do(x.REST, owner, "HEAD", "/day", "")
	require.Contains(t, r.Header.Get("x-amz-expiration"), `rule-id="ttl"`)
	for _, key := range []string{"/goes", "/new"} {
		require.Equal(t, "200", x.Send(x.REST, owner, "PUT", key+"?ttl=1s", "x"))
	}
	require.Equal(t, "200", x.Send(x.REST, owner, "PUT", "/new", "y"))
	require.Eventually(t, func() bool { return x.Send(x.REST, owner, "GET", "/goes", "") == "404 NoSuchKey" }, time.Minute, 50*time.Millisecond)
	require.Equal(t, "200", x.Send(x.REST, owner, "GET", "/new", ""))
	require.Equal(t, "200", x.Send(x.REST, owner, "GET", "/day", ""))
}

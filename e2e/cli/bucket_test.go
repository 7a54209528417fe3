//go:build e2e

package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"
)

func (s shell) isPublic(key string) bool {
	resp, err := http.Get(s.S3 + "/photos/" + key)
	require.NoError(s.t, err)
	require.NoError(s.t, resp.Body.Close())
	return resp.StatusCode == http.StatusOK
}

func TestBucketExpiryKeepsOtherRules(t *testing.T) {
	s := start(t, "ann/a", "anna/a")
	read := func() *s3.GetBucketLifecycleConfigurationOutput {
		out, err := s.AWS().GetBucketLifecycleConfiguration(t.Context(), &s3.GetBucketLifecycleConfigurationInput{Bucket: new("photos")})
		require.NoError(t, err)
		return out
	}
	week := &types.LifecycleExpiration{Days: new(int32(7))}
	_, err := s.AWS().PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: new("photos"), TransitionDefaultMinimumObjectSize: "varies_by_storage_class",
		LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{
			{ID: new("expire-1"), Status: "Disabled", Filter: &types.LifecycleRuleFilter{}, Expiration: week},
			{ID: new("large"), Status: "Enabled", Filter: &types.LifecycleRuleFilter{ObjectSizeGreaterThan: new(int64(9))}, Expiration: week},
			{ID: new("tmp"), Status: "Enabled", Filter: &types.LifecycleRuleFilter{Prefix: new("tmp/")}, Expiration: week,
				AbortIncompleteMultipartUpload: &types.AbortIncompleteMultipartUpload{DaysAfterInitiation: new(int32(1))}},
		}},
	})
	require.NoError(t, err)
	before := read()

	require.Contains(t, s.run(2, "bucket photos --folder ann --expire 1d").Err, "photos/ann/: 1, of which 0")
	s.run(2, "bucket photos --expire 30d --versioning on")
	require.Regexp(t, `versioning +off`, s.run(0, "bucket photos --versioning off").Out)
	out := s.run(0, "bucket photos --expire 30d --expire-noncurrent 9 --versioning on --yes").Out
	require.Regexp(t, `(?s)enabled.*certain tags or sizes after 7d.*objects after 30d.*noncurrent versions after 9d.*slashes +keep`, out)
	s.run(0, "bucket photos --expire 60d")
	s.put("photos", "ann/a")
	require.Contains(t, s.run(2, "bucket photos --expire-noncurrent 1d").Err, "versions in photos/: 1,")
	require.Contains(t, s.run(8, "bucket photos --folder tmp --expire off").Err, "after 60d")
	require.Contains(t, s.run(8, "bucket photos --expire off --expire-noncurrent off").Err, "objects with certain tags")
	require.Contains(t, s.run(2, "bucket photos/press --public download").Err, `write photos --folder "press"`)

	before.Rules[2].Expiration = nil
	require.Equal(t, before.Rules, read().Rules)
	require.Equal(t, before.TransitionDefaultMinimumObjectSize, read().TransitionDefaultMinimumObjectSize)
	for _, flags := range []string{
		"--expire 0", "--expire 36h", "--expire=", "--public on", "--public=", "--versioning=", "--folder a", "--folder= --expire 1d",
		"--folder a --folder b --public download",
		"--folder a* --public download", "--folder a --versioning on", "--leading-slashes drop --public off",
	} {
		s.run(2, "bucket photos --yes "+flags)
	}
	s.run(3, "bucket nosuch")
}

func TestBucketShowsAllPublicAccess(t *testing.T) {
	s := start(t, "ann/a", "anna/a", "a.png")
	c, bucket := s.AWS(), new("photos")
	require.Contains(t, s.run(2, "bucket photos --public upload").Err, "upload and overwrite")
	require.Contains(t, s.run(2, "bucket photos --public delete").Err, "able to delete")
	require.Contains(t, s.run(0, "bucket photos --folder ann --public download").Out, "ann/*: download")
	require.True(t, s.isPublic("ann/a"))
	require.False(t, s.isPublic("anna/a"))
	require.Regexp(t, `public +off`, s.run(0, "bucket photos --folder ann --public off").Out)

	_, err := c.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: bucket, Policy: new(
		`{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:Get*","Resource":"arn:aws:s3:::photos/*.png"}}`)})
	require.NoError(t, err)
	_, err = c.PutBucketAcl(t.Context(), &s3.PutBucketAclInput{Bucket: bucket, ACL: "public-read"})
	require.NoError(t, err)
	t.Log(s.run(8, "bucket photos --public both --yes").Out)
	require.Regexp(t, `\*.png: download`, s.run(8, "bucket photos --public off").Err)
	require.True(t, s.isPublic("a.png"))
	require.False(t, s.isPublic("ann/a"))

	_, err = c.PutPublicAccessBlock(t.Context(), &s3.PutPublicAccessBlockInput{
		Bucket: bucket, PublicAccessBlockConfiguration: &types.PublicAccessBlockConfiguration{RestrictPublicBuckets: new(true)},
	})
	require.NoError(t, err)
	require.False(t, s.isPublic("a.png"))
	require.Regexp(t, `public +off`, s.run(0, "bucket photos").Out)
	require.Contains(t, s.run(1, "bucket photos --public download").Err, "public access block")
}

func TestBucketNeedsOnlyS3Permissions(t *testing.T) {
	s := start(t).asUser("ann", `{"Effect":"Allow","Action":["s3:*LifecycleConfiguration","s3:GetBucketPolicy"],"Resource":"*"}`)
	require.Contains(t, s.run(2, "bucket photos --expire 3d").Err, "may not list")
	require.Regexp(t, `(?s)versioning +unknown.*after 3d.*public +unknown`, s.run(0, "bucket photos --expire 3d --yes").Out)
	s.run(6, "bucket photos --versioning on")
	require.Contains(t, s.run(6, "bucket photos --expire off --public download").Err, "set only the lifecycle")
}

// A proxy lets another command change the same document between the read and the write.
func TestBucketKeepsConcurrentChanges(t *testing.T) {
	s := start(t)
	target, err := url.Parse(s.S3)
	require.NoError(t, err)
	for _, c := range []struct{ flag, value, shown string }{{"--expire", "1d", "objects"}, {"--public", "download", "download"}} {
		for i, value := range []string{c.value, "off"} {
			other := fmt.Sprint("other", i)
			interfere := sync.OnceFunc(func() { s.CLI(t, "bucket", "photos", "--folder", other, c.flag, c.value) })
			proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPut || r.Method == http.MethodDelete {
					interfere()
				}
				httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
			}))
			t.Cleanup(proxy.Close)
			require.Contains(t, s.run(0, "bucket photos --folder own --endpoint", proxy.URL, c.flag, value).Out, other+"/*: "+c.shown)
			s.run(0, "bucket photos --folder", other, c.flag, "off")
		}
	}
}

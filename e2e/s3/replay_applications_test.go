//go:build !e2e

package s3

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	tmtypes "github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager/types"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
)

// The tests in this file cover applications that serve public files. Each test sets up a bucket as
// the application's manual describes, and sends the requests that the application sends with its
// default settings.

// upload stores a file with the SDK's transfer manager, which uses a multipart upload for large
// files.
func upload(t *testing.T, c *s3.Client, in *transfermanager.UploadObjectInput, body []byte) {
	t.Helper()
	in.Body = bytes.NewReader(body)
	_, err := transfermanager.New(c, func(o *transfermanager.Options) {
		o.PartSizeBytes, o.MultipartUploadThreshold = partMin, partMin+1
	}).UploadObject(t.Context(), in)
	require.NoError(t, err)
}

// TestReplayMastodon sends the requests of Mastodon's storage library kt-paperclip and of its
// account suspensions. The bucket policy and the user's policy are from
// https://docs.joinmastodon.org/admin/optional/object-storage/.
func TestReplayMastodon(t *testing.T) {
	p := inproc.Start(t)
	owner, bucket := p.Bucket()
	user := p.CreateUser(inproc.Root, "mastodon", inproc.Allows("s3:*", "arn:aws:s3:::bucket/*"))
	_, err := owner.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: bucket, Policy: aws.String(`{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":["s3:GetObject"],"Resource":["arn:aws:s3:::bucket/*"]}]}`)})
	require.NoError(t, err)

	c := p.Client(user.Key, user.Secret)
	files := map[string][]byte{"media_attachments/files/1/original/a.png": noise(1, 1000), "media_attachments/files/2/original/b.mp4": noise(2, partMin+1000)}
	var keys []types.ObjectIdentifier
	for key, body := range files {
		upload(t, c, &transfermanager.UploadObjectInput{
			Bucket: bucket, Key: &key, ACL: tmtypes.ObjectCannedACLPublicRead, ContentType: aws.String("image/png"),
			CacheControl: aws.String("public, max-age=315576000, immutable"),
		}, body)
		keys = append(keys, types.ObjectIdentifier{Key: &key})
		a, got := p.Visit("GET", p.URL+"/bucket/"+key)
		require.Equal(t, 200, a.StatusCode, got)
		require.Equal(t, string(body), got)
		require.Equal(t, "public, max-age=315576000, immutable", a.Header.Get("Cache-Control"))
		_, err = c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: bucket, Key: &key})
		require.NoError(t, err)
	}
	a, _ := p.Visit("GET", p.URL+"/bucket/")
	require.Equal(t, 403, a.StatusCode, "nobody may list the files")

	// Without the bucket policy, which is the setup for other providers, ACLs alone make the files
	// public and hide those of a suspended user.
	_, err = owner.DeleteBucketPolicy(t.Context(), &s3.DeleteBucketPolicyInput{Bucket: bucket})
	require.NoError(t, err)
	for _, acl := range []types.ObjectCannedACL{types.ObjectCannedACLPublicRead, types.ObjectCannedACLPrivate, types.ObjectCannedACLPublicRead} {
		for _, k := range keys {
			_, err = c.PutObjectAcl(t.Context(), &s3.PutObjectAclInput{Bucket: bucket, Key: k.Key, ACL: acl})
			require.NoError(t, err)
			a, _ := p.Visit("HEAD", p.URL+"/bucket/"+*k.Key)
			require.Equal(t, map[types.ObjectCannedACL]int{types.ObjectCannedACLPublicRead: 200, types.ObjectCannedACLPrivate: 403}[acl], a.StatusCode)
		}
	}
	gone, err := c.DeleteObjects(t.Context(), &s3.DeleteObjectsInput{Bucket: bucket, Delete: &types.Delete{Objects: keys, Quiet: aws.Bool(true)}})
	require.NoError(t, err)
	require.Empty(t, gone.Errors)
	left, err := owner.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: bucket})
	require.NoError(t, err)
	require.Empty(t, left.Contents)
}

// TestReplayPeerTube sends the requests of PeerTube, which uses only virtual-hosted URLs. The
// bucket setup is from https://docs.joinpeertube.org/admin/remote-storage, and the requests are
// from PeerTube's server/core/lib/object-storage.
func TestReplayPeerTube(t *testing.T) {
	p := inproc.Start(t, func(c *gateway.Options) { c.Domains = []string{"s3.test"} })
	_, bucket := p.Bucket()
	c := s3.New(s3.Options{
		Region: "us-east-1", BaseEndpoint: aws.String("http://s3.test"), HTTPClient: &http.Client{Transport: p.AnyHost()},
		Credentials:                credentials.NewStaticCredentialsProvider(inproc.RootKey, inproc.RootSecret, ""),
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenRequired, ResponseChecksumValidation: aws.ResponseChecksumValidationWhenRequired,
	})
	_, err := c.PutBucketCors(t.Context(), &s3.PutBucketCorsInput{Bucket: bucket, CORSConfiguration: &types.CORSConfiguration{CORSRules: []types.CORSRule{
		{AllowedHeaders: []string{"*"}, AllowedMethods: []string{"GET"}, AllowedOrigins: []string{"*"}, ExposeHeaders: []string{}},
	}}})
	require.NoError(t, err)

	const site, prefix = "https://tube.example", "streaming-playlists/hls/1/"
	video := noise(1, partMin+1000)
	for key, body := range map[string][]byte{"master.m3u8": []byte("#EXTM3U"), "720.mp4": video} {
		upload(t, c, &transfermanager.UploadObjectInput{Bucket: bucket, Key: aws.String(prefix + key), ACL: tmtypes.ObjectCannedACLPublicRead}, body)
	}
	at := "http://bucket.s3.test/" + prefix
	a, body := p.Visit("GET", at+"master.m3u8", "Origin", site)
	require.Equal(t, 200, a.StatusCode, body)
	require.Equal(t, "*", a.Header.Get("Access-Control-Allow-Origin"))
	a, _ = p.Visit("OPTIONS", at+"720.mp4", "Origin", site, "Access-Control-Request-Method", "GET", "Access-Control-Request-Headers", "range")
	require.Equal(t, 200, a.StatusCode)
	require.Equal(t, "range", a.Header.Get("Access-Control-Allow-Headers"))
	a, body = p.Visit("GET", at+"720.mp4", "Origin", site, "Range", "bytes=1000-1999")
	require.Equal(t, 206, a.StatusCode)
	require.Equal(t, string(video[1000:2000]), body)

	// When the video becomes private, PeerTube either proxies it to its users or gives them a
	// presigned URL.
	listed, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: bucket, Prefix: aws.String(prefix)})
	require.NoError(t, err)
	require.Len(t, listed.Contents, 2)
	for _, o := range listed.Contents {
		_, err = c.PutObjectAcl(t.Context(), &s3.PutObjectAclInput{Bucket: bucket, Key: o.Key, ACL: types.ObjectCannedACLPrivate})
		require.NoError(t, err)
		a, _ = p.Visit("GET", "http://bucket.s3.test/"+*o.Key)
		require.Equal(t, 403, a.StatusCode)
	}
	part, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: bucket, Key: aws.String(prefix + "720.mp4"), Range: aws.String("bytes=0-")})
	require.NoError(t, err)
	require.Equal(t, "bytes 0-5243879/5243880", aws.ToString(part.ContentRange))
	require.NoError(t, part.Body.Close())
	url, err := s3.NewPresignClient(c).PresignGetObject(t.Context(), &s3.GetObjectInput{
		Bucket: bucket, Key: aws.String(prefix + "720.mp4"), ResponseContentDisposition: aws.String(`attachment; filename="a%20b.mp4"`),
	}, s3.WithPresignExpires(24*time.Hour))
	require.NoError(t, err)
	a, body = p.Visit("GET", url.URL)
	require.Equal(t, 200, a.StatusCode)
	require.Equal(t, `attachment; filename="a%20b.mp4"`, a.Header.Get("Content-Disposition"))
	require.Equal(t, string(video), body)
	for _, o := range listed.Contents {
		_, err = c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: bucket, Key: o.Key})
		require.NoError(t, err)
	}
}

// TestReplayKeyvS3 sends the requests of keyv-s3, according to its README and index.js. The library
// writes through the S3 API, and reads anonymously with the bucket's name as the host name.
func TestReplayKeyvS3(t *testing.T) {
	p := inproc.Start(t)
	c, bucket := p.Client(inproc.RootKey, inproc.RootSecret), aws.String("cache.example.com")
	_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: bucket})
	require.NoError(t, err)
	get := func(key string) (*http.Response, string) {
		return p.Visit("GET", "http://cache.example.com/"+key+".json")
	}

	a, _ := get("foo")
	require.Equal(t, 403, a.StatusCode, "it takes this for a miss")
	expires := time.Now().Add(time.Hour).Truncate(time.Second).UTC()
	_, err = c.PutObject(t.Context(), &s3.PutObjectInput{
		Bucket: bucket, Key: aws.String("foo.json"), Body: strings.NewReader(`"bar"`), ContentType: aws.String("application/json"),
		ACL: types.ObjectCannedACLPublicRead, Expires: &expires,
	})
	require.NoError(t, err)
	a, body := get("foo")
	require.Equal(t, 200, a.StatusCode, body)
	require.Equal(t, `"bar"`, body)
	require.Equal(t, expires.Format(http.TimeFormat), a.Header.Get("Expires"))
	_, err = c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: bucket, Key: aws.String("foo.json")})
	require.NoError(t, err)
	a, _ = get("foo")
	require.Equal(t, 403, a.StatusCode)

	// If the path begins with the name of an existing bucket, the request is treated as path-style.
	p.Bucket()
	_, err = c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String("bucket"), Key: aws.String("foo.json"), ACL: types.ObjectCannedACLPublicRead})
	require.NoError(t, err)
	a, _ = get("bucket/foo")
	require.Equal(t, 200, a.StatusCode)
}

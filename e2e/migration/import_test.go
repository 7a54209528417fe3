//go:build e2e

package migration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
)

// storePair holds the source and the destination of an import. Tests call the source "there" and
// the destination "here".
type storePair struct{ from, to *harness.Node }

func (s storePair) env() map[string]string { return operator.TransferEnv(s.to) }

func (s storePair) run(t *testing.T, args ...string) harness.Ran {
	t.Helper()
	return harness.Command(t, s.env(), args...)
}

// transferReport is the last line of the output of minikv import --json and minikv export --json.
type transferReport struct {
	Equal  bool
	Losses []struct {
		Property, Reason string
		Count            int64
	}
	Buckets []struct {
		Copied, Deleted, Missing int64
		Changed                  int64 `json:"changed_here"`
		OnlyHere                 int64 `json:"only_here"`
		OtherETag                int64 `json:"other_etag"`
	}
}

func (s storePair) report(t *testing.T, code int, args ...string) (m transferReport) {
	t.Helper()
	r := s.run(t, append(args, "--json")...)
	require.Equal(t, code, r.Code, "%s%s", r.Out, r.Err)
	lines := strings.Split(strings.TrimSpace(r.Out), "\n")
	require.NoError(t, json.Unmarshal([]byte(lines[len(lines)-1]), &m), r.Out)
	return m
}

// oddKeys are object keys that are hard to list, to sign, or to store as file names.
var oddKeys = []string{
	"a", "a/b", "a/", "a//b", "/a", "//", "a b+c%20", "..", "../up", "a/../b", "./x", "a.b", "a-b", "ü/ß/日本", "tab\tnew\nline", "%2F",
	"%", "%meta", "x%meta", "%minikv.json", "a%+/c", `back\slash`, `"quoted"`, "A", "emoji 🙂", strings.Repeat("k", 1024), strings.Repeat("ü/", 341),
	strings.Repeat("ö", 200), strings.Repeat("n", 200), strings.Repeat("n", 200) + "/x", strings.Repeat("n", 201),
	strings.Repeat("n", 200) + ".", strings.Repeat("n", 200) + "..", strings.Repeat("n", 200) + "../A",
}

// fill writes the oddKeys and the objects of fillPlain to a bucket.
func fill(t *testing.T, c *s3.Client, bucket string, random int) {
	t.Helper()
	for i, key := range oddKeys {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(harness.Noise(uint64(i), i*37))})
		require.NoError(t, err, "%q", key)
	}
	fillPlain(t, c, bucket, random, "", types.StorageClassStandardIa)
}

// fillPlain writes multipart objects, and the given number of objects of random size with metadata
// and tags, under keys that every server accepts. parts is the checksum algorithm of the multipart
// uploads, which some servers need to know in advance.
func fillPlain(t *testing.T, c *s3.Client, bucket string, random int, parts types.ChecksumAlgorithm, class types.StorageClass) {
	t.Helper()
	r := rand.New(rand.NewPCG(uint64(random), 1))
	for i := range random {
		size := r.IntN(1 << r.IntN(21))
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{
			Bucket: &bucket, Key: new(fmt.Sprintf("random/%03d", i)), Body: bytes.NewReader(harness.Noise(uint64(i), size)),
			ContentType: new("text/x-test"), ContentDisposition: new(`attachment; filename="f"`), CacheControl: new("max-age=60"),
			ContentEncoding: new("br"), ContentLanguage: new("de"), Expires: new(time.Unix(2e9, 0)), StorageClass: class,
			Metadata: map[string]string{"color": "blue", "n": fmt.Sprint(i)}, Tagging: new("team=a%20b&n=1"),
		})
		require.NoError(t, err)
	}
	for name, sizes := range map[string][]int{"even": {5 << 20, 5 << 20, 100}, "uneven": {6 << 20, 5 << 20, 1}, "one": {17}} {
		u := harness.NewUpload(t, c, &bucket, "parts/"+name, func(in *s3.CreateMultipartUploadInput) {
			in.Metadata, in.Tagging = map[string]string{"parts": name}, new("parts=yes")
			in.ChecksumAlgorithm = parts
		})
		for i, size := range sizes {
			u.Must(int32(i+1), harness.Noise(uint64(size), size))
		}
		_, err := u.Complete()
		require.NoError(t, err)
	}
}

// visibleProperties returns the size, ETag, headers, metadata and tags of each object in a bucket,
// as a JSON array by key. It omits the metadata that an import adds.
func visibleProperties(t *testing.T, c *s3.Client, bucket string) map[string]string {
	t.Helper()
	all := map[string]string{}
	pages := s3.NewListObjectsV2Paginator(c, &s3.ListObjectsV2Input{Bucket: &bucket, EncodingType: types.EncodingTypeUrl})
	for pages.HasMorePages() {
		page, err := pages.NextPage(t.Context())
		require.NoError(t, err)
		for _, o := range page.Contents {
			// QueryUnescape is needed because MinIO encodes a space as "+".
			key, err := url.QueryUnescape(*o.Key)
			require.NoError(t, err)
			h, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: &bucket, Key: &key, ChecksumMode: types.ChecksumModeEnabled})
			require.NoError(t, err, "%q", key)
			delete(h.Metadata, "minikv-import")
			delete(h.Metadata, "mtime")
			tags, err := c.GetObjectTagging(t.Context(), &s3.GetObjectTaggingInput{Bucket: &bucket, Key: &key})
			require.NoError(t, err)
			text, err := json.Marshal([]any{
				o.Size, o.ETag, o.StorageClass, fmt.Sprint(h.Metadata), h.ContentType, h.ContentDisposition, h.ContentEncoding, h.ContentLanguage, h.CacheControl,
				h.ExpiresString, h.ChecksumCRC64NVME, tags.TagSet,
			})
			require.NoError(t, err)
			all[key] = string(text)
		}
	}
	return all
}

func startStores(t *testing.T) storePair {
	return storePair{harness.Start(t, harness.Options{}), harness.Start(t, harness.Options{})}
}

func TestImport(t *testing.T) {
	t.Parallel()
	s := startStores(t)
	there, here := s.from.AWS(harness.Retries), s.to.AWS(harness.Retries)
	bucket := s.from.Bucket(t)
	fill(t, there, bucket, 60)
	_, err := there.PutBucketTagging(t.Context(), &s3.PutBucketTaggingInput{
		Bucket: &bucket, Tagging: &types.Tagging{TagSet: []types.Tag{{Key: new("cost"), Value: new("42")}}},
	})
	require.NoError(t, err)
	rules := &types.CORSConfiguration{CORSRules: []types.CORSRule{{AllowedMethods: []string{"GET"}, AllowedOrigins: []string{"*"}}}}
	_, err = there.PutBucketCors(t.Context(), &s3.PutBucketCorsInput{Bucket: &bucket, CORSConfiguration: rules})
	require.NoError(t, err)
	want := visibleProperties(t, there, bucket)
	from := []string{"import", "--from", s.from.S3, "--bucket", bucket}

	m := s.report(t, 0, append(from, "--dry-run")...)
	require.EqualValues(t, len(want), m.Buckets[0].Missing)
	_, err = here.HeadBucket(t.Context(), &s3.HeadBucketInput{Bucket: &bucket})
	harness.RequireStatus(t, err, 404, "NotFound")

	m = s.report(t, 0, from...)
	require.True(t, m.Equal)
	require.EqualValues(t, len(want), m.Buckets[0].Copied)
	require.Equal(t, want, visibleProperties(t, here, bucket))
	require.Zero(t, m.Buckets[0].OtherETag)
	tags, err := here.GetBucketTagging(t.Context(), &s3.GetBucketTaggingInput{Bucket: &bucket})
	require.NoError(t, err)
	require.Equal(t, "42", *tags.TagSet[0].Value)
	cors, err := here.GetBucketCors(t.Context(), &s3.GetBucketCorsInput{Bucket: &bucket})
	require.NoError(t, err)
	require.Equal(t, rules.CORSRules, cors.CORSRules)
	renamed := s.run(t, append(from, "--bucket", bucket+"=other", "--prefix", "none")...)
	require.NotContains(t, renamed.Out+renamed.Err, "policy", "there is none")

	// A later run copies the objects that changed at the source, and does not overwrite those that
	// changed at the destination.
	put := func(c *s3.Client, key, body string) {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: strings.NewReader(body)})
		require.NoError(t, err)
	}
	put(there, "a", "newer there")
	put(there, "new", "new there")
	put(here, "a-b", "newer here")
	put(here, "own", "only here")
	m = s.report(t, 8, from...)
	b := m.Buckets[0]
	require.Equal(t, []int64{2, 1, 1, 0}, []int64{b.Copied, b.Changed, b.OnlyHere, b.Deleted})
	require.Equal(t, "newer there", string(harness.Get(t, here, bucket, "a")))
	require.Equal(t, "newer here", string(harness.Get(t, here, bucket, "a-b")))

	r := s.run(t, append(from, "--verify")...)
	require.Equal(t, 8, r.Code, r.Err)
	require.Contains(t, r.Out, "changed here: "+bucket+"/a-b")
	m = s.report(t, 0, append(from, "--overwrite", "--delete")...)
	require.Equal(t, []int64{1, 1}, []int64{m.Buckets[0].Copied, m.Buckets[0].Deleted})
	require.Equal(t, visibleProperties(t, there, bucket), visibleProperties(t, here, bucket))
}

// versionsOf describes each version and delete marker of a bucket, in listing order. It omits
// version IDs and times, which differ between servers.
func versionsOf(t *testing.T, n *harness.Node, bucket string) (all []string) {
	t.Helper()
	for v := range n.Minio(t).ListObjects(t.Context(), bucket, minio.ListObjectsOptions{WithVersions: true, Recursive: true}) {
		require.NoError(t, v.Err)
		all = append(all, fmt.Sprint(v.Key, " ", v.ETag, " ", v.Size, v.IsDeleteMarker, v.IsLatest))
	}
	return all
}

func TestImportOfVersions(t *testing.T) {
	t.Parallel()
	s := startStores(t)
	there := s.from.AWS(harness.Retries)
	bucket := s.from.Bucket(t)
	_, err := there.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket: &bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	require.NoError(t, err)
	r := rand.New(rand.NewPCG(1, 2))
	change := func(n int) {
		for range n {
			key, body := fmt.Sprint("k", r.IntN(8)), fmt.Sprint(r.IntN(3))
			if r.IntN(3) == 0 {
				_, err = there.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key})
			} else {
				_, err = there.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: strings.NewReader(body)})
			}
			require.NoError(t, err)
		}
	}
	for range 2 {
		change(40)
		s.report(t, 0, "import", "--from", s.from.S3, "--bucket", bucket, "--versions")
		require.Equal(t, versionsOf(t, s.from, bucket), versionsOf(t, s.to, bucket))
	}
	m := s.report(t, 0, "import", "--from", s.from.S3, "--bucket", bucket, "--versions")
	require.Zero(t, m.Buckets[0].Copied)
}

// TestImportFollows checks that minikv import --follow copies new objects and deletions, but does
// not delete objects that clients wrote at the destination.
func TestImportFollows(t *testing.T) {
	t.Parallel()
	s := startStores(t)
	there, here := s.from.AWS(harness.Retries), s.to.AWS(harness.Retries)
	bucket := s.from.Bucket(t)
	for _, key := range []string{"goes", "stays", "edited"} {
		require.NoError(t, harness.PutKey(t.Context(), there, bucket, key, []byte(key)))
	}
	s.report(t, 0, "import", "--from", s.from.S3, "--bucket", bucket)
	require.NoError(t, harness.PutKey(t.Context(), here, bucket, "own", []byte("own")))
	require.NoError(t, harness.PutKey(t.Context(), here, bucket, "edited", []byte("here")))

	cmd := exec.Command(harness.Binary(t), "import", "--from", s.from.S3, "--follow", "--json")
	for k, v := range s.env() {
		cmd.Env = append(cmd.Env, k+"="+v)
	}
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	require.NoError(t, cmd.Start())
	defer func() { _ = cmd.Process.Kill() }()
	for _, key := range []string{"goes", "edited"} {
		_, err := there.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key})
		require.NoError(t, err)
	}
	require.NoError(t, harness.PutKey(t.Context(), there, bucket, "later", []byte("later")))
	harness.Eventually(t, time.Minute, "both sides in step", func() error {
		if keys := harness.ListKeys(t, here, bucket); !slices.Equal(keys, []string{"edited", "later", "own", "stays"}) {
			return fmt.Errorf("%v", keys)
		}
		return nil
	})
	require.Equal(t, "here", string(harness.Get(t, here, bucket, "edited")))
	require.NoError(t, cmd.Process.Signal(syscall.SIGINT))
	require.NoError(t, cmd.Wait(), out.String())
}

// TestExportToFiles checks that a bucket that is exported to a directory and imported again has the
// same objects and properties.
func TestExportToFiles(t *testing.T) {
	t.Parallel()
	s := startStores(t)
	bucket := s.from.Bucket(t)
	there := s.from.AWS(harness.Retries)
	fill(t, there, bucket, 20)
	want := visibleProperties(t, there, bucket)

	dir := t.TempDir()
	// An export reads from the store in the field "to", so swap the two.
	out := storePair{s.to, s.from}
	m := out.report(t, 0, "export", "--to", dir, "--bucket", bucket)
	require.EqualValues(t, len(want), m.Buckets[0].Copied)
	b, err := os.ReadFile(filepath.Join(dir, bucket, "random", "007"))
	require.NoError(t, err)
	require.Equal(t, harness.Get(t, there, bucket, "random/007"), b)
	m = out.report(t, 0, "export", "--to", dir, "--bucket", bucket)
	require.Zero(t, m.Buckets[0].Copied)

	s.report(t, 0, "import", "--from", dir)
	require.Equal(t, want, visibleProperties(t, s.to.AWS(harness.Retries), bucket))

	// A directory that is not an export can be imported too, if --bucket names the destination.
	plain := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(plain, "sub"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(plain, "sub", "100%.html"), []byte("hello"), 0o600))
	require.Equal(t, 1, s.run(t, "import", "--from", plain).Code)
	s.report(t, 0, "import", "--from", plain, "--bucket", "plain")
	h, err := s.to.AWS(harness.Retries).HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: new("plain"), Key: new("sub/100%.html")})
	require.NoError(t, err)
	require.Contains(t, *h.ContentType, "text/html")
}

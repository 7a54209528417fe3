//go:build e2e

package migration

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/replicated"
	"minikv/e2e/internal/s3server"
	"minikv/internal/client/s3client"
	"minikv/internal/ops"
	"minikv/internal/testutil/testenv"
)

// product describes a running S3 server, and the optional S3 features that it supports.
type product struct {
	url, accessKey, secretKey string

	versions, tags, locks, conditions bool
}

func fullProduct(url string) product {
	return product{url, harness.RootUser, harness.RootPassword, true, true, true, true}
}

func TestS3ClientWithMinikv(t *testing.T) {
	t.Parallel()
	testS3Client(t, fullProduct(harness.Start(t, harness.Options{}).S3))
}

func seaweedFS(t *testing.T) product {
	dir, addr := t.TempDir(), ""
	require.NoError(t, os.WriteFile(filepath.Join(dir, "s3.json"), fmt.Appendf(nil,
		`{"identities":[{"name":"root","actions":["Admin","Read","Write","List","Tagging"],"credentials":[{"accessKey":%q,"secretKey":%q}]}]}`,
		harness.RootUser, harness.RootPassword), 0o600))
	args := []string{
		"server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=128",
		"-filer", "-filer.localSocket=" + dir + "/filer.sock",
		"-s3", "-s3.config=" + dir + "/s3.json", "-s3.ip.bind=127.0.0.1", "-s3.localSocket=" + dir + "/s3.sock", "-s3.port.iceberg=0",
	}
	for _, role := range []string{"master", "volume", "filer", "s3"} {
		// The S3 role comes last, so addr ends up as the S3 address.
		addr = harness.FreePort(t)
		_, port, _ := strings.Cut(addr, ":")
		_, grpc, _ := strings.Cut(harness.FreePort(t), ":")
		args = append(args, "-"+role+".port="+port, "-"+role+".port.grpc="+grpc)
		t.Cleanup(func() { _ = os.Remove("/tmp/seaweedfs-" + role + "-grpc-" + grpc + ".sock") })
	}
	return fullProduct(s3server.Start(t, addr, []string{"HOME=" + dir}, testenv.Need(t, "weed"), args...).S3)
}

func garage(t *testing.T) product {
	program, dir, rpc, addr := testenv.Need(t, "garage"), t.TempDir(), harness.FreePort(t), harness.FreePort(t)
	p := product{url: "http://" + addr, accessKey: "GK" + strings.Repeat("1", 24), secretKey: strings.Repeat("2", 64)}
	config := harness.WriteConfig(t, fmt.Sprintf("metadata_dir = %q\ndata_dir = %q\nreplication_factor = 1\nrpc_bind_addr = %q\nrpc_public_addr = %[3]q\n"+
		"rpc_secret = %q\n[s3_api]\ns3_region = \"us-east-1\"\napi_bind_addr = %q\n", dir+"/meta", dir+"/data", rpc, strings.Repeat("3", 64), addr))
	server := exec.Command(program, "-c", config, "server")
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Process.Kill(); _ = server.Wait() })
	run := func(args ...string) (out []byte) {
		harness.Eventually(t, time.Minute, "garage "+args[0], func() (err error) {
			out, err = exec.Command(program, append([]string{"-c", config}, args...)...).Output()
			return err
		})
		return out
	}
	run("layout", "assign", "-z", "here", "-c", "1G", string(run("node", "id", "-q")[:16]))
	run("layout", "apply", "--version", "1")
	run("key", "import", "--yes", p.accessKey, p.secretKey)
	run("key", "allow", "--create-bucket", p.accessKey)
	return p
}

// clientBucket wraps an s3client.Bucket with test helpers.
type clientBucket struct {
	*s3client.Bucket
	t *testing.T
}

func (p product) newBucket(t *testing.T, name string, locks bool) clientBucket {
	c := s3client.New(s3client.Config{URL: p.url, Credentials: s3client.Static(p.accessKey, p.secretKey, ""), HTTP: http.DefaultClient.Do})
	in := &s3.CreateBucketInput{Bucket: &name}
	if locks {
		in.ObjectLockEnabledForBucket = aws.Bool(true)
	}
	_, err := c.SDK.CreateBucket(t.Context(), in)
	require.NoError(t, err)
	return clientBucket{&s3client.Bucket{Client: c, Name: name}, t}
}

func digestsOf(data []byte) http.Header {
	sum := md5.Sum(data)
	return http.Header{"Content-Md5": {base64.StdEncoding.EncodeToString(sum[:])}}
}

func uploadOf(key string, data []byte) *s3client.Upload {
	return &s3client.Upload{
		Key: key, Size: int64(len(data)), Digests: digestsOf(data), Tries: 3,
		Data: func(_ context.Context, offset, size int64, send func(io.Reader) error) error {
			return send(io.NewSectionReader(bytes.NewReader(data), offset, size))
		},
	}
}

func (b clientBucket) put(key, text string) s3client.Entry {
	b.t.Helper()
	done, err := b.Upload(b.t.Context(), uploadOf(key, []byte(text)))
	require.NoError(b.t, err, key)
	return s3client.Entry{Key: key, ETag: done.ETag, Version: done.Version}
}

func (b clientBucket) collect(l *s3client.Listing, text func(s3client.Entry) string) (all []string) {
	b.t.Helper()
	for e, err := range l.All(b.t.Context()) {
		require.NoError(b.t, err)
		all = append(all, text(e))
	}
	return all
}

func keyOf(e s3client.Entry) string { return e.Key }

// testS3Client tests package s3client against the server p. Import, export, read-through and bucket
// replication all use that client.
func testS3Client(t *testing.T, p product) {
	ctx := t.Context()
	t.Run("list", func(t *testing.T) {
		b := p.newBucket(t, "list", false)
		keys := []string{"100%", "a b", "a+b", "dir/1", "dir/2", "x&<y>=?#", "z", "ü"}
		for _, key := range keys {
			b.put(key, key)
		}
		for _, size := range []int{0, 1, 3} {
			require.Equal(t, keys, b.collect(b.List(s3client.ListOptions{PageSize: size}), keyOf), size)
		}
		require.Equal(t, keys[3:5], b.collect(b.List(s3client.ListOptions{Prefix: "dir/"}), keyOf))
		require.Equal(t, keys[3:], b.collect(b.List(s3client.ListOptions{After: "a+b"}), keyOf))
		require.Empty(t, b.collect(b.List(s3client.ListOptions{Prefix: "none"}), keyOf))
		require.Contains(t, b.collect(b.List(s3client.ListOptions{Delimiter: "/"}), func(e s3client.Entry) string { return fmt.Sprint(e.Key, e.Prefix) }), "dir/true")
		for e, err := range b.List(s3client.ListOptions{}).All(ctx) {
			require.NoError(t, err)
			o, err := b.Stat(ctx, e.Key, "", 0)
			require.NoError(t, err)
			require.Equal(t, []any{int64(len(e.Key)), strings.Trim(*harness.ETagOf(e.Key), `"`)}, []any{e.Size, e.ETag})
			require.Equal(t, []any{e.Size, e.ETag}, []any{o.Size, o.ETag})
			require.WithinDuration(t, e.Modified, o.Modified, time.Second)
		}
		missing, err := b.Stat(ctx, "none", "", 0)
		require.NoError(t, err)
		require.Nil(t, missing)
		names, err := b.Client.Buckets(ctx)
		require.NoError(t, err)
		require.Contains(t, names, "list")
	})

	t.Run("upload", func(t *testing.T) {
		b, data := p.newBucket(t, "upload", false), harness.Noise(1, 5<<20+1000)
		u := uploadOf("parts", data)
		u.Header, u.Digests = http.Header{"Content-Type": {"text/x-test"}, "X-Amz-Meta-Color": {"red"}}, nil
		u.Parts = []s3client.Part{{Size: 5 << 20, Digests: digestsOf(data[:5<<20])}, {Offset: 5 << 20, Size: 1000, Digests: digestsOf(data[5<<20:])}}
		done, err := b.Upload(ctx, u)
		require.NoError(t, err)
		o, err := b.Stat(ctx, "parts", "", 0)
		require.NoError(t, err)
		require.Equal(t, []any{int64(len(data)), done.ETag, "text/x-test", "red"}, []any{o.Size, o.ETag, o.Header.Get("Content-Type"), o.Header.Get("X-Amz-Meta-Color")})
		require.Equal(t, data, harness.Get(t, b.Client.SDK, b.Name, "parts"))

		u.Key, u.Check = "refused", func([]string) error { return io.ErrShortWrite }
		_, err = b.Upload(ctx, u)
		require.ErrorIs(t, err, io.ErrShortWrite)
		open, err := b.Client.SDK.ListMultipartUploads(ctx, &s3.ListMultipartUploadsInput{Bucket: &b.Name})
		require.NoError(t, err)
		require.Empty(t, open.Uploads)

		u = uploadOf("damaged", []byte("text"))
		u.Digests = digestsOf(nil)
		_, err = b.Upload(ctx, u)
		require.Equal(t, http.StatusBadRequest, s3client.Status(err), "%v", err)

		empty := b.put("empty", "")
		_, err = b.Delete(ctx, "parts", "", s3client.Condition{}, nil)
		require.NoError(t, err)
		require.Equal(t, []string{"empty"}, b.collect(b.List(s3client.ListOptions{}), keyOf))

		u = uploadOf("empty", []byte("new"))
		for _, u.Condition = range []s3client.Condition{{Absent: true}, {ETag: strings.Repeat("0", 32)}} {
			if p.conditions {
				_, err = b.Upload(ctx, u)
				require.Equal(t, http.StatusPreconditionFailed, s3client.Status(err), "%+v: %v", u.Condition, err)
			}
		}
		u.Condition = s3client.Condition{ETag: empty.ETag}
		_, err = b.Upload(ctx, u)
		require.NoError(t, err)
		require.Equal(t, "new", string(harness.Get(t, b.Client.SDK, b.Name, "empty")))
	})

	t.Run("tags", func(t *testing.T) {
		b := p.newBucket(t, "tags", false)
		properties := b.Properties(b.put("key", "<Tagging><TagSet><Tag><Key>in</Key><Value>the object</Value></Tag></TagSet></Tagging>"), nil)
		tags, err := properties.Tags(ctx)
		require.Empty(t, tags)
		if !p.tags {
			require.ErrorIs(t, err, s3client.ErrUnsupported)
			return
		}
		require.NoError(t, err)
		for _, want := range [][]s3client.Tag{{{Key: "a", Value: "two words"}}, nil} {
			require.NoError(t, properties.SetTags(ctx, want))
			tags, err = properties.Tags(ctx)
			require.NoError(t, err)
			require.Equal(t, want, tags)
		}
	})

	t.Run("versions and locks", func(t *testing.T) {
		b := p.newBucket(t, "versions", p.locks)
		if !p.versions {
			_, err := b.Versions(s3client.ListOptions{}).Next(ctx)
			require.Equal(t, http.StatusNotImplemented, s3client.Status(err), "%v", err)
			return
		}
		var want []string
		for _, key := range []string{"b", "a b"} {
			for i := range 7 {
				id := ""
				if i%3 == 2 {
					var err error
					id, err = b.Delete(ctx, key, "", s3client.Condition{}, nil)
					require.NoError(t, err)
				} else {
					id = b.put(key, fmt.Sprint(i)).Version
				}
				want = slices.Insert(want, 0, fmt.Sprintln(key, id, i%3 == 2, i == 6))
			}
		}
		for _, size := range []int{0, 1, 4} {
			require.Equal(t, want, b.collect(b.Versions(s3client.ListOptions{PageSize: size}), func(e s3client.Entry) string {
				return fmt.Sprintln(e.Key, e.Version, e.Marker, e.Latest)
			}), size)
		}

		old := b.put("locked", "old")
		current := b.Properties(b.put("locked", "current"), nil)
		retention := s3client.Retention{Mode: "GOVERNANCE", Until: time.Now().Add(time.Hour).UTC().Truncate(time.Second)}
		require.NoError(t, b.Properties(old, nil).SetRetention(ctx, retention, false))
		require.NoError(t, b.Properties(old, nil).SetLegalHold(ctx, true))
		for i, properties := range []s3client.Properties{b.Properties(old, nil), current} {
			got, err := properties.Retention(ctx)
			require.NoError(t, err)
			require.Equal(t, []s3client.Retention{retention, {}}[i], got)
			held, err := properties.LegalHold(ctx)
			require.NoError(t, err)
			require.Equal(t, i == 0, held)
		}
		_, err := b.Delete(ctx, old.Key, old.Version, s3client.Condition{}, nil)
		require.Error(t, err)
	})
}

// testReplicationTo replicates a bucket to the server p. An object that the server cannot store
// faithfully must be reported, and must not affect any other key.
func testReplicationTo(t *testing.T, p product) {
	r := replicated.New(t, replicated.StartSource(t), &harness.Node{S3: p.url})
	r.There = r.To.AWSAs(p.accessKey, p.secretKey)
	r.Replicate(0, "add", p.url, "--remote-access-key", p.accessKey, "--remote-secret-key", p.secretKey)
	for _, key := range []string{"a/b", "e/x", "e/"} {
		r.Put(r.Here, key, strings.TrimSuffix(key, "e/"))
		r.Wait()
	}
	settled := func() bool { return r.From.Ask(t, "replicate", "wait", r.Bucket, "--timeout", "3s").Code == 0 }
	for key, change := range map[string]func(*s3.PutObjectInput){
		`a\b`: replicated.WithHeadersAndTags, "dir/": replicated.WithHeadersAndTags, "tagged": replicated.WithHeadersAndTags,
		"class": func(in *s3.PutObjectInput) { in.StorageClass = types.StorageClassStandardIa },
	} {
		r.Put(r.Here, key, "content", change)
		if settled() {
			require.Empty(t, r.Differences("--deep")[key], "%s is said to be in sync", key)
			continue
		}
		r.AwaitStatus("the report of "+key, func(s ops.Replication) bool { return s.Parked+s.Omitted > 0 })
		require.NotEqual(t, "class", key)
		r.Replicate(0, "skip", "--all")
	}
	r.Remove(r.Here, `a\b`)
	r.AwaitStatus("the delete", func(s ops.Replication) bool { return s.Pending == 0 })
	require.Equal(t, "a/b", string(harness.Get(t, r.There, r.Bucket, "a/b")))
}

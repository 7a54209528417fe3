//go:build e2e

// Package clouds runs import, export, read-through, replication and backups against other
// providers: a real Ceph, and a proxy that imitates AWS, R2, B2 and Google in front of a minikv.
//
// The package has only tests. Begin reading at provider.test in features_test.go.
package clouds

import (
	"bytes"
	"compress/gzip"
	"crypto/md5"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/replicated"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

func TestMain(m *testing.M) { harness.Main(m) }

// provider is an S3 server, with the settings that it needs and what minikv should report of it.
type provider struct {
	url    string
	direct *harness.Node // the same buckets, without the rules
	rules  []rule

	versions, locks, singleWriter bool
	hidesParts                    bool     // it does not report the sizes of an object's parts
	losses                        string   // the losses of an export of the samples
	lacks                         []string // parts of the notes about it
}

// store is a minikv that may call servers on loopback.
type store struct {
	*harness.Node
	t *testing.T
}

func startStore(t *testing.T, args ...string) store {
	return store{harness.Start(t, harness.Options{Args: append(args, replicated.AllowLoopback...), Env: rootKeys()}), t}
}

// rootKeys returns the variables that give a command the credentials of both sides.
func rootKeys() map[string]string {
	env := map[string]string{"AWS_ACCESS_KEY_ID": harness.RootUser, "AWS_SECRET_ACCESS_KEY": harness.RootPassword}
	for _, prefix := range []string{"MINIKV_", "MINIKV_BACKUP_"} {
		env[prefix+"ACCESS_KEY"], env[prefix+"SECRET_KEY"] = harness.RootUser, harness.RootPassword
	}
	return env
}

// run runs a command, requires its exit code, and returns its output.
func (s store) run(code int, args ...string) string {
	s.t.Helper()
	env := rootKeys()
	env["MINIKV_ENDPOINT"], env["MINIKV_S3_ENDPOINT"] = s.REST, s.S3
	r := harness.Command(s.t, env, args...)
	require.Equal(s.t, code, r.Code, "minikv %q\n%s%s", args, r.Out, r.Err)
	return r.Out + r.Err
}

func put(t *testing.T, n *harness.Node, bucket, key string, body []byte, change ...func(*s3.PutObjectInput)) {
	t.Helper()
	in := &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(body)}
	for _, f := range change {
		f(in)
	}
	_, err := n.AWS().PutObject(t.Context(), in)
	require.NoError(t, err, key)
}

func putParts(t *testing.T, n *harness.Node, bucket, key string, sizes ...int) {
	u := harness.NewUpload(t, n.AWS(), &bucket, key)
	for i, size := range sizes {
		u.Must(int32(i+1), harness.Noise(uint64(i), size))
	}
	_, err := u.Complete()
	require.NoError(t, err)
}

// putSamples stores an object of each kind that some provider refuses or changes.
func putSamples(t *testing.T, n *harness.Node, bucket string) {
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err := w.Write(bytes.Repeat([]byte("body { color: black }\n"), 100))
	require.NoError(t, err)
	require.NoError(t, w.Close())
	put(t, n, bucket, "style.css", compressed.Bytes(), func(in *s3.PutObjectInput) { in.ContentEncoding = new("gzip") })
	put(t, n, bucket, "tagged", []byte("tagged"), replicated.WithHeadersAndTags)
	put(t, n, bucket, "class", []byte("class"), func(in *s3.PutObjectInput) { in.StorageClass = types.StorageClassStandardIa })
	put(t, n, bucket, "hour=10%3A00/a+b c", nil)
	put(t, n, bucket, "overwritten", harness.Noise(1, 100_000))
	putParts(t, n, bucket, "uneven", harness.PartMin, harness.PartMin+4096, 1000)
}

// contents returns a digest of each object in a bucket.
func contents(t *testing.T, n *harness.Node, bucket string) map[string]string {
	all := map[string]string{}
	for _, key := range harness.ListKeys(t, n.AWS(), bucket) {
		all[key] = fmt.Sprintf("%x", md5.Sum(harness.Get(t, n.AWS(), bucket, key)))
	}
	return all
}

func create(t *testing.T, n *harness.Node, bucket string, versioned bool) string {
	_, err := n.AWS().CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &bucket})
	require.NoError(t, err)
	if versioned {
		s3test.SetVersioning(t, n.AWS(), bucket, types.BucketVersioningStatusEnabled)
	}
	return bucket
}

func (p provider) test(t *testing.T) {
	passphrase := filepath.Join(t.TempDir(), "passphrase")
	require.NoError(t, os.WriteFile(passphrase, []byte("a long passphrase"), 0o600))
	repository := p.url + "/" + create(t, p.direct, "backups", p.versions)
	n := startStore(t, "--backup.to", repository, "--backup.password-file", passphrase, "--backup.every", "off").Node
	for _, test := range []struct {
		name string
		run  func(store)
	}{
		{"export, import and read-through", p.testTransfers},
		{"replication", p.testReplication},
		{"backup", func(s store) { p.testBackup(s, repository, passphrase) }},
		{"default retention", p.testDefaultRetention},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(store{n, t}) })
	}
}

func (p provider) testTransfers(s store) {
	t := s.t
	putSamples(t, s.Node, create(t, s.Node, "samples", p.versions))
	export := []string{"export", "--to", p.url, "--bucket", "samples=" + create(t, p.direct, "exported", p.versions)}
	if p.versions {
		export = append(export, "--versions")
	}
	if p.losses != "" {
		export = append(export, "--accept-loss", p.losses)
	}
	told := s.run(0, export...)
	put(t, s.Node, "samples", "overwritten", harness.Noise(2, 100_000))
	told += s.run(0, export...)
	want := contents(t, s.Node, "samples")
	require.Equal(t, want, contents(t, p.direct, "exported"))
	for _, lack := range p.lacks {
		require.Contains(t, told, lack)
	}

	accepted := "versions"
	if p.hidesParts {
		accepted += ",etag"
	}
	s.run(0, "import", "--from", p.url, "--bucket", "exported=imported", "--accept-loss", accepted)
	require.Equal(t, want, contents(t, s.Node, "imported"))

	s.run(0, "import", "--read-through", "--from", p.url, "--bucket", "exported=through", "--accept-loss", "versions,etag")
	require.Equal(t, want, contents(t, s.Node, "through"))
	stored := harness.Get(t, s.AWS(), "samples", "style.css")
	put(t, p.direct, "exported", "later.css", stored, func(in *s3.PutObjectInput) { in.ContentEncoding = new("gzip") })
	require.Equal(t, stored, harness.Get(t, s.AWS(harness.Retries), "through", "later.css"))
	s.run(0, "origin", "copy", "through")
	s.run(0, "origin", "end", "through", "--accept-loss", "versions")
}

func (p provider) testReplication(s store) {
	t := s.t
	r := &replicated.Bucket{T: t, From: s.Node, To: &harness.Node{S3: p.url}, Here: s.AWS(), Bucket: create(t, s.Node, "replicated", p.versions)}
	create(t, p.direct, r.Bucket, p.versions)
	putSamples(t, s.Node, r.Bucket)
	awaitEqual := func() {
		r.AwaitStatus("the changes", func(now ops.Replication) bool {
			isIdle := now.Pending+now.Parked == 0 && now.Error == "" && now.Scan != nil && now.Scan.EndedMs > 0
			return isIdle && maps.Equal(contents(t, s.Node, r.Bucket), contents(t, p.direct, r.Bucket))
		})
	}
	r.Add()
	awaitEqual()
	put(t, s.Node, r.Bucket, "overwritten", harness.Noise(2, 100_000))
	putParts(t, s.Node, r.Bucket, "uneven", harness.PartMin, 1000)
	r.Remove(r.Here, "class")
	awaitEqual()
	status := r.Status()
	require.Equal(t, strings.Contains(p.losses, "tags"), status.Omitted > 0, "%+v", status)
	require.Len(t, status.Notes, len(p.lacks))
	for _, lack := range p.lacks {
		require.Contains(t, strings.Join(status.Notes, "\n"), lack)
	}
	differences := r.Differences("--deep")
	if status.Omitted > 0 {
		require.Equal(t, "tags", differences["tagged"])
		delete(differences, "tagged")
	}
	require.Empty(t, differences)
}

func (p provider) testBackup(s store, repository, passphrase string) {
	t := s.t
	putSamples(t, s.Node, create(t, s.Node, "saved", false))
	if p.singleWriter {
		require.Contains(t, s.run(1, "repo", "init"), "--single-writer")
		s.run(0, "repo", "init", "--single-writer")
	} else {
		s.run(0, "repo", "init")
	}
	s.run(0, "repo", "backup")
	data := t.TempDir()
	s.run(0, "restore", "--repo", repository, "--password-file", passphrase, "--data", data)
	require.Equal(t, contents(t, s.Node, "saved"), contents(t, harness.Start(t, harness.Options{Data: data}), "saved"))
}

const lockedPrefix = "locked-"

func createLocked(t *testing.T, n *harness.Node, name string) string {
	bucket := lockedPrefix + name
	_, err := n.AWS().CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &bucket, ObjectLockEnabledForBucket: new(true)})
	require.NoError(t, err)
	rule := &types.ObjectLockRule{DefaultRetention: &types.DefaultRetention{Mode: types.ObjectLockRetentionModeGovernance, Days: new(int32(1))}}
	_, err = n.AWS().PutObjectLockConfiguration(t.Context(), &s3.PutObjectLockConfigurationInput{
		Bucket: &bucket, ObjectLockConfiguration: &types.ObjectLockConfiguration{ObjectLockEnabled: types.ObjectLockEnabledEnabled, Rule: rule},
	})
	require.NoError(t, err)
	return bucket
}

// testDefaultRetention sends an object in parts to buckets that lock every upload.
func (p provider) testDefaultRetention(s store) {
	t := s.t
	if !p.locks {
		t.Skip("the provider has no object lock")
	}
	putParts(t, s.Node, create(t, s.Node, "vault", false), "parts", harness.PartMin, 1000)
	want := contents(t, s.Node, "vault")
	exported := createLocked(t, p.direct, "exported")
	s.run(0, "export", "--to", p.url, "--bucket", "vault="+exported)
	require.Equal(t, want, contents(t, p.direct, exported))

	replica := createLocked(t, p.direct, "replica")
	s.run(0, append([]string{"replicate", "add", "vault", p.url + "/" + replica}, replicated.RootKeys...)...)
	s.run(0, "replicate", "wait", "vault", "--timeout", time.Minute.String())
	require.Equal(t, want, contents(t, p.direct, replica))
}

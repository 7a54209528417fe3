//go:build e2e

package mcdiff

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// These constants are the values of row.bucket for a versioned bucket and for a bucket with object
// lock.
const (
	versioned = "versioned"
	locked    = "locked"
)

// fileTime is the modification time of the fixture's files.
var fileTime = time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC)

// side is one side of the comparison: an mc program with its own two minikv stores.
type side struct {
	hook string // the URL of the first store's webhook targets, one and two
	// bin and setupBin are directories with a program named mc: the program under test, and the
	// built-in mc that runs row.setup.
	bin, setupBin string
	store, other  *harness.Node
}

func newSide(t *testing.T, program string) *side {
	link := func(program string) string {
		dir := t.TempDir()
		program, err := filepath.Abs(program)
		require.NoError(t, err)
		require.NoError(t, os.Symlink(program, dir+"/mc"))
		return dir
	}
	quiet := []string{"--log-level", "warn"}
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(hook.Close)
	targets := map[string]string{}
	for _, id := range []string{"one", "two"} {
		targets["MINIO_NOTIFY_WEBHOOK_ENABLE_"+id], targets["MINIO_NOTIFY_WEBHOOK_ENDPOINT_"+id] = "on", hook.URL
	}
	return &side{hook.URL, link(program), link(harness.Binary(t)), harness.Start(t, harness.Options{Args: quiet, Env: targets}), harness.Start(t, harness.Options{Args: quiet, TLS: true})}
}

// result is the exit code and output of a command line, and the state of the stores and files
// before and after it. The before field is set only for rows that expect a refusal.
type result struct {
	code                          int
	stdout, stderr, before, after string
}

func (r result) String() string {
	return fmt.Sprintf("exit %d\n%s%s%s", r.code, r.stdout, r.stderr, r.after)
}

// run builds the fixture of a row, runs the command line in it, and returns the normalized result.
func (s *side) run(t *testing.T, name string, r row, line string) result {
	home, top := t.TempDir(), t.TempDir()
	// The recorded state includes top, in order to catch files that a key with ".." writes outside of
	// work.
	work := top + "/work"
	makeFiles(t, work, r.files)
	version := makeBucket(t, s.store.AWS(), name, r.bucket, r.objects)
	if strings.Contains(r.line, "$O") {
		makeBucket(t, s.other.AWS(), name, r.bucket, "")
		certificate, err := os.ReadFile(s.other.CertFile())
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(home+"/.mc/certs/CAs", 0o700))
		require.NoError(t, os.WriteFile(home+"/.mc/certs/CAs/other.crt", certificate, 0o600))
	}
	host := func(url string) string {
		return strings.Replace(url, "://", "://"+harness.RootUser+":"+harness.RootPassword+"@", 1)
	}
	env := []string{
		"HOME=" + home, "TZ=UTC", "MINIO_UPDATE=off", "MC_HOST_s=" + host(s.store.S3), "MC_HOST_o=" + host(s.other.S3),
		"MC_HOST_l=" + host(strings.Replace(s.store.S3, "127.0.0.1", "localhost", 1)),
		"N=" + name, "B=s/" + name, "O=o/" + name, "L=l/" + name, "V=" + version,
		"HOOK=" + s.hook, "S=" + s.store.S3, "KEY=" + harness.RootUser, "SECRET=" + harness.RootPassword,
	}
	for _, alias := range []string{"local", "play", "s3", "gcs"} { // by default, these aliases point to servers outside the test
		env = append(env, "MC_HOST_"+alias+"="+host(s.store.S3))
	}
	if r.setup != "" {
		done := shell(t, s.setupBin, work, env, "set -e; "+r.setup)
		require.Zero(t, done.code, "%s\n%s", r.setup, done)
	}
	names := strings.NewReplacer(top, "TOP", s.store.S3, "STORE", s.other.S3, "OTHER", name, "NAME")
	state := func() string { return normalize(names.Replace(s.state(t, name, top, r))) }
	var before string
	if r.refused != "" {
		before = state()
	}
	got := shell(t, s.bin, work, env, line)
	got.stdout, got.stderr, got.before, got.after = normalize(names.Replace(got.stdout)), names.Replace(got.stderr), before, state()
	return got
}

func shell(t *testing.T, bin, dir string, env []string, line string) result {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", line)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = dir, &stdout, &stderr, time.Second
	cmd.Env = append([]string{"PATH=" + bin + ":" + os.Getenv("PATH")}, env...)
	if err, exit := cmd.Run(), (*exec.ExitError)(nil); !errors.As(err, &exit) {
		require.NoError(t, err, line)
	}
	return result{code: cmd.ProcessState.ExitCode(), stdout: stdout.String(), stderr: stderr.String()}
}

var (
	versionID   = regexp.MustCompile(`\b[0-9a-f]{24}\b`)
	generatedID = regexp.MustCompile(`("ID":"|<ID>)[a-z0-9]{20}\b`)
	accessTime  = regexp.MustCompile(`atime:[0-9#]+`)
	timestamp   = regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z| UTC)`)
)

// normalize replaces the IDs and times that differ from run to run. A time that is today or within
// the next 1000 days becomes its distance from now, such as DAY+7.
func normalize(text string) string {
	text = versionID.ReplaceAllString(text, "VERSION")
	text = generatedID.ReplaceAllString(text, "${1}ID")
	text = accessTime.ReplaceAllString(text, "atime")
	return timestamp.ReplaceAllStringFunc(text, func(stamp string) string {
		at, err := time.Parse("2006-01-02T15:04:05", stamp[:10]+"T"+stamp[11:19])
		if days := time.Until(at).Round(24*time.Hour).Hours() / 24; err == nil && days >= 0 && days < 1000 {
			return fmt.Sprintf("DAY+%d", int(days))
		}
		return stamp
	})
}

// makeFiles creates dir, and in it the files, directories and links that files lists in the syntax
// of row.files. The content of each file is its name.
func makeFiles(t *testing.T, dir, files string) {
	require.NoError(t, os.Mkdir(dir, 0o755))
	for file := range strings.SplitSeq(files, ",") {
		name, destination, isLink := strings.Cut(file, ">")
		path := dir + "/" + name
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		if isLink {
			require.NoError(t, os.Symlink(destination, path))
		} else if !strings.HasSuffix(path, "/") {
			require.NoError(t, os.WriteFile(path, []byte(name), 0o640))
			require.NoError(t, os.Chtimes(path, fileTime, fileTime))
		}
	}
}

// makeBucket creates a bucket of the given kind with the comma-separated objects, and returns the
// version ID of the first object.
func makeBucket(t *testing.T, c *s3.Client, name, kind, objects string) (version string) {
	_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name, ObjectLockEnabledForBucket: aws.Bool(kind == locked)})
	require.NoError(t, err)
	if kind == versioned {
		_, err := c.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{Bucket: &name,
			VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled}})
		require.NoError(t, err)
	}
	for n, key := range strings.FieldsFunc(objects, func(r rune) bool { return r == ',' }) {
		id := putObject(t, c, name, key)
		if n == 0 {
			version = id
		}
	}
	return version
}

// putObject stores an object whose content is its key, and returns its version ID. A prefix on the
// key changes that: "-" deletes the key instead, "+" adds headers, metadata and tags, and "%" adds
// encryption and a retention period.
func putObject(t *testing.T, c *s3.Client, bucket, key string) (version string) {
	kind, key := key[0], strings.TrimLeft(key, "-+%")
	in := &s3.PutObjectInput{Bucket: &bucket, Key: &key}
	if !strings.HasSuffix(key, "/") {
		in.Body = strings.NewReader(key)
	}
	switch kind {
	case '-':
		_, err := c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key})
		require.NoError(t, err)
		return ""
	case '+':
		in.ContentType, in.CacheControl, in.ContentEncoding = aws.String("text/x-rich"), aws.String("max-age=6"), aws.String("br")
		in.ContentLanguage, in.ContentDisposition = aws.String("de"), aws.String("inline")
		in.Metadata, in.Tagging, in.StorageClass = map[string]string{"color": "red"}, aws.String("keep=yes"), types.StorageClassStandardIa
	case '%':
		in.ServerSideEncryption, in.ObjectLockMode = types.ServerSideEncryptionAes256, types.ObjectLockModeGovernance
		in.ObjectLockRetainUntilDate = aws.Time(time.Now().AddDate(0, 0, 5))
	}
	out, err := c.PutObject(t.Context(), in)
	require.NoError(t, err)
	return aws.ToString(out.VersionId)
}

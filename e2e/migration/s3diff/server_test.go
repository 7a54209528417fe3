//go:build e2e

package s3diff

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/s3server"
	"minikv/internal/testutil/testenv"
)

// fixture is the kind of bucket that an operation's trials use.
type fixture string

const (
	ownBucket    fixture = ""       // a new bucket for each trial
	plainBucket  fixture = "plain"  // shared; each trial has a prefix of its own
	lockedBucket fixture = "locked" // the same, with versioning and object lock
	publicBucket fixture = "public" // the same, open to anonymous reads
)

// server is one side of the comparison.
type server struct {
	t      *testing.T
	url    string
	client *http.Client
}

// startServers starts MinIO, and minikv under the name minio, with the same variables.
func startServers(t *testing.T) (theirs, ours *server) {
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(hook.Close)
	env := []string{
		"MINIO_ROOT_USER=" + harness.RootUser, "MINIO_ROOT_PASSWORD=" + harness.RootPassword, "MINIO_BROWSER=off",
		"MINIO_NOTIFY_WEBHOOK_ENABLE_hook=on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_hook=" + hook.URL,
		"HTTPS_PROXY=http://" + testenv.RefusingAddress(t), // keeps MinIO from contacting other hosts
	}
	minio := s3server.MinIOWith(t, env...)
	data := t.TempDir()
	minikv := harness.Start(t, harness.Options{Wrap: func(cmd *exec.Cmd) {
		value := func(flag string) string { return cmd.Args[slices.Index(cmd.Args, flag)+1] }
		cmd.Env = append(slices.Clone(env), "MINIKV_REST="+value("--rest"), "MINIKV_BALLAST_SIZE=1MiB", "MINIKV_FSYNC=never")
		cmd.Args = []string{"minio", "server", "--address", value("--s3"), data}
	}})
	return newServer(t, minio.S3), newServer(t, minikv.S3)
}

func newServer(t *testing.T, url string) *server {
	// MinIO can reset a connection after it has refused a request.
	transport := &http.Transport{DisableCompression: true, DisableKeepAlives: true}
	s := &server{t, url, &http.Client{Transport: transport, Timeout: time.Minute}}
	s.must(createBucket, names{bucket: string(plainBucket)})
	s.must(createBucket.apply("X-Amz-Bucket-Object-Lock-Enabled: true"), names{bucket: string(lockedBucket)})
	s.must(createBucket, names{bucket: string(publicBucket)})
	s.must(putPolicy, names{bucket: string(publicBucket)})
	return s
}

func (s *server) send(r request, n names) response {
	q, err := r.encode(s.url, n)
	require.NoError(s.t, err, "%+v", r)
	a, err := s.client.Do(q)
	require.NoError(s.t, err, "%+v", r)
	defer a.Body.Close()
	body, err := io.ReadAll(a.Body)
	require.NoError(s.t, err, "%+v", r)
	return response{a.StatusCode, a.Header, string(body)}
}

func (s *server) must(r request, n names) response {
	got := s.send(r, n)
	require.Less(s.t, got.status, 300, "%+v with %+v at %s: %s", r, n, got.header.Get("Server"), got.body)
	return got
}

// prepare creates the fixture of a trial under a unique name.
func (s *server) prepare(tr trial, unique string) names {
	n := names{bucket: cmp.Or(string(tr.op.fixture), unique), prefix: unique + "/", key: unique + "/" + tr.key}
	if tr.op.fixture == ownBucket && tr.op.name != "CreateBucket" {
		s.must(createBucket, n)
	}
	for _, r := range tr.op.setup {
		got := s.must(r, n)
		n.version = cmp.Or(got.header.Get("X-Amz-Version-Id"), n.version)
		n.upload = cmp.Or(got.element("UploadId"), n.upload)
	}
	return n
}

// run performs a trial. It returns the facts of the response, and those of the operation's check.
func (s *server) run(tr trial, number int) []facts {
	n := s.prepare(tr, fmt.Sprintf("trial%05d", number))
	r := tr.op.request.apply(tr.forms...)
	rand.New(rand.NewPCG(tr.order, 0)).Shuffle(len(r.query), func(i, j int) { r.query[i], r.query[j] = r.query[j], r.query[i] })
	got := s.send(r, n)
	all := []facts{got.facts()}
	n.upload = cmp.Or(n.upload, got.element("UploadId"))
	for _, check := range tr.op.checks {
		if n.upload != "" || !strings.Contains(strings.Join(check.query, "&"), "$U") {
			all = append(all, s.send(check, n).facts())
		}
	}
	return all
}

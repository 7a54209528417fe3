//go:build e2e

package accessdiff

import (
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/xml"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/s3server"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/testutil/testenv"
	"minikv/sigv4"
)

// store is a running MinIO, or minikv in its place.
type store struct {
	t       *testing.T
	url     string
	admin   minioadmin.Client
	sealing *minioadmin.Key // Deriving a key for each call would take most of the test's time.
}

type credentials struct{ AccessKeyId, SecretAccessKey, SessionToken string }

var root = credentials{AccessKeyId: harness.RootUser, SecretAccessKey: harness.RootPassword}

func environment(t *testing.T) []string {
	return []string{
		"HOME=" + t.TempDir(), "MINIO_ROOT_USER=" + harness.RootUser, "MINIO_ROOT_PASSWORD=" + harness.RootPassword,
		"MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off",
		"HTTPS_PROXY=http://" + testenv.RefusingAddress(t), // keeps MinIO from contacting other hosts
	}
}

func startMinIO(t *testing.T, folder string) (_ *store, stop func()) {
	address := harness.FreePort(t)
	server := s3server.Start(t, address, environment(t), testenv.Need(t, "minio"), "server", folder, "--quiet", "--address", address)
	harness.AwaitMinIO(t, server.S3)
	return newStore(t, server.S3), server.Kill
}

func startMinikv(t *testing.T, folder string) *store {
	node := harness.Start(t, harness.Options{Wrap: func(cmd *exec.Cmd) {
		value := func(flag string) string { return cmd.Args[slices.Index(cmd.Args, flag)+1] }
		cmd.Env = append(environment(t), "MINIKV_REST="+value("--rest"), "MINIKV_BALLAST_SIZE=1MiB", "MINIKV_FSYNC=never")
		cmd.Args = []string{"minio", "server", "--address", value("--s3"), folder}
	}})
	return newStore(t, node.S3)
}

func newStore(t *testing.T, address string) *store {
	key, err := minioadmin.NewKey(t.Context(), harness.RootPassword)
	require.NoError(t, err)
	// MinIO can reset a connection after it has refused a request.
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	admin := minioadmin.Client{URL: address, AccessKey: harness.RootUser, SecretKey: harness.RootPassword, HTTP: client}
	return &store{t, address, admin, key}
}

// send signs a request unless who is the zero value.
func (s *store) send(who credentials, service string, r request) (status int, body string) {
	q, err := http.NewRequestWithContext(s.t.Context(), r.method, s.url+r.target, strings.NewReader(r.body))
	require.NoError(s.t, err)
	for pair := range slices.Chunk(r.header, 2) {
		q.Header.Set(pair[0], pair[1])
	}
	if r.body != "" {
		digest := md5.Sum([]byte(r.body))
		q.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(digest[:]))
	}
	if who.SessionToken != "" {
		q.Header.Set("X-Amz-Security-Token", who.SessionToken)
	}
	if who.AccessKeyId != "" {
		sum := sha256.Sum256([]byte(r.body))
		signer := sigv4.Signer{AccessKey: who.AccessKeyId, SecretKey: who.SecretAccessKey, Region: "us-east-1", Service: service}
		_, err = signer.Sign(q, hex.EncodeToString(sum[:]), time.Now())
		require.NoError(s.t, err)
	}
	a, err := s.admin.HTTP.Do(q)
	require.NoError(s.t, err, "%+v", r)
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	require.NoError(s.t, err, "%+v", r)
	return a.StatusCode, string(text)
}

func (s *store) putAsRoot(target, body string) error {
	if status, text := s.send(root, sigv4.ServiceS3, request{method: "PUT", target: target, body: body}); status >= 300 {
		return errors.New(text)
	}
	return nil
}

func (s *store) call(method, path string, body any, query ...string) error {
	values := url.Values{}
	for pair := range slices.Chunk(query, 2) {
		values.Set(pair[0], pair[1])
	}
	return s.admin.Do(s.t.Context(), minioadmin.Call{Method: method, Path: path, Query: values, Body: body}, nil)
}

func (s *store) sealed(v any) []byte {
	text, err := json.Marshal(v)
	require.NoError(s.t, err)
	text, err = s.sealing.Seal(text)
	require.NoError(s.t, err)
	return text
}

// assumeRole returns a session of a user, as a catalog with a placeholder role requests it. It
// returns the zero value if that is denied.
func (s *store) assumeRole(user credentials, policy document) credentials {
	form := url.Values{
		"Action": {"AssumeRole"}, "Version": {"2011-06-15"}, "Policy": {string(policy.text())},
		"RoleArn": {"arn:aws:iam::000000000000:role/unused"}, "RoleSessionName": {"test"},
	}
	r := request{method: "POST", target: "/", body: form.Encode(), header: []string{"Content-Type", "application/x-www-form-urlencoded"}}
	status, body := s.send(user, "sts", r)
	if strings.Contains(body, "<Code>AccessDenied<") {
		return credentials{}
	}
	require.Equal(s.t, http.StatusOK, status, "%s\n%s", body, policy.text())
	var answer struct {
		Credentials credentials `xml:"AssumeRoleResult>Credentials"`
	}
	require.NoError(s.t, xml.Unmarshal([]byte(body), &answer))
	return answer.Credentials
}

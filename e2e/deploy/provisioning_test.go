//go:build e2e

package deploy

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

const setupFile = `
policies:
  - name: read-photos
    document:
      Version: 2012-10-17
      Statement: [{Effect: Allow, Action: s3:GetObject, Resource: 'arn:aws:s3:::photos/*'}]
groups:
  - {name: staff, policies: [read-photos]}
users:
  - {name: bob, secret_key_file: SECRET, groups: [staff]}
  - {name: app, access_key: app-key-1, secret_key_env: APP_SECRET, policies: [readwrite]}
buckets:
  - name: photos
    versioned: true
    anonymous: download
    tags: {team: web}
    quota: 1GiB
    lifecycle: [{Filter: {Prefix: tmp/}, Expiration: {Days: 7}}]
    cors: [{AllowedOrigins: ['*'], AllowedMethods: [GET]}]
  - name: records
    retention: {Mode: GOVERNANCE, Days: 1}
`

// TestSetup checks that the users, groups, policies and buckets of a setup file exist by the time a
// gateway is ready, even if several gateways start together. A later start applies only what has
// changed in the file.
func TestSetup(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("it has a cluster of its own")
	}
	dir := t.TempDir()
	file, secret := filepath.Join(dir, "setup.yaml"), filepath.Join(dir, "secret")
	write := func(name, text string) { require.NoError(t, os.WriteFile(name, []byte(text), 0o600)) }
	write(secret, "secret-of-bob\n")
	text := strings.Replace(setupFile, "SECRET", secret, 1)
	write(file, text)

	t.Run("in a cluster", func(t *testing.T) {
		t.Parallel()
		clustered := filepath.Join(dir, "clustered.yaml")
		write(clustered, strings.Replace(text, "secret_key_env: APP_SECRET", "secret_key: secret-of-app", 1))
		c := harness.StartCluster(t, 3, nil, harness.StableLeader, "--setup", clustered)
		for _, n := range c.Nodes {
			requireSetup(t, n)
			require.Empty(t, setupProblems(t, n))
		}
	})
	t.Run("again and again", func(t *testing.T) {
		t.Parallel()
		n := harness.Start(t, harness.Options{Args: []string{"--setup", file}, Env: map[string]string{
			"APP_SECRET": "secret-of-app", "MINIKV_DEFAULT_BUCKETS": "plain,logs:versioned,site:public"}})
		requireSetup(t, n)
		require.NoError(t, harness.PutKey(t.Context(), n.AWS(), "site", "index", []byte("hello")))
		require.Equal(t, http.StatusOK, anonymousGetStatus(t, n, "site/index"))
		require.Equal(t, types.BucketVersioningStatusEnabled, versioningOf(t, n, "logs"))
		require.Empty(t, versioningOf(t, n, "plain"))
		require.NoError(t, n.Stop())
		before := n.Log()
		n.Run()
		require.NotContains(t, strings.TrimPrefix(n.Log(), before), "setup:", "nothing lacks, and nothing differs")

		_, err := n.AWS().PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{Bucket: new("photos"),
			VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusSuspended}})
		require.NoError(t, err)
		require.Zero(t, n.CLI(t, "quota", "set", "photos", "2GiB").Code)
		require.Zero(t, n.CLI(t, "user", "disable", "app").Code)
		require.NoError(t, n.Stop())
		write(secret, "another-secret")
		write(file, text+"  - new:locked\n")
		n.Run()
		require.Empty(t, setupProblems(t, n))
		require.Contains(t, n.CLI(t, "usage", "photos").Out, "2.0 GiB")
		require.Error(t, readPhotoAs(t, n, "app-key-1", "secret-of-app"))
		require.Equal(t, types.BucketVersioningStatusEnabled, versioningOf(t, n, "new"))
		require.Equal(t, types.BucketVersioningStatusSuspended, versioningOf(t, n, "photos"))
		require.NoError(t, readPhotoAs(t, n, "bob", "another-secret"))
		harness.RequireStatus(t, readPhotoAs(t, n, "bob", "secret-of-bob"), http.StatusForbidden, "SignatureDoesNotMatch")
		require.NotContains(t, n.Log(), "secret-of")
	})
}

func requireSetup(t *testing.T, n *harness.Node) {
	t.Helper()
	c := n.AWS()
	require.Equal(t, types.BucketVersioningStatusEnabled, versioningOf(t, n, "photos"))
	tags, err := c.GetBucketTagging(t.Context(), &s3.GetBucketTaggingInput{Bucket: new("photos")})
	require.NoError(t, err)
	require.Equal(t, "web", *tags.TagSet[0].Value)
	rules, err := c.GetBucketLifecycleConfiguration(t.Context(), &s3.GetBucketLifecycleConfigurationInput{Bucket: new("photos")})
	require.NoError(t, err)
	require.EqualValues(t, 7, *rules.Rules[0].Expiration.Days)
	lock, err := c.GetObjectLockConfiguration(t.Context(), &s3.GetObjectLockConfigurationInput{Bucket: new("records")})
	require.NoError(t, err)
	require.EqualValues(t, 1, *lock.ObjectLockConfiguration.Rule.DefaultRetention.Days)
	require.Contains(t, n.CLI(t, "usage", "photos").Out, "1.0 GiB")

	require.NoError(t, harness.PutKey(t.Context(), n.AWSAs("app-key-1", "secret-of-app"), "photos", "cat", []byte("meow")))
	require.NoError(t, readPhotoAs(t, n, "bob", "secret-of-bob"))
	harness.RequireStatus(t, harness.PutKey(t.Context(), n.AWSAs("bob", "secret-of-bob"), "photos", "cat", nil), 403, "AccessDenied")
	require.Equal(t, http.StatusOK, anonymousGetStatus(t, n, "photos/cat"))
	require.Equal(t, http.StatusForbidden, anonymousGetStatus(t, n, "records/none"))
}

func readPhotoAs(t *testing.T, n *harness.Node, key, secret string) error {
	_, err := n.AWSAs(key, secret).GetObject(t.Context(), &s3.GetObjectInput{Bucket: new("photos"), Key: new("cat")})
	return err
}

func versioningOf(t *testing.T, n *harness.Node, bucket string) types.BucketVersioningStatus {
	t.Helper()
	v, err := n.AWS().GetBucketVersioning(t.Context(), &s3.GetBucketVersioningInput{Bucket: &bucket})
	require.NoError(t, err)
	return v.Status
}

func anonymousGetStatus(t *testing.T, n *harness.Node, path string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.S3+"/"+path, nil)
	require.NoError(t, err)
	resp, err := n.HTTPClient().Do(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	return resp.StatusCode
}

// TestHealthcheck checks that minikv healthcheck finds the node from the same settings as minikv
// serve, also with TLS, and that it fails once the node is shutting down or gone.
func TestHealthcheck(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("of one process")
	}
	n := harness.Start(t, harness.Options{TLS: true, Args: []string{"--shutdown-delay", "1h"}})
	_, port, _ := strings.Cut(strings.TrimPrefix(n.REST, "https://"), ":")
	env := map[string]string{"MINIKV_REST": ":" + port, "MINIKV_TLS_CERT": n.CertFile(), "MINIKV_TLS_KEY": n.CertFile(),
		// minikv serve would refuse a root user without a password, but the health check of a running
		// node must ignore that setting.
		"MINIKV_ROOT_USER": "without-a-password"}
	require.Equal(t, harness.Ran{Out: "ready\n"}, harness.Command(t, env, "healthcheck"))
	require.Equal(t, harness.Ran{Out: "live\n"}, harness.Command(t, env, "healthcheck", "--live"))
	require.NoError(t, syscall.Kill(n.Pid(), syscall.SIGTERM))
	harness.Eventually(t, time.Minute, "it does not serve", func() error {
		if r := harness.Command(t, env, "healthcheck"); r.Code != 5 || !strings.Contains(r.Err, "Shutting down") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	n.Kill()
	r := harness.Command(t, env, "healthcheck")
	require.Equal(t, 5, r.Code)
	require.Contains(t, r.Err, "Nothing listens on")
}

//go:build e2e

package encryption

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// startTransit starts a Vault transit engine that accepts the token "token". It runs the given
// Vault binary, or mockTransit if binary is empty. The function do posts a body to a path below
// /v1/transit/, and returns the HTTP status.
func startTransit(t *testing.T, binary string) (url string, do func(path, body string) int) {
	post := func(path, body string) int {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+"/v1/"+path, strings.NewReader(body))
		require.NoError(t, err)
		r.Header.Set("X-Vault-Token", "token")
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			return 0
		}
		defer res.Body.Close()
		return res.StatusCode
	}
	do = func(path, body string) int { return post("transit/"+path, body) }
	if binary == "" {
		s := httptest.NewServer(&mockTransit{versions: map[string]int{}, minVersions: map[string]int{}})
		t.Cleanup(s.Close)
		url = s.URL
		return url, do
	}
	address := harness.FreePort(t)
	url = "http://" + address
	vault := exec.CommandContext(t.Context(), binary, "server", "-dev", "-dev-no-store-token", "-dev-root-token-id=token",
		"-dev-listen-address="+address)
	vault.Env = []string{"HOME=" + t.TempDir()}
	require.NoError(t, vault.Start())
	// The end of the test's context has already killed the process.
	t.Cleanup(func() { _ = vault.Wait() })
	require.Eventually(t, func() bool { return post("sys/mounts/transit", `{"type":"transit"}`)/100 == 2 }, time.Minute, 100*time.Millisecond)
	return url, do
}

// TestVaultRotationAndAccounts checks that old versions of a Vault key can be retired after minikv
// keyring rotate, and that each account has its own Vault keys. The store reaches Vault through a
// standby node, which redirects to the active one.
func TestVaultRotationAndAccounts(t *testing.T) {
	t.Parallel()
	testVaultRotation(t, "")
}

func testVaultRotation(t *testing.T, binary string) {
	active, vault := startTransit(t, binary)
	standby := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, active+r.URL.Path, http.StatusTemporaryRedirect)
	}))
	t.Cleanup(standby.Close)
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte("token"), 0o600))
	n := harness.Start(t, harness.Options{Args: []string{"--vault.address", standby.URL, "--vault.token-file", token}})
	restart := func() {
		require.NoError(t, n.Stop())
		n.Run()
		n.WaitReady()
	}
	once := func(o *s3.Options) { o.RetryMaxAttempts = 1 }
	bucket, body := n.Bucket(t), []byte("salaries")
	write := func(bucket, key, master string, options ...func(*s3.Options)) error {
		_, err := n.AWS().PutObject(t.Context(), &s3.PutObjectInput{
			Bucket: &bucket, Key: &key, Body: bytes.NewReader(body), ServerSideEncryption: types.ServerSideEncryptionAwsKms, SSEKMSKeyId: &master,
		}, options...)
		return err
	}
	read := func(bucket, key string, options ...func(*s3.Options)) error {
		out, err := n.AWS().GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key}, append(options, once)...)
		if err != nil {
			return err
		}
		defer out.Body.Close()
		got, err := io.ReadAll(out.Body)
		require.Equal(t, body, got)
		return err
	}
	require.NoError(t, write(bucket, "a", "payroll"))

	var acme struct {
		Account   struct{ AccountId string }
		AccessKey struct{ AccessKeyId, SecretAccessKey string }
	}
	require.NoError(t, json.Unmarshal([]byte(n.Ask(t, "account", "add", "acme", "--json").Out), &acme))
	asAcme := func(o *s3.Options) {
		o.Credentials = credentials.NewStaticCredentialsProvider(acme.AccessKey.AccessKeyId, acme.AccessKey.SecretAccessKey, "")
	}
	_, err := n.AWS().CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("acme")}, asAcme)
	require.NoError(t, err)
	require.NoError(t, write("acme", "a", "payroll", asAcme))
	own := acme.Account.AccountId + "-payroll"
	require.Less(t, vault("keys/"+own+"/rotate", "{}"), 300, "the Vault has a key for the account")
	require.ErrorContains(t, write(bucket, "b", own), "NotFound")

	require.Less(t, vault("keys/payroll/rotate", "{}"), 300)
	// Retire the old key version too early, before minikv has re-encrypted its data keys.
	require.Less(t, vault("keys/payroll/config", `{"min_decryption_version":2}`), 300)
	restart()
	require.ErrorContains(t, read(bucket, "a"), "503")
	require.NoError(t, write(bucket, "b", "payroll"), "new objects get a new data key")
	require.NoError(t, read("acme", "a", asAcme))
	r := n.Ask(t, "keyring", "rotate")
	require.NotZero(t, r.Code)
	require.Contains(t, r.Err, "not re-encrypted: payroll (")

	require.Less(t, vault("keys/payroll/config", `{"min_decryption_version":1}`), 300)
	r = n.Ask(t, "keyring", "rotate")
	require.Zero(t, r.Code, r.Err)
	for _, key := range []string{"payroll", own} {
		require.Less(t, vault("keys/"+key+"/config", `{"min_decryption_version":2}`), 300)
	}
	restart()
	require.NoError(t, read(bucket, "a"))
	require.NoError(t, read(bucket, "b"))
	require.NoError(t, read("acme", "a", asAcme))
}

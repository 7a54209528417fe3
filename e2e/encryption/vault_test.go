//go:build e2e

package encryption

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// mockTransit is a mock of Vault's transit engine. It creates keys on first use. It does not really
// encrypt: a ciphertext contains the plaintext.
type mockTransit struct {
	mu          sync.Mutex
	versions    map[string]int // the latest version of each key, by name
	minVersions map[string]int // the min_decryption_version of each key, by name
	// decrypts counts the successful decrypt requests.
	decrypts atomic.Int64
}

func (v *mockTransit) rotate(key string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.versions[key]++
}

// ServeHTTP implements http.Handler.
func (v *mockTransit) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q struct {
		Plaintext, Ciphertext string
		Least                 int `json:"min_decryption_version"`
	}
	verb, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v1/transit/"), "/")
	if json.NewDecoder(r.Body).Decode(&q) != nil || r.Header.Get("X-Vault-Token") != "token" {
		w.WriteHeader(http.StatusForbidden)
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	answer := map[string]string{}
	switch verb {
	case "keys":
		switch key, what, _ := strings.Cut(key, "/"); {
		case v.versions[key] == 0:
			w.WriteHeader(http.StatusBadRequest)
		case what == "rotate":
			v.versions[key]++
		default:
			v.minVersions[key] = q.Least
		}
	case "encrypt":
		v.versions[key] = max(v.versions[key], 1)
		answer["ciphertext"] = fmt.Sprintf("vault:v%d:%s:%s", v.versions[key], key, q.Plaintext)
	case "decrypt":
		f := strings.SplitN(q.Ciphertext, ":", 4)
		if len(f) != 4 || f[2] != key {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		if version, _ := strconv.Atoi(f[1][1:]); version < v.minVersions[key] {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = w.Write([]byte(`{"errors":["ciphertext or signature version is disallowed by policy (too old)"]}`))
			return
		}
		v.decrypts.Add(1)
		answer["plaintext"] = f[3]
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"data": answer})
}

// TestVault checks that objects whose keys are in Vault can be stored, read and copied, also after
// Vault's key is rotated. If Vault is not configured, minikv restore must list the Vault keys that
// the backup needs.
func TestVault(t *testing.T) {
	t.Parallel()
	v := &mockTransit{versions: map[string]int{}}
	at := httptest.NewServer(v)
	t.Cleanup(at.Close)
	token, settings := filepath.Join(t.TempDir(), "token"), filepath.Join(t.TempDir(), "minikv.yaml")
	require.NoError(t, os.WriteFile(token, []byte("token\n"), 0o600))
	require.NoError(t, os.WriteFile(settings, fmt.Appendf(nil, "vault:\n  address: %s\n  token-file: %s\n", at.URL, token), 0o600))

	n := harness.Start(t, harness.Options{Args: []string{"--vault.address", at.URL, "--vault.token-file", token}})
	bucket, body := n.Bucket(t), harness.Noise(8, 100_000)
	_, err := n.AWS().PutObject(t.Context(), &s3.PutObjectInput{
		Bucket: &bucket, Key: aws.String("k"), Body: bytes.NewReader(body),
		ServerSideEncryption: types.ServerSideEncryptionAwsKms, SSEKMSKeyId: aws.String("invoices"),
	})
	require.NoError(t, err)
	v.rotate("invoices")
	require.NoError(t, n.Stop())
	// After the restart, the server has no data key cached, so it must call Vault.
	n.Run()
	n.WaitReady()
	require.Equal(t, body, harness.Get(t, n.AWS(), bucket, "k"))
	for _, master := range []string{"invoices", "letters"} {
		_, err = n.AWS().CopyObject(t.Context(), &s3.CopyObjectInput{
			Bucket: &bucket, Key: &master, CopySource: aws.String(bucket + "/k"),
			ServerSideEncryption: types.ServerSideEncryptionAwsKms, SSEKMSKeyId: &master,
		})
		require.NoError(t, err)
		out, err := n.AWS().GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &master})
		require.NoError(t, err)
		require.NoError(t, out.Body.Close())
		require.Equal(t, ":key/"+master, (*out.SSEKMSKeyId)[strings.LastIndexByte(*out.SSEKMSKeyId, ':'):])
		require.Equal(t, body, harness.Get(t, n.AWS(), bucket, master))
	}
	require.EqualValues(t, 2, v.decrypts.Load(), "the Vault is asked once for each key, not for each object")

	setDefault := func(key string) error {
		by := &types.ServerSideEncryptionByDefault{SSEAlgorithm: types.ServerSideEncryptionAwsKms, KMSMasterKeyID: &key}
		rules := &types.ServerSideEncryptionConfiguration{Rules: []types.ServerSideEncryptionRule{{ApplyServerSideEncryptionByDefault: by}}}
		_, err := n.AWS().PutBucketEncryption(t.Context(), &s3.PutBucketEncryptionInput{Bucket: &bucket, ServerSideEncryptionConfiguration: rules})
		return err
	}
	require.NoError(t, setDefault("invoices"))
	require.ErrorContains(t, setDefault("123456789012-theirs"), "KMS.NotFoundException")

	file := filepath.Join(t.TempDir(), "backup")
	require.Zero(t, n.Ask(t, "backup", file).Code)
	r := harness.Command(t, nil, "restore", file, "--data", filepath.Join(t.TempDir(), "a"))
	require.Zero(t, r.Code, r.Err)
	require.Contains(t, r.Err, "they need these Vault keys: invoices, letters.")
	r = harness.Command(t, nil, "restore", file, "--data", filepath.Join(t.TempDir(), "b"), "--config", settings)
	require.Zero(t, r.Code, r.Err)
	require.Regexp(t, `^minikv: warning: this restored only the metadata.*\n$`, r.Err, "no key is missing")
}

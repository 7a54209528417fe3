package kms

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/s3"
	"minikv/internal/errs"
)

// fakeVault starts a server that imitates the transit engine. Its ciphertext is the plaintext with
// a prefix.
func fakeVault(t *testing.T) *Vault {
	at := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q struct{ Plaintext, Ciphertext string }
		_ = json.NewDecoder(r.Body).Decode(&q)
		fail := func(status int, text string) {
			w.WriteHeader(status)
			_ = json.NewEncoder(w).Encode(map[string][]string{"errors": {text}})
		}
		switch {
		case r.Header.Get("X-Vault-Token") != "token":
			fail(http.StatusForbidden, "permission denied")
		case r.URL.Path == "/v1/transit/encrypt/known":
			_ = json.NewEncoder(w).Encode(map[string]any{"data": map[string]string{"ciphertext": "vault:v1:" + q.Plaintext}})
		case r.URL.Path == "/v1/transit/decrypt/known":
			_ = json.NewEncoder(w).Encode(map[string]any{"data": map[string]string{"plaintext": strings.TrimPrefix(q.Ciphertext, "vault:v1:")}})
		default:
			fail(http.StatusBadRequest, "encryption key not found")
		}
	}))
	t.Cleanup(at.Close)
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte("token\n"), 0o600))
	return &Vault{Address: at.URL + "/", Mount: "transit", TokenFile: token, Client: at.Client()}
}

func TestVault(t *testing.T) {
	v, ctx := fakeVault(t), t.Context()
	sealed, err := v.Encrypt(ctx, "known", []byte("key"))
	require.NoError(t, err)
	plain, err := v.Decrypt(ctx, "known", sealed)
	require.NoError(t, err)
	require.Equal(t, "key", string(plain))
	for _, name := range []string{"unknown", "", "../sys", "a?b"} {
		_, err = v.Encrypt(ctx, name, []byte("key"))
		require.Equal(t, s3.CodeKMSNotFound, s3.ErrorOf(err).Code, name)
	}
	require.NoError(t, os.WriteFile(v.TokenFile, []byte("old"), 0o600))
	_, err = v.Decrypt(ctx, "known", sealed)
	require.ErrorContains(t, err, "permission denied")
	require.True(t, errs.Is(err, errs.Unavailable))
	require.NotContains(t, err.Error(), "old")
	require.NoError(t, os.Remove(v.TokenFile))
	_, err = v.Decrypt(ctx, "known", sealed)
	require.True(t, errs.Is(err, errs.Unavailable))
}

func TestKeyNames(t *testing.T) {
	for name, want := range map[string]string{
		"alias/invoices": "invoices", "invoices": "invoices", "key/KMS1": "KMS1",
		"arn:aws:kms:us-east-1:111111111111:key/KMS1": "KMS1", "arn:aws:kms:eu-west-1:111111111111:alias/aws/s3": DefaultAlias,
	} {
		require.Equal(t, want, KeyName(name))
	}
	require.Equal(t, "111111111111", accountOf("arn:aws:kms:us-east-1:111111111111:key/KMS1"))
	require.Empty(t, accountOf("alias/x"))
}

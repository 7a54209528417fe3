package node

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/config"
)

func TestVaultTrustsItsCA(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"data": {"ciphertext": "sealed"}}`)
	}))
	defer server.Close()
	token, ca := filepath.Join(t.TempDir(), "token"), filepath.Join(t.TempDir(), "ca.crt")
	require.NoError(t, os.WriteFile(token, []byte("token"), 0o600))
	require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	encrypt := func(ca string) error {
		v, err := Vault(&config.Config{VaultAddress: server.URL, VaultMount: "transit", VaultTokenFile: token, VaultCA: ca})
		if err != nil {
			return err
		}
		defer v.Client.CloseIdleConnections()
		_, err = v.Encrypt(t.Context(), "key", nil)
		return err
	}
	require.NoError(t, encrypt(ca))
	require.ErrorAs(t, encrypt(""), new(x509.UnknownAuthorityError))
	require.ErrorAs(t, encrypt(token), new(SettingError))
}

package command

import (
	"context"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

// When root-user is set, the server ignores the credentials.json that its first start created, but
// the CLI still finds that file. The hint must explain this.
func TestHintForStaleStoredCredentials(t *testing.T) {
	require.Contains(t, hint(&client.Error{Status: 403, Code: "InvalidAccessKeyId"}), "credentials.json in the data directory is ignored")
}

func TestExitCodeOfAMissingNode(t *testing.T) {
	for _, message := range []string{`no volume is on a node "n9", and none has that number`, "there is no volume 77"} {
		require.Equal(t, ExitNotFound, exitCode(&client.Error{Status: 400, Message: message}))
	}
}

// An import without --from and an export without --to are usage errors.
func TestImportAndExportRequireOtherStore(t *testing.T) {
	for _, command := range []string{"import", "export"} {
		require.Equal(t, ExitUsage, Main([]string{command}), command)
	}
}

// When the server uses TLS, the hint must name the client's mistake: an http:// endpoint, an
// untrusted CA, or a host name that is not in the certificate.
func TestHintsForTLSErrors(t *testing.T) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	ca := filepath.Join(t.TempDir(), "ca.crt")
	require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600))
	for _, x := range []struct{ endpoint, ca, want string }{
		{strings.Replace(s.URL, "https:", "http:", 1), "", "https://HOST:PORT"},
		{s.URL, "", "--ca-cert FILE"},
		{strings.Replace(s.URL, "127.0.0.1", "localhost", 1), ca, "host name from the certificate"},
	} {
		c, err := client.New(client.Config{Endpoint: x.endpoint, CACert: x.ca})
		require.NoError(t, err)
		_, err = ops.Call(context.Background(), c, ops.Status, &ops.None{}, nil)
		require.Contains(t, hint(err), x.want, "%v", err)
	}
}

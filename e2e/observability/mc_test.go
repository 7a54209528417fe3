//go:build e2e && long

package observability

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

func TestMinIOClient(t *testing.T) {
	program := testenv.Need(t, "mc")
	n := harness.Start(t, harness.Options{})
	client, bucket := n.AWS(), n.Bucket(t)
	mc := func(k keys, args ...string) *follower {
		host := strings.Replace(n.S3, "://", "://"+k.access+":"+k.secret+"@", 1)
		return start(t, program, map[string]string{"MC_HOST_store": host}, append([]string{"--config-dir", t.TempDir(), "--no-color", "admin"}, args...)...)
	}
	short, verbose, failures := mc(root, "trace", "store"), mc(root, "trace", "-v", "store"), mc(root, "trace", "--errors", "--json", "store")
	// Repeat the requests until they show up, because mc does not report when it has connected.
	harness.Eventually(t, waitTimeout, "traces", func() error {
		require.NoError(t, harness.PutKey(t.Context(), client, bucket, "a b", []byte("body-text")))
		getStatus(t, n.S3+"/"+bucket+"/forbidden")
		for _, f := range []*follower{short, verbose, failures} {
			if !strings.Contains(f.out.String(), "/forbidden") || f != failures && !strings.Contains(f.out.String(), "PutObject") {
				return fmt.Errorf("%s%s", f.out.String(), f.err.String())
			}
		}
		return nil
	})
	require.Regexp(t, `\[200 OK\] s3.PutObject local/`+bucket+`/a%20b 127.0.0.1`, short.out.String())
	require.NotContains(t, verbose.out.String(), "Authorization")
	require.NotContains(t, verbose.out.String(), "body-text")
	require.NotContains(t, failures.out.String(), "PutObject")

	logs := mc(root, "logs", "store")
	logs.await(&logs.out, "INFO  ready")

	// Because mc discards the body of an error response, read the reasons for the refusals from the
	// server's own trace.
	refusals := root.follow(t, n, "trace", "--operation", "MinIOAdmin:trace", "--errors")
	denied := mc(addUser(t, n, "ann", `{"Effect":"Allow","Action":"s3:*","Resource":"*"}`), "trace", "store")
	require.NotZero(t, denied.wait())
	refusals.await(&refusals.out, "no policy allows admin:ServerTrace")
	require.NotContains(t, refusals.out.String(), "out 0 B")
	internal := mc(root, "trace", "--call", "storage", "store")
	require.NotZero(t, internal.wait())
	refusals.await(&refusals.out, "NotImplemented")
	require.NoError(t, n.Stop())
}

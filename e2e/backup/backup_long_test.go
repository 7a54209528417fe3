//go:build e2e && long

package backup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Servers and load balancers close connections at any time, for example when they restart.
func TestBackupRetriesRequestsWhoseConnectionCloses(t *testing.T) {
	t.Parallel()
	for name, afterForwarding := range map[string]bool{"request lost": false, "response lost": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := startServer(t)
			r, p := onServer(t, server, true), startProxy(t, server)
			r.url = strings.Replace(r.url, server.S3, p.url, 1)
			p.hangUp.Store(&hangUp{afterForwarding: afterForwarding})
			n := r.newStore("--backup.lock=1h", "--backup.keep=last=1")
			for _, bucket := range []string{"first", "second"} {
				putMany(t, n, bucket, 2, 100_000)
				backUp(t, n)
			}
			r.offline(0, "repo", "verify", "--deep")
			restored := r.serve(r.restore())
			for _, bucket := range []string{"first", "second"} {
				require.Equal(t, objectsIn(t, n, bucket), objectsIn(t, restored, bucket))
			}
		})
	}
}

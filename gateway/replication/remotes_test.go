package replication_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/certs"
	"minikv/internal/ops"
)

// Nodes of older releases read the stored certificate too, and accept no byte order mark.
func TestCAIsStoredAsPlainPEM(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		ca, err := certs.NewCA("", time.Now(), 0)
		require.NoError(t, err)
		plain := string(ca.Pair().Cert)
		requirePlain := func(_ *ops.Remote, err error) {
			require.NoError(t, err)
			stored, err := a.Remotes(t.Context(), &ops.ReplicationScope{Bucket: bucket})
			require.NoError(t, err)
			require.Equal(t, plain, stored.Remotes[0].CACert)
		}
		enableVersioning(a, b)
		q := b.asRemote()
		q.CACert = "\ufeff" + plain
		requirePlain(a.AddRemote(t.Context(), q))
		change := &ops.RemoteSetRequest{CACert: &q.CACert}
		change.Bucket, change.Remote = bucket, q.Name
		requirePlain(a.SetRemote(t.Context(), change))
	})
}

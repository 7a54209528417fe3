//go:build e2e

package faults

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/history/leases"
)

// startLeases lets three clients compete for a lock until ctx is done. The returned function waits
// for them, and checks their history.
func startLeases(ctx context.Context, t *testing.T, seed uint64, nodes []*harness.Node, trustClocks bool) (check func()) {
	w := leases.Workload{
		Seed: seed, Bucket: restBucket, Prefix: fmt.Sprintf("leases/%x/", seed), Pause: 40 * time.Millisecond, Timeout: clusterTimeout,
		AccessKey: harness.RootUser, SecretKey: harness.RootPassword,
	}
	var gateways []leases.Gateway
	for i := range 3 {
		n := nodes[i%len(nodes)]
		gateways = append(gateways, leases.Gateway{HTTP: n.HTTPClient(), URL: n.REST})
	}
	done := make(chan leases.History, 1)
	go func() { done <- w.Run(ctx, gateways) }()
	return func() {
		h := <-done
		require.NoError(t, h.Check(trustClocks), "seed %d", seed)
		t.Logf("seed %d: %d requests with leases, %d acknowledged writes", seed, len(h), h.Writes())
	}
}

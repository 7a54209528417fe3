//go:build e2e

package faults

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"minikv/e2e/harness"
	"minikv/e2e/internal/icebergtest"
	"minikv/internal/testutil/testenv"
)

var icebergKills = flag.Int("iceberg.kills", 2, "how many leaders are killed while writers commit to Iceberg tables")

// TestIcebergCommitsSurviveKilledLeaders has eight writers commit to the same ten tables through
// three nodes. No acknowledged commit may be lost (I1), none may be applied in part (I5), and none
// that got 409 may be applied (I37).
func TestIcebergCommitsSurviveKilledLeaders(t *testing.T) {
	t.Parallel()
	const writers, tables, commitsPerLeader = 8, 10, 10
	cluster := harness.StartCluster(t, 3, nil, "--iceberg")
	bucket := cluster.Nodes[0].Bucket(t)
	var clients []*icebergtest.Client
	for _, n := range cluster.Nodes {
		clients = append(clients, n.Iceberg(bucket))
	}
	ledger := icebergtest.NewLedger("sales", tables, t.Errorf)
	harness.Eventually(t, time.Minute, "the tables", func() error { return ledger.Create(t.Context(), clients[0]) })

	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	stop := func() { cancel(); writing.Wait() }
	defer stop()
	random := testenv.Rand(t)
	for w := range writers {
		writing.Go(func() {
			for ctx.Err() == nil {
				if ledger.Commit(ctx, clients[w%len(clients)]) != nil {
					harness.Pause(ctx, durationBelow(random, 200*time.Millisecond))
				}
			}
		})
	}
	for range *icebergKills {
		awaitCommits(t, ledger, commitsPerLeader)
		leader, _ := cluster.Roles()
		leader.Restart()
	}
	awaitCommits(t, ledger, commitsPerLeader)
	stop()

	for _, c := range clients {
		harness.Eventually(t, time.Minute, "the audit", func() error { return ledger.Audit(t.Context(), c) })
	}
	for _, outcome := range []icebergtest.Outcome{icebergtest.Acknowledged, icebergtest.Conflict, icebergtest.Unknown} {
		all, applied := ledger.Count(outcome)
		t.Logf("%d commits were %s, and %d of them applied", all, outcome, len(applied))
	}
}

func awaitCommits(t *testing.T, ledger *icebergtest.Ledger, more int) {
	before, _ := ledger.Count(icebergtest.Acknowledged)
	harness.Eventually(t, 2*time.Minute, "commits", func() error {
		if n, _ := ledger.Count(icebergtest.Acknowledged); n < before+more {
			return fmt.Errorf("%d of %d were acknowledged", n-before, more)
		}
		return nil
	})
}

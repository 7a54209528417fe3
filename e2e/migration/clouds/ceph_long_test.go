//go:build e2e && long

package clouds

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"minikv/e2e/harness"
	"minikv/e2e/internal/s3server"
)

func TestFiveFeaturesWithCeph(t *testing.T) {
	ceph := s3server.Ceph(t)
	p := provider{
		url: ceph.S3, direct: ceph.Node, versions: true, locks: true, singleWriter: true, hidesParts: true,
		losses: "storage-class", lacks: []string{"is checked with HEAD first", "refuses the storage class STANDARD_IA"},
	}
	p.test(t)

	// Ceph does not encode the marker of a listing of versions, whose pages have 1,000 entries.
	t.Run("more than a page of versions", func(t *testing.T) {
		const count = 1200
		bucket, client := create(t, ceph.Node, "lake", true), ceph.AWS()
		var writers errgroup.Group
		writers.SetLimit(8)
		for i := range count {
			key := fmt.Sprintf("events/hour=2026-03-01 10%%3A00/part-%04d", i)
			writers.Go(func() error { return harness.PutKey(t.Context(), client, bucket, key, []byte(key)) })
		}
		require.NoError(t, writers.Wait())
		s := startStore(t)
		s.run(0, "import", "--from", ceph.S3, "--bucket", bucket, "--versions")
		require.Len(t, harness.ListKeys(t, s.AWS(), bucket), count)
	})
}

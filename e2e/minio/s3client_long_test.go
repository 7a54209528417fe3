//go:build e2e && long

package minio

import (
	"testing"
)

//ci:part servers
func TestS3ClientWithOtherServers(t *testing.T) {
	for name, start := range map[string]func(*testing.T) product{
		"MinIO": func(t *testing.T) product { return fullProduct(minioServer(t).S3) }, "SeaweedFS": seaweedFS, "Garage": garage,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := start(t)
			testS3Client(t, p)
			t.Run("replication", func(t *testing.T) { testReplicationTo(t, p) })
		})
	}
}

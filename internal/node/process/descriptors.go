package process

import (
	"os"
	"strings"

	"go.uber.org/zap"

	"minikv/internal/memlimit"
)

// metadataFiles is the number of files that the metadata database may have open at the same time.
const metadataFiles = 1000

// WarnDescriptors logs a warning if the open file limit is too low for the volume in the given
// directory, whose segment files all stay open. A store with more segments than the limit allows
// cannot start.
func WarnDescriptors(volume string, limit uint64, log *zap.Logger) {
	entries, err := os.ReadDir(volume)
	if err != nil {
		return // a new volume has no directory yet
	}
	segments := 0
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".seg") {
			segments++
		}
	}
	s3, rest := ConnectionShares(limit)
	if need := uint64(segments + metadataFiles + s3 + rest); need > limit {
		log.Warn("the open file limit is low for this volume: raise it (ulimit -n, LimitNOFILE), or the store will fail to start as it grows",
			zap.Uint64("limit", limit), zap.Uint64("needed", need), zap.Int("segments", segments))
	}
}

// connectionsMax caps the S3 connections however high the open file limit is, to bound the memory
// that idle connections use.
const connectionsMax = 16 << 10

// connectionShare is the part of the memory limit, in bytes, that allows one S3 connection. One
// whose request waits takes about 40 KiB, so all ports together stay below a third of the limit.
const connectionShare = 192 << 10

// SpareConnections is the number of connections that the REST port accepts beyond its limit. They
// serve only health checks and metrics.
const SpareConnections = 16

// ConnectionShares returns the connection limits of the ports for a given open file limit: half of
// it for S3, and an eighth for REST. The remainder is reserved for the store, whose writes fail if
// it cannot open a file. Without the limits, clients could cheaply use up all descriptors. A low
// memory limit reduces both in the same proportion.
func ConnectionShares(descriptors uint64) (s3, rest int) {
	n := int(min(descriptors, 2*uint64(memlimit.Cap(connectionsMax, connectionShare))))
	return max(n/2, 1), max(n/8, 1)
}

package process

import (
	"os"
	"strings"

	"go.uber.org/zap"
)

// metadataFiles is how many files the metadata store may have open at once.
const metadataFiles = 1000

// WarnDescriptors tells when a volume comes near the limit of open files: each of its segments
// stays open. Beyond it the store cannot start.
func WarnDescriptors(volume string, limit uint64, log *zap.Logger) {
	entries, err := os.ReadDir(volume)
	if err != nil {
		return // a new one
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

// connectionsMax bounds what waiting connections may hold in memory, whatever the
// limit of descriptors.
const connectionsMax = 16 << 10

// SpareConnections are beyond the share of the REST port, for health and metrics only.
const SpareConnections = 16

// ConnectionShares are how many connections each port may have, of a number of descriptors: half
// for S3, an eighth for REST. The rest is the store's, which fails writes when it cannot open a
// file; connections cost nothing to those who open them.
func ConnectionShares(descriptors uint64) (s3, rest int) {
	n := int(min(descriptors, 2*connectionsMax))
	return max(n/2, 1), max(n/8, 1)
}

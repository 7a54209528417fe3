package process

import (
	"math"
	"os"
	"runtime/debug"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"minikv/internal/memlimit"
)

// LimitMemory sets the runtime's soft memory limit to bytes or, if bytes is 0, to 90 % of the
// cgroup's limit. It does nothing if GOMEMLIMIT is set, which the runtime has already applied.
func LimitMemory(bytes int64, log *zap.Logger) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if bytes == 0 {
		limit, ok := cgroupLimit(ownCgroups, cgroupRoot)
		if !ok {
			return
		}
		bytes = limit / 10 * 9
	}
	if debug.SetMemoryLimit(bytes) != bytes {
		log.Info("memory limit", zap.Int64("bytes", bytes))
	}
}

// LogMemory logs the memory limit. It warns if that is too low for a busy node with the given
// number of disks, because some buffers cannot be smaller than a blob or than the memory of Argon2.
func LogMemory(disks int, clustered bool, log *zap.Logger) {
	limit := memlimit.Bytes()
	if limit == memlimit.None {
		return
	}
	log.Info("memory limit", zap.Int64("bytes", limit))
	need := int64(128+24*(disks-1)) << 20
	if clustered {
		need += 128 << 20
	}
	if limit < need/10*9 {
		log.Warn("the memory limit is low for this node, which may exceed it under load: raise the container's limit or memory.limit",
			zap.Int64("limit", limit), zap.Int64("needed", need))
	}
}

// cgroupLimit returns the lowest memory limit of the process's cgroups and their ancestors. Above
// memory.high, the kernel throttles the process.
func cgroupLimit(self, root string) (bytes int64, ok bool) {
	for _, file := range cgroupFiles(self, root, "memory", "memory.limit_in_bytes", "memory.max", "memory.high") {
		if n, found := readLimit(file); found && (!ok || n < bytes) {
			bytes, ok = n, true
		}
	}
	return bytes, ok
}

// unlimited is the threshold from which a value means "no limit". For that, cgroup v1 reports the
// largest int64 that is a multiple of the page size.
const unlimited = math.MaxInt64 &^ (1<<20 - 1)

func readLimit(name string) (int64, bool) {
	b, err := os.ReadFile(name)
	if err != nil {
		return 0, false
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64) // "max", which means no limit, fails to parse
	return n, err == nil && n > 0 && n < unlimited
}

// Caches are the sizes of a coordinator's caches, in bytes. Zero means the default.
type Caches struct {
	MemTable int64 // each of the metadata's three memtables
	Blocks   int64 // the block cache of the metadata
	Log      int64 // the cache of the newest entries of the Raft log
}

// CachesForLimit returns the cache sizes for the memory limit that LimitMemory has set.
func CachesForLimit() Caches { return cachesFor(memlimit.Bytes(), memlimit.Available()) }

// cachesFor returns the cache sizes for a memory limit. The first 64 MiB are left to requests and
// the volumes. The caches get about a quarter of the rest, until they reach their default sizes.
// The block cache also gets an eighth of any memory above 1 GiB or, without a limit, a 64th of the
// machine's memory up to 1 GiB. It fills only as rows are read.
func cachesFor(limit, machine int64) Caches {
	const mib = 1 << 20
	if limit == memlimit.None {
		return Caches{Blocks: 64*mib + min(machine/64, 1024*mib)}
	}
	part := max(limit-64*mib, 64*mib) / 16
	return Caches{MemTable: min(part, 24*mib), Blocks: min(max(part, limit/16), 64*mib) + max(0, limit-1024*mib)/8, Log: min(part/4, 8*mib)}
}

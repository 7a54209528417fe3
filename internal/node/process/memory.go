package process

import (
	"math"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap"
)

// LimitMemory sets the runtime's soft limit: GOMEMLIMIT, which the runtime has read by itself, else
// the setting, else 90 % of the cgroup's limit.
func LimitMemory(bytes int64, log *zap.Logger) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if bytes == 0 {
		limit, ok := cgroupLimit("/proc/self/cgroup", "/sys/fs/cgroup")
		if !ok {
			return
		}
		bytes = limit / 10 * 9
	}
	debug.SetMemoryLimit(bytes)
	log.Info("memory limit", zap.Int64("bytes", bytes))
}

// cgroupLimit is the lowest limit of memory of the process's cgroups and those above them, of
// version 2 and 1. In a container the paths are often the host's; what is mounted is the
// container's own group, which is the last to be looked at.
func cgroupLimit(self, root string) (bytes int64, ok bool) {
	b, err := os.ReadFile(self)
	if err != nil {
		return 0, false
	}
	for line := range strings.Lines(string(b)) { // hierarchy:controllers:path; see cgroups(7)
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, found := strings.Cut(line, ":")
		mount, file := root, "memory.max"
		switch {
		case !found:
			continue
		case slices.Contains(strings.Split(controllers, ","), "memory"):
			mount, file = path.Join(root, controllers), "memory.limit_in_bytes"
		case controllers != "":
			continue
		}
		for dir := path.Clean("/" + group); ; dir = path.Dir(dir) {
			if n, found := readLimit(path.Join(mount, dir, file)); found && (!ok || n < bytes) {
				bytes, ok = n, true
			}
			if dir == "/" {
				break
			}
		}
	}
	return bytes, ok
}

// unlimited is at most what version 1 says without a limit: the largest number of whole pages.
const unlimited = math.MaxInt64 &^ (1<<20 - 1)

func readLimit(name string) (int64, bool) {
	b, err := os.ReadFile(name)
	if err != nil {
		return 0, false
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64) // "max" is no number
	return n, err == nil && n > 0 && n < unlimited
}

// Caches are the sizes of a coordinator's caches, in bytes. Zero means the default.
type Caches struct {
	MemTable int64 // one of the three memtables of the metadata
	Blocks   int64 // the block cache of the metadata
	Log      int64 // the newest entries of the Raft log
}

// CachesForLimit sizes the caches by the limit that LimitMemory has set.
func CachesForLimit() Caches { return cachesFor(debug.SetMemoryLimit(-1)) }

// cachesFor gives the caches about a quarter of a limit of up to 1 GiB, where they reach their
// defaults. The rest is for requests, the volume's index, and garbage. Of a higher limit, the block
// cache gets an eighth of the excess.
func cachesFor(limit int64) Caches {
	const full, least = 1 << 30, 64 << 20
	if limit == math.MaxInt64 {
		return Caches{}
	}
	part := min(max(limit, least), full)
	return Caches{MemTable: part / 16, Blocks: part/16 + max(0, limit-full)/8, Log: part / 32}
}

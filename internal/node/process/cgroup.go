package process

import (
	"context"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"minikv/internal/throttle"
)

const (
	ownCgroups = "/proc/self/cgroup"
	cgroupRoot = "/sys/fs/cgroup"
)

// cgroupFiles returns the paths at which the process's cgroups and their ancestors may have a
// controller's file for cgroup v1, or its files for v2. In a container, the listed paths are often
// those of the host, while the container's own cgroup is mounted at the root. The walk up the path
// ends there, and so still finds its files.
func cgroupFiles(self, root, controller, v1 string, v2 ...string) (paths []string) {
	b, err := os.ReadFile(self)
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(b)) { // hierarchy:controllers:path; see cgroups(7)
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, found := strings.Cut(line, ":")
		mount, files := root, v2
		switch {
		case !found:
			continue
		case slices.Contains(strings.Split(controllers, ","), controller):
			mount, files = path.Join(root, controllers), []string{v1}
		case controllers != "":
			continue
		}
		for dir := path.Clean("/" + group); ; dir = path.Dir(dir) {
			for _, file := range files {
				paths = append(paths, path.Join(mount, dir, file))
			}
			if dir == "/" {
				break
			}
		}
	}
	return paths
}

// cpuQuotas returns a text that changes when a CPU limit of the process does.
func cpuQuotas(self, root string) (all string) {
	for _, file := range cgroupFiles(self, root, "cpu", "cpu.cfs_quota_us", "cpu.max") {
		text, _ := os.ReadFile(file) // most of the files do not exist
		all += string(text)
	}
	return all
}

const resizeCheckInterval = 15 * time.Second

// FollowResizes repeats LimitMemory and SpareProcessor when the container's limits change, until
// ctx ends. Caches keep the sizes that they got at the start.
func FollowResizes(ctx context.Context, memoryLimit int64, log *zap.Logger) {
	for quotas := cpuQuotas(ownCgroups, cgroupRoot); throttle.Sleep(ctx, resizeCheckInterval) == nil; {
		LimitMemory(memoryLimit, log)
		if now := cpuQuotas(ownCgroups, cgroupRoot); now != quotas {
			quotas = now
			recountProcessors()
		}
	}
}

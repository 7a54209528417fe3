package minio

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"minikv/internal/config"
	"minikv/internal/node/datadir"
	"minikv/internal/node/disks"
	"minikv/internal/vfs"
)

const parityVariable = "MINIO_STORAGE_CLASS_STANDARD"

// useAllDisks reports whether to use all the given data directories, and not only the first.
// Directories on the same file system are all used only if they already are the disks of a store,
// or if disks.shared allows it. If they share a file system only because a disk is not mounted, it
// returns true, so that the server sees them all and refuses to start.
func (p *plan) useAllDisks(paths []string) bool {
	if !isStore(paths[0]) && anyUnmounted(paths) {
		return true
	}
	isStoreDisk := func(path string) bool { return datadir.OneOfSeveral(vfs.OS(), path) }
	return p.sharesDisks() || !sameDisk(paths) || slices.ContainsFunc(paths, isStoreDisk)
}

func (p *plan) sharesDisks() bool {
	return p.vars.On("MINIKV_DISKS_SHARED") || strings.EqualFold(p.file["MINIKV_DISKS_SHARED"], "true")
}

// anyUnmounted reports whether one of the paths belongs on a disk that /etc/fstab lists and that is
// not mounted.
func anyUnmounted(paths []string) bool {
	mounts := disks.ReadMounts()
	return slices.ContainsFunc(paths, func(path string) bool { return mounts.Unmounted(absolute(path)) != "" })
}

func absolute(path string) string {
	abs, _ := filepath.Abs(path) // After an error, "" counts as on the root file system.
	return abs
}

// claimDisks creates directories such as /mnt/disk1/minio before the first start, provided that
// each is on its own file system.
func (p *plan) claimDisks() error {
	create := !anyUnmounted(p.disks)
	for i, path := range p.disks {
		create = create && !isStore(path) && exists(filepath.Dir(path)) &&
			!slices.ContainsFunc(p.disks[:i], func(other string) bool { return sameDisk([]string{other, path}) })
	}
	for _, path := range p.disks {
		if create {
			if err := os.MkdirAll(path, 0o700); err != nil {
				return err
			}
		}
	}
	return nil
}

// translateParity converts MinIO's parity setting EC:m to the erasure code of a new store. Like the
// code that minikv itself suggests, it leaves one disk spare if there are enough, and has at most 6
// data pieces.
func (p *plan) translateParity() error {
	value := p.vars[parityVariable]
	if p.takeover != nil {
		value = p.takeover.parityFor(len(p.disks), value)
	}
	if value == "" {
		return nil
	}
	digits, ok := strings.CutPrefix(value, "EC:")
	m, err := strconv.Atoi(digits)
	n := len(p.disks)
	k := max(2, m, min(n-m-1, 6))
	switch code := fmt.Sprintf("%d+%d", k, m); {
	case n < 2:
		p.note("%s has no effect with one disk", parityVariable)
	case !ok || err != nil || m < 0 || m > n/2:
		return usagef("%s: %q is not allowed; allowed with %d disks: EC:0 to EC:%d", parityVariable, value, n, n/2)
	case m > 4:
		p.note("%s: minikv has at most 4 parity pieces, so a new store gets EC:4", parityVariable)
		p.setDefault("MINIKV_CODE", fmt.Sprintf("%d+4", max(4, min(n-5, 6))))
	case m == 0 || k+m > n:
		p.note("%s: minikv has no such erasure code for %d disks, so a new store keeps replicas", parityVariable, n)
		p.setDefault("MINIKV_CODE", config.CodeOff)
	default:
		p.setDefault("MINIKV_CODE", code)
	}
	return nil
}

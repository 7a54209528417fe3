package minio

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"minikv/internal/node/disks"
)

// resolveDataDirs interprets the drives of "minio server". It returns the first data directory,
// and sets p.disks if several are used.
func (p *plan) resolveDataDirs(drives []string) (string, error) {
	paths, err := localPaths(drives, p.settings["MINIKV_S3"])
	if err != nil {
		return "", err
	}
	stores, err := p.planTakeover(paths)
	if err != nil {
		return "", err
	}
	if stores != nil {
		// The store is not on the first drive if that was missing at the first start.
		first := max(slices.IndexFunc(stores, isStore), 0)
		paths = slices.Concat(stores[first:], stores[:first])
	}
	if len(paths) == 1 {
		return paths[0], nil
	}
	if p.useAllDisks(paths) {
		p.disks = paths
	} else {
		p.note("only %s is used: these %d directories are on the same disk. If they should be separate disks, stop the server and mount them", paths[0], len(paths))
	}
	return paths[0], nil
}

// sameDisk reports whether all paths are on the same file system. For a path that does not exist,
// it checks the nearest existing parent.
func sameDisk(paths []string) bool {
	var first uint64
	mounts := disks.ReadMounts()
	for i, path := range paths {
		for !exists(path) && filepath.Dir(path) != path {
			path = filepath.Dir(path)
		}
		st, err := os.Stat(path)
		if err != nil {
			return false
		}
		sys, ok := st.Sys().(*syscall.Stat_t)
		if !ok {
			return false
		}
		dev := uint64(sys.Dev) //nolint:unconvert // the type of Dev depends on the system
		if i == 0 {
			first = dev
		} else if dev != first && !mounts.SameDevice(absolute(paths[0]), absolute(path)) {
			return false
		}
	}
	return true
}

package vfs

import (
	"syscall"

	"minikv/internal/errs"
)

// walkEntriesMax ends a walk that has strayed into the files of another program.
const walkEntriesMax = 1 << 20

// WalkAllocated calls visit with the disk space of each file and directory below dir. Like du, it
// visits a file with several names once. It enters a directory only if visit returns true, and
// skips what is removed meanwhile.
func WalkAllocated(fs FS, dir string, visit func(path string, bytes int64) (enter bool)) error {
	seen := map[any]bool{}
	entries := 0
	for pending := []string{dir}; len(pending) > 0; pending = pending[1:] {
		names, err := fs.List(pending[0])
		if err != nil && !IsNotExist(err) {
			return err
		}
		if entries += len(names); entries > walkEntriesMax {
			return errs.E("vfs.WalkAllocated", errs.LimitExceeded, "%s has more than %d files", dir, walkEntriesMax)
		}
		for _, name := range names {
			path := fs.PathJoin(pending[0], name)
			info, err := fs.Stat(path)
			if IsNotExist(err) {
				continue
			}
			if err != nil {
				return err
			}
			id := identity(path, info)
			if seen[id] {
				continue
			}
			seen[id] = true
			if visit(path, Allocated(info)) && info.IsDir() {
				pending = append(pending, path)
			}
		}
	}
	return nil
}

// identity returns a value that is equal for all names of a file.
func identity(path string, info FileInfo) any {
	if m, ok := info.(memInfo); ok {
		return m.node
	}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return [2]uint64{uint64(st.Dev), st.Ino}
	}
	return path
}

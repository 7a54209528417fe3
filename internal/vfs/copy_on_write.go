package vfs

// copyOnWriter is an FS that may write changed blocks to new places.
type copyOnWriter interface{ CopiesOnWrite(dir string) bool }

// CopiesOnWrite reports whether overwriting a file in dir is known to need free space, as on btrfs
// and ZFS. Preallocation does not secure the space of later writes there.
func CopiesOnWrite(fs FS, dir string) bool {
	for ; fs != nil; fs = fs.Unwrap() {
		if c, ok := fs.(copyOnWriter); ok {
			return c.CopiesOnWrite(dir)
		}
	}
	return false
}

// CopiesOnWrite reports whether there is a snapshot.
func (m *Mem) CopiesOnWrite(string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.snapshotted > 0
}

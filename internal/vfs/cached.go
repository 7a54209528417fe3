package vfs

// cachedReader is a File that can read from the page cache alone.
type cachedReader interface {
	ReadCached(p []byte, off int64) int
}

// ReadCached reads as much of p at off as it can without waiting for the disk, and returns the
// number of bytes. It returns 0 on any error, and if the system does not support such reads.
func ReadCached(f File, p []byte, off int64) int {
	if c, ok := f.(cachedReader); ok && len(p) > 0 {
		return c.ReadCached(p, off)
	}
	return 0
}

// DropCache asks the system to evict the file's clean pages, so that the next read goes to the
// disk. It does nothing if the system does not support that.
func DropCache(f File) {
	if c, ok := f.(interface{ DropCache() }); ok {
		c.DropCache()
	}
}

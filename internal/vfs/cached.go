package vfs

// cachedReader is a File that can read from the page cache alone.
type cachedReader interface {
	ReadCached(p []byte, off int64) int
}

// ReadCached reads as much of p at off as it can without waiting for the disk, and returns how many
// bytes that were. It returns 0 where the system cannot tell, and on any error.
func ReadCached(f File, p []byte, off int64) int {
	if c, ok := f.(cachedReader); ok && len(p) > 0 {
		return c.ReadCached(p, off)
	}
	return 0
}

// DropCache asks the system to forget the file's clean pages, so that the next read goes to the
// disk. It does nothing where the system cannot.
func DropCache(f File) {
	if c, ok := f.(interface{ DropCache() }); ok {
		c.DropCache()
	}
}

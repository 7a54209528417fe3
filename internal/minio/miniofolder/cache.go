package miniofolder

import (
	"slices"
	"sync"
	"time"
)

const (
	// cachedEntriesMin is the size below which a directory is simply read again.
	cachedEntriesMin = 256
	// The cache holds cachedEntriesMax entries, which take about 4 MiB, plus twice the entries of its
	// largest directory. Thus two listings can page through directories of any size.
	cachedEntriesMax = 16 << 10
	// cachedDirectoriesMax keeps the linear search short.
	cachedDirectoriesMax = 64
)

// directoryCache keeps large directories, so that each page of a listing does not read and sort
// them again.
type directoryCache struct {
	mu   sync.Mutex
	dirs []cachedDirectory // the least recently used comes first
}

type cachedDirectory struct {
	*directory
	modified time.Time
}

// directory returns all entries of a directory.
func (d *Deployment) directory(n node) (*directory, error) {
	modified, _ := d.modified(n.path)
	dir := d.cache.get(n, modified)
	if dir == nil {
		var err error
		if dir, err = d.scan(n, everyEntry); err != nil {
			return nil, err
		}
	}
	if len(dir.entries) >= cachedEntriesMin {
		d.cache.put(cachedDirectory{dir, modified})
	}
	return dir, nil
}

// get never returns the result of a read that failed on a drive, because its kinds differ.
func (c *directoryCache) get(n node, modified time.Time) *directory {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, dir := range c.dirs {
		if dir.path == n.path && dir.modified.Equal(modified) && slices.Equal(dir.kinds, n.kinds) {
			return dir.directory
		}
	}
	return nil
}

func (c *directoryCache) put(dir cachedDirectory) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dirs = append(slices.DeleteFunc(c.dirs, func(old cachedDirectory) bool { return old.path == dir.path }), dir)
	for c.overfull() {
		c.dirs = slices.Delete(c.dirs, 0, 1)
	}
}

func (c *directoryCache) overfull() bool {
	total, largest := 0, 0
	for _, dir := range c.dirs {
		total, largest = total+len(dir.entries), max(largest, len(dir.entries))
	}
	return len(c.dirs) > cachedDirectoriesMax || total > cachedEntriesMax+2*largest
}

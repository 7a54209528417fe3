package foldertest

import (
	"io/fs"
	"sync"
	"syscall"
	"testing/fstest"
)

// WritableDrive lets a move change a drive in memory while others read it. It implements
// miniofolder.WritableFS.
type WritableDrive struct {
	mu    sync.Mutex
	Files fstest.MapFS
}

// Open implements fs.FS.
func (d *WritableDrive) Open(name string) (fs.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.Files.Open(name)
}

// ReadLink implements fs.ReadLinkFS.
func (d *WritableDrive) ReadLink(name string) (string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.Files.ReadLink(name)
}

// Lstat implements fs.ReadLinkFS.
func (d *WritableDrive) Lstat(name string) (fs.FileInfo, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.Files.Lstat(name)
}

// Remove removes a file or an empty directory.
func (d *WritableDrive) Remove(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if entries, err := d.Files.ReadDir(name); err == nil && len(entries) > 0 {
		return syscall.ENOTEMPTY
	}
	delete(d.Files, name)
	return nil
}

// MkdirAll creates a directory.
func (d *WritableDrive) MkdirAll(name string, _ fs.FileMode) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.Files[name] = directory(Epoch)
	return nil
}

// Replace writes a file.
func (d *WritableDrive) Replace(name string, data []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.Files[name] = file(data, Epoch)
	return nil
}

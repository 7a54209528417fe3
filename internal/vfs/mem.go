package vfs

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Mem is an in-memory file system that tracks which data is synced, so that it can simulate
// crashes. It stores data in copy-on-write blocks of 4 KiB, so a clone costs one pointer per block.
// Use NewMem to create one. It is safe for concurrent use.
type Mem struct {
	syncTime atomic.Int64 // a time.Duration

	mu     sync.RWMutex // guards the fields below and all nodes
	root   *memNode
	locked map[string]bool
	memSpace
}

var _ interface {
	FS
	Opener
} = (*Mem)(nil)

// NewMem returns an empty file system of unlimited size.
func NewMem() *Mem {
	return &Mem{root: newDirNode(), locked: map[string]bool{}}
}

// SetSyncTime sets how long each later sync of a segment of the Raft log or of a volume takes.
// Those are the syncs that requests wait for. Others take no time, because they may hold a
// sync.Mutex, and simulated time stands still while a goroutine waits for one. Syncs do not delay
// each other, and a crash before the end of one loses its data. Clones inherit the time.
func (m *Mem) SetSyncTime(d time.Duration) { m.syncTime.Store(int64(d)) }

// walk returns the parent directory of name and the last element of name, which is "" for the root.
// The caller must hold m.mu.
func (m *Mem) walk(op, name string) (dir *memNode, base string, err error) {
	dir = m.root
	parts := strings.FieldsFunc(name, func(r rune) bool { return r == '/' })
	for i, p := range parts {
		if p == "." {
			continue
		}
		if i == len(parts)-1 {
			return dir, p, nil
		}
		next := dir.children[p]
		if next == nil {
			return nil, "", &os.PathError{Op: op, Path: name, Err: syscall.ENOENT}
		}
		if !next.isDir {
			return nil, "", &os.PathError{Op: op, Path: name, Err: syscall.ENOTDIR}
		}
		dir = next
	}
	return dir, "", nil
}

// lookup returns the node with the given path. The caller must hold m.mu.
func (m *Mem) lookup(op, name string) (*memNode, error) {
	dir, base, err := m.walk(op, name)
	if err != nil {
		return nil, err
	}
	if base == "" {
		return dir, nil
	}
	n := dir.children[base]
	if n == nil {
		return nil, &os.PathError{Op: op, Path: name, Err: syscall.ENOENT}
	}
	return n, nil
}

// OpenFile is like os.OpenFile. As on Linux, files that are opened with ODirect refuse unaligned
// reads and writes with EINVAL.
func (m *Mem) OpenFile(name string, flag int, perm os.FileMode) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, base, err := m.walk("open", name)
	if err != nil {
		return nil, err
	}
	writable := flag&(os.O_RDWR|os.O_WRONLY) != 0
	if base == "" {
		if writable {
			return nil, &os.PathError{Op: "open", Path: name, Err: syscall.EISDIR}
		}
		return &memFile{fs: m, name: "/", n: dir}, nil
	}
	n := dir.children[base]
	switch {
	case n == nil && flag&os.O_CREATE == 0:
		return nil, &os.PathError{Op: "open", Path: name, Err: syscall.ENOENT}
	case n == nil:
		n = &memNode{mode: perm, modTime: time.Now()}
		dir.set(base, n)
	case flag&os.O_EXCL != 0 && flag&os.O_CREATE != 0:
		return nil, &os.PathError{Op: "open", Path: name, Err: syscall.EEXIST}
	case n.isDir && writable:
		return nil, &os.PathError{Op: "open", Path: name, Err: syscall.EISDIR}
	case flag&os.O_TRUNC != 0:
		m.releaseAll(n)
		n.truncate()
	}
	return &memFile{fs: m, name: base, n: n, write: writable, direct: flag&ODirect != 0 && ODirect != 0}, nil
}

// Create creates an empty file, and replaces any file with the same name.
func (m *Mem) Create(name string, _ Category) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, base, err := m.walk("create", name)
	if err != nil {
		return nil, err
	}
	old := dir.children[base]
	if base == "" || (old != nil && old.isDir) {
		return nil, &os.PathError{Op: "create", Path: name, Err: syscall.EISDIR}
	}
	n := &memNode{mode: 0o666, modTime: time.Now()}
	dir.set(base, n)
	m.unlinked(old)
	return &memFile{fs: m, name: base, n: n, write: true}, nil
}

// Open opens a file for reading.
func (m *Mem) Open(name string, opts ...openOption) (File, error) {
	return m.OpenFile(name, os.O_RDONLY, 0)
}

// OpenReadWrite opens a file for reading and writing, and creates it if necessary.
func (m *Mem) OpenReadWrite(name string, _ Category, opts ...openOption) (File, error) {
	return m.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o666)
}

// OpenDir opens a directory for syncing.
func (m *Mem) OpenDir(name string) (File, error) { return m.OpenFile(name, os.O_RDONLY, 0) }

// Link creates newname as a hard link to the file oldname.
func (m *Mem) Link(oldname, newname string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.lookup("link", oldname)
	if err != nil {
		return err
	}
	dir, base, err := m.walk("link", newname)
	if err != nil {
		return err
	}
	if base == "" || dir.children[base] != nil {
		return &os.LinkError{Op: "link", Old: oldname, New: newname, Err: syscall.EEXIST}
	}
	if n.isDir {
		return &os.LinkError{Op: "link", Old: oldname, New: newname, Err: syscall.EPERM}
	}
	n.links++
	dir.set(base, n)
	return nil
}

// Remove removes a file or an empty directory.
func (m *Mem) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, base, err := m.walk("remove", name)
	if err != nil {
		return err
	}
	n := dir.children[base]
	switch {
	case n == nil:
		return &os.PathError{Op: "remove", Path: name, Err: syscall.ENOENT}
	case len(n.children) > 0:
		return &os.PathError{Op: "remove", Path: name, Err: syscall.ENOTEMPTY}
	}
	dir.set(base, nil)
	m.unlinked(n)
	return nil
}

// RemoveAll removes name and everything that it contains.
func (m *Mem) RemoveAll(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, base, err := m.walk("removeall", name)
	if IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if n := dir.children[base]; n != nil {
		dir.set(base, nil)
		m.unlinked(n)
	}
	return nil
}

// unlinked records that n has lost a name, and frees its space if that was the last one. Open files
// remain readable.
func (m *Mem) unlinked(n *memNode) {
	if n == nil {
		return
	}
	for _, c := range n.children {
		m.unlinked(c)
	}
	if n.links--; n.links < 0 {
		m.releaseAll(n)
		n.freed = true
	}
}

// Rename renames a file or directory. As with os.Rename, only a file can be replaced, and only by a
// file.
func (m *Mem) Rename(oldname, newname string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	from, oldbase, err := m.walk("rename", oldname)
	if err != nil {
		return err
	}
	to, newbase, err := m.walk("rename", newname)
	if err != nil {
		return err
	}
	n := from.children[oldbase]
	if n == nil || newbase == "" {
		return &os.LinkError{Op: "rename", Old: oldname, New: newname, Err: syscall.ENOENT}
	}
	old := to.children[newbase]
	switch {
	case old == n:
		return nil
	case old != nil && old.isDir:
		return &os.LinkError{Op: "rename", Old: oldname, New: newname, Err: syscall.EEXIST}
	case old != nil && n.isDir:
		return &os.LinkError{Op: "rename", Old: oldname, New: newname, Err: syscall.ENOTDIR}
	}
	renameNode(from, oldbase, to, newbase, n)
	m.unlinked(old)
	return nil
}

// ReuseForWrite renames a file and opens it for writing without truncating it.
func (m *Mem) ReuseForWrite(oldname, newname string, c Category) (File, error) {
	if err := m.Rename(oldname, newname); err != nil {
		return nil, err
	}
	return m.OpenReadWrite(newname, c)
}

// MkdirAll creates a directory and any missing parents.
func (m *Mem) MkdirAll(name string, perm os.FileMode) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir := m.root
	for _, p := range strings.FieldsFunc(name, func(r rune) bool { return r == '/' }) {
		if p == "." {
			continue
		}
		next := dir.children[p]
		if next == nil {
			next = newDirNode()
			dir.set(p, next)
		}
		if !next.isDir {
			return &os.PathError{Op: "mkdir", Path: name, Err: syscall.ENOTDIR}
		}
		dir = next
	}
	return nil
}

// Lock locks name exclusively until the returned closer is closed.
func (m *Mem) Lock(name string) (io.Closer, error) {
	f, err := m.OpenReadWrite(name, CategoryUnspecified)
	if err != nil {
		return nil, err
	}
	f.Close()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.locked[name] {
		return nil, fmt.Errorf("%s is locked", name)
	}
	m.locked[name] = true
	return &memLock{m, name}, nil
}

type memLock struct {
	m    *Mem
	name string
}

func (l *memLock) Close() error {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	delete(l.m.locked, l.name)
	return nil
}

// List returns the names in a directory, in no particular order.
func (m *Mem) List(name string) ([]string, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n, err := m.lookup("open", name)
	if err != nil {
		return nil, err
	}
	if !n.isDir {
		return nil, &os.PathError{Op: "list", Path: name, Err: syscall.ENOTDIR}
	}
	names := make([]string, 0, len(n.children))
	for c := range n.children {
		names = append(names, c)
	}
	return names, nil
}

// Stat describes a file or directory.
func (m *Mem) Stat(name string) (FileInfo, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n, err := m.lookup("stat", name)
	if err != nil {
		return nil, err
	}
	return n.info(m.PathBase(name)), nil
}

// PathBase returns the last element of a slash-separated path.
func (m *Mem) PathBase(p string) string { return pathBase(p) }

// PathJoin joins elements with slashes.
func (m *Mem) PathJoin(elem ...string) string { return pathJoin(elem...) }

// PathDir returns all but the last element of a slash-separated path.
func (m *Mem) PathDir(p string) string { return pathDir(p) }

// Unwrap returns nil, because Mem wraps no other file system.
func (m *Mem) Unwrap() FS { return nil }

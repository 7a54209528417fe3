package vfs

import (
	"io"
	"os"
	"path"
	"syscall"
	"time"

	pvfs "github.com/cockroachdb/pebble/v2/vfs"
)

type openOption = pvfs.OpenOption

func pathBase(p string) string { return path.Base(p) }
func pathDir(p string) string  { return path.Dir(p) }

const memBlock = 4096

// memNode is a file or directory of a Mem. A block is immutable once it is shared with the synced
// state or with a clone. Only the blocks in owned may be modified in place.
type memNode struct {
	isDir   bool
	mode    os.FileMode
	modTime time.Time
	links   int  // number of names minus one; negative if the node has no name
	freed   bool // the node's space no longer counts in Mem.used

	blocks [][]byte // a nil block is a hole
	size   int64
	dirty  map[int]struct{} // blocks written since the last sync
	owned  map[int]struct{} // blocks that only this node refers to

	inSnapshot map[int]struct{} // allocated blocks that a snapshot also has

	// reserved is the end of the space that was preallocated in an unlimited file system, which
	// creates no blocks for it.
	reserved int64

	syncedBlocks [][]byte
	syncedSize   int64

	children       map[string]*memNode
	syncedChildren map[string]*memNode
	pending        []*dirOp // changes since the last sync of the directory, in order
}

// dirOp is an atomic change of one or two names in a directory. A rename within a directory thus
// survives a crash completely or not at all.
type dirOp struct {
	set map[string]*memNode // a nil node removes the name
}

func newDirNode() *memNode {
	return &memNode{
		isDir: true, mode: os.ModeDir | 0o755, modTime: time.Now(),
		children: map[string]*memNode{}, syncedChildren: map[string]*memNode{},
	}
}

func (d *memNode) set(name string, n *memNode) {
	d.apply(&dirOp{set: map[string]*memNode{name: n}})
}

func (d *memNode) apply(op *dirOp) {
	applyNames(d.children, op)
	d.pending = append(d.pending, op)
}

func applyNames(names map[string]*memNode, op *dirOp) {
	for name, n := range op.set {
		if n == nil {
			delete(names, name)
		} else {
			names[name] = n
		}
	}
}

func renameNode(from *memNode, oldbase string, to *memNode, newbase string, n *memNode) {
	if from == to {
		from.apply(&dirOp{set: map[string]*memNode{oldbase: nil, newbase: n}})
		return
	}
	to.set(newbase, n)
	from.set(oldbase, nil)
}

// allocated returns the size of the node's allocated blocks in bytes.
func (n *memNode) allocated() int64 {
	var sum int64
	for _, b := range n.blocks {
		if b != nil {
			sum += memBlock
		}
	}
	return sum
}

// truncate empties a file.
func (n *memNode) truncate() {
	for i := range n.blocks {
		n.markDirty(i)
	}
	n.blocks, n.owned = nil, nil
	n.size = 0
	n.reserved = 0
	n.inSnapshot = nil
}

func (n *memNode) markDirty(i int) {
	if n.dirty == nil {
		n.dirty = map[int]struct{}{}
	}
	n.dirty[i] = struct{}{}
}

// writableBlock marks block i as dirty and returns it, after copying it if it is shared.
func (n *memNode) writableBlock(i int) []byte {
	for len(n.blocks) <= i {
		n.blocks = append(n.blocks, nil)
	}
	n.markDirty(i)
	if _, ok := n.owned[i]; ok {
		return n.blocks[i]
	}
	b := make([]byte, memBlock)
	copy(b, n.blocks[i])
	n.blocks[i] = b
	if n.owned == nil {
		n.owned = map[int]struct{}{}
	}
	n.owned[i] = struct{}{}
	return b
}

// sync makes the node's current content survive a crash.
func (n *memNode) sync() {
	if n.isDir {
		for _, op := range n.pending {
			applyNames(n.syncedChildren, op)
		}
		n.pending = nil
		return
	}
	for len(n.syncedBlocks) < len(n.blocks) {
		n.syncedBlocks = append(n.syncedBlocks, nil)
	}
	n.syncedBlocks = n.syncedBlocks[:len(n.blocks)]
	for i := range n.dirty {
		if i < len(n.blocks) {
			n.syncedBlocks[i] = n.blocks[i]
		}
	}
	n.syncedSize = n.size
	n.dirty, n.owned = nil, nil
}

func (n *memNode) info(name string) FileInfo {
	onlyReserved := max(0, n.reserved-int64(len(n.blocks))*memBlock)
	return memInfo{
		name: name, size: n.size, mode: n.mode, modTime: n.modTime, dir: n.isDir, node: n,
		allocated: n.allocated() + onlyReserved, hardLinked: n.links > 0,
	}
}

type memInfo struct {
	name    string
	size    int64
	mode    os.FileMode
	modTime time.Time
	dir     bool
	node    *memNode // identifies the file for DifferentFiles

	allocated  int64
	hardLinked bool
}

func (i memInfo) Name() string            { return i.name }
func (i memInfo) Size() int64             { return i.size }
func (i memInfo) Mode() os.FileMode       { return i.mode }
func (i memInfo) ModTime() time.Time      { return i.modTime }
func (i memInfo) IsDir() bool             { return i.dir }
func (i memInfo) Sys() any                { return nil }
func (i memInfo) DeviceID() pvfs.DeviceID { return pvfs.DeviceID{} }

// memFile is an open memNode.
type memFile struct {
	fs     *Mem
	name   string
	n      *memNode
	write  bool
	direct bool
	closed bool  // guarded by fs.mu
	pos    int64 // offset for Read and Write; guarded by fs.mu
}

var _ File = (*memFile)(nil)

func (f *memFile) fail(op string, err error) error {
	return &os.PathError{Op: op, Path: f.name, Err: err}
}

func (f *memFile) check(op string, write bool) error {
	switch {
	case f.closed:
		return f.fail(op, os.ErrClosed)
	case f.n.isDir:
		return f.fail(op, syscall.EISDIR)
	case write && !f.write:
		return f.fail(op, syscall.EBADF)
	}
	return nil
}

func (f *memFile) Close() error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.closed {
		return f.fail("close", os.ErrClosed)
	}
	f.closed = true
	return nil
}

func (f *memFile) Read(p []byte) (int, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	n, err := f.readAt(p, f.pos)
	f.pos += int64(n)
	if n > 0 && err == io.EOF {
		err = nil
	}
	return n, err
}

func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	f.fs.mu.RLock()
	defer f.fs.mu.RUnlock()
	return f.readAt(p, off)
}

func (f *memFile) readAt(p []byte, off int64) (int, error) {
	if err := f.check("read", false); err != nil {
		return 0, err
	}
	if f.n.isDir {
		return 0, f.fail("read", syscall.EISDIR)
	}
	if off < 0 || (f.direct && !IsAligned(p, off)) {
		return 0, f.fail("read", syscall.EINVAL)
	}
	want := len(p)
	if rest := f.n.size - off; int64(len(p)) > rest {
		p = p[:max(0, rest)]
	}
	for done := 0; done < len(p); {
		i, in := int((off+int64(done))/memBlock), int((off+int64(done))%memBlock)
		part := p[done:min(len(p), done+memBlock-in)]
		if i < len(f.n.blocks) && f.n.blocks[i] != nil {
			copy(part, f.n.blocks[i][in:])
		} else {
			clear(part)
		}
		done += len(part)
	}
	if len(p) < want {
		return len(p), io.EOF
	}
	return len(p), nil
}

func (f *memFile) Write(p []byte) (int, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	n, err := f.writeAt(p, f.pos)
	f.pos += int64(n)
	return n, err
}

func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	return f.writeAt(p, off)
}

func (f *memFile) writeAt(p []byte, off int64) (int, error) {
	if err := f.check("write", true); err != nil {
		return 0, err
	}
	if off < 0 || (f.direct && !IsAligned(p, off)) {
		return 0, f.fail("write", syscall.EINVAL)
	}
	done := 0
	for done < len(p) {
		i, in := int((off+int64(done))/memBlock), int((off+int64(done))%memBlock)
		if err := f.reserveForWrite(i); err != nil {
			return done, f.fail("write", err)
		}
		done += copy(f.n.writableBlock(i)[in:], p[done:])
		f.n.size = max(f.n.size, off+int64(done))
	}
	f.n.modTime = time.Now()
	return done, nil
}

// reserve accounts for the space of block i, if it is a hole.
func (f *memFile) reserve(i int) error {
	isAllocated := i < len(f.n.blocks) && f.n.blocks[i] != nil
	if isAllocated || f.n.freed {
		return nil
	}
	return f.fs.allocate()
}

// reserveForWrite is like reserve, but also replaces a block that a snapshot has.
func (f *memFile) reserveForWrite(i int) error {
	if f.n.freed || !f.n.sharesWithSnapshot(i) {
		return f.reserve(i)
	}
	if err := f.fs.allocate(); err != nil {
		return err
	}
	f.fs.release(f.n, i)
	return nil
}

var zeroBlock = make([]byte, memBlock)

// Fallocate reserves the first length bytes, and extends the file to that size. The package's
// Preallocate function uses it.
func (f *memFile) Fallocate(length int64) error {
	if err := f.Preallocate(0, length); err != nil {
		return err
	}
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if length > f.n.size {
		f.n.size = length
	}
	return nil
}

// Preallocate reserves space without changing the file's size.
func (f *memFile) Preallocate(off, length int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err := f.check("fallocate", true); err != nil {
		return err
	}
	if f.fs.unlimited() {
		f.n.reserved = max(f.n.reserved, off+length)
		return nil
	}
	for i := int(off / memBlock); int64(i)*memBlock < off+length; i++ {
		for len(f.n.blocks) <= i {
			f.n.blocks = append(f.n.blocks, nil)
		}
		if err := f.reserve(i); err != nil {
			return f.fail("fallocate", err)
		}
		if f.n.blocks[i] == nil {
			f.n.blocks[i] = zeroBlock
			f.n.markDirty(i)
		}
	}
	return nil
}

// Punch implements the package's Punch function.
func (f *memFile) Punch(off, length int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err := f.check("fallocate", true); err != nil {
		return err
	}
	f.erase(off, off+length)
	return nil
}

// erase frees the whole blocks between two offsets, and zeroes the rest of that range.
func (f *memFile) erase(from, to int64) {
	n := f.n
	for i := int(from / memBlock); i < len(n.blocks) && int64(i)*memBlock < to; i++ {
		if n.blocks[i] == nil {
			continue
		}
		start := int64(i) * memBlock
		if from > start || to < start+memBlock {
			clear(n.writableBlock(i)[max(from-start, 0):min(to-start, memBlock)])
			continue
		}
		n.blocks[i] = nil
		delete(n.owned, i)
		n.markDirty(i)
		f.fs.release(n, i)
	}
	n.modTime = time.Now()
}

// Truncate implements the package's Truncate function.
func (f *memFile) Truncate(size int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err := f.check("truncate", true); err != nil {
		return err
	}
	n := f.n
	if size <= n.size {
		f.erase(size, int64(len(n.blocks))*memBlock)
		n.blocks = n.blocks[:min(len(n.blocks), int((size+memBlock-1)/memBlock))]
		n.reserved = min(n.reserved, size)
	}
	n.size = size
	return nil
}

func (f *memFile) Stat() (FileInfo, error) {
	f.fs.mu.RLock()
	defer f.fs.mu.RUnlock()
	return f.n.info(f.name), nil
}

func (f *memFile) Sync() error {
	if ext := path.Ext(f.name); ext == ".wal" || ext == ".seg" {
		time.Sleep(time.Duration(f.fs.syncTime.Load()))
	}
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.closed {
		return f.fail("sync", os.ErrClosed)
	}
	f.n.sync()
	return nil
}

func (f *memFile) SyncData() error { return f.Sync() }

// SyncTo syncs nothing, as Pebble's contract allows, so that crash tests expose code that relies on
// it.
func (f *memFile) SyncTo(int64) (bool, error) { return false, nil }

func (f *memFile) Prefetch(int64, int64) error { return nil }
func (f *memFile) Fd() uintptr                 { return pvfs.InvalidFd }

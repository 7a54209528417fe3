package disks

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"syscall"

	"minikv/internal/vfs"
)

// MetadataDir is the name of the coordinator's directory, both in the Mirror and on each disk that
// has a copy.
const MetadataDir = "coordinator"

// ballastName is the coordinator's file that only reserves disk space. Its content is not copied.
const ballastName = "BALLAST"

// isTable reports whether a file is one of Pebble's tables, which never change once complete.
func isTable(name string) bool { return path.Ext(name) == ".sst" }

// tree is a directory and everything below it.
type tree struct {
	fs   vfs.FS
	root string
}

func (t tree) path(name string) string { return t.fs.PathJoin(t.root, name) }

// list returns all files and directories of the tree by their relative names, with "." for the
// root. Entries that are removed during the listing are left out.
func (t tree) list() (map[string]vfs.FileInfo, error) {
	all := map[string]vfs.FileInfo{}
	var walk func(name string) error
	walk = func(name string) error {
		info, err := t.fs.Stat(t.path(name))
		var children []string
		if err == nil && info.IsDir() {
			children, err = vfs.ListOwn(t.fs, t.path(name))
		}
		if vfs.IsNotExist(err) {
			return nil
		} else if err != nil {
			return err
		}
		all[name] = info
		for _, child := range children {
			if err := walk(path.Join(name, child)); err != nil {
				return err
			}
		}
		return nil
	}
	return all, walk(".")
}

// size returns the total size of the tree's files, without those that skip selects if it is not
// nil. A table that has several hard links counts once. Files that cannot be listed do not count.
func (t tree) size(skip func(name string, info vfs.FileInfo) bool) (total int64) {
	all, _ := t.list()
	seen := map[inode]bool{}
	for _, name := range slices.Sorted(maps.Keys(all)) { // the order of copier.pass
		info := all[name]
		id := inodeOf(name, info)
		id.base = path.Base(name)
		if info.IsDir() || seen[id] {
			continue
		}
		seen[id] = isTable(name)
		if skip == nil || !skip(name, info) {
			total += info.Size()
		}
	}
	return total
}

// sameFiles reports whether two trees have the same names, sizes and content. Tables and the
// ballast are compared by their sizes only.
func sameFiles(a, b tree) bool {
	x, errA := a.list()
	y, errB := b.list()
	if errA != nil || errB != nil || len(x) != len(y) {
		return false
	}
	for name, p := range x {
		q := y[name]
		if q == nil || p.IsDir() != q.IsDir() {
			return false
		}
		if p.IsDir() {
			continue
		}
		bySizeOnly := isTable(name) || name == ballastName
		if p.Size() != q.Size() || (!bySizeOnly && !sameBytes(a, b, name)) {
			return false
		}
	}
	return true
}

func sameBytes(a, b tree, name string) bool {
	f, err := a.fs.Open(a.path(name))
	if err != nil {
		return false
	}
	defer f.Close()
	g, err := b.fs.Open(b.path(name))
	if err != nil {
		return false
	}
	defer g.Close()
	p, q := make([]byte, readSmall), make([]byte, readSmall)
	for off := int64(0); ; off += readSmall {
		n, errA := f.ReadAt(p, off)
		m, errB := g.ReadAt(q, off)
		if equal := errA == errB && bytes.Equal(p[:n], q[:m]); !equal || errA != nil {
			return equal && errA == io.EOF
		}
	}
}

// sync syncs every file and directory of the tree.
func (t tree) sync() error {
	all, err := t.list()
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name].IsDir() {
			if err := vfs.SyncDir(t.fs, t.path(name)); err != nil {
				return err
			}
			continue
		}
		f, err := vfs.OpenFile(t.fs, t.path(name), os.O_RDWR, 0)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// sourceError wraps an error from the source of a copy, as opposed to its target.
type sourceError struct{ error }

func (e sourceError) Unwrap() error { return e.error }

// inode identifies a Pebble table that may have several names, because snapshots consist of hard
// links.
type inode struct {
	base               string
	number             uint64
	size, modifiedNano int64
}

// inodeOf returns the identity of a table. It is zero for other files, and without inode numbers.
func inodeOf(name string, info vfs.FileInfo) inode {
	if st, ok := info.Sys().(*syscall.Stat_t); ok && isTable(name) {
		return inode{path.Base(name), st.Ino, info.Size(), info.ModTime().UnixNano()}
	}
	return inode{}
}

// copier makes one directory tree equal to another. It can run several passes, to catch up with a
// source that keeps changing.
type copier struct {
	from, to tree
	// former is an earlier current copy on the target's disk, whose tables are hard-linked instead of
	// copied. Its fs is nil if there is none.
	former tree
	// reusable, if not nil, names the only tables of former that may be linked.
	reusable map[string]bool
	copied   map[string]bool
	inodes   map[inode]string
	buf      []byte
}

func newCopier(from, to tree) *copier {
	return &copier{from: from, to: to, copied: map[string]bool{}, inodes: map[inode]string{}, buf: make([]byte, readSmall)}
}

// pass copies the files that no earlier pass has copied, and again those at or below the names in
// changed. It removes files that the source lacks. The target is durable afterward.
func (c *copier) pass(ctx context.Context, changed map[string]bool) error {
	for name := range c.copied {
		for p := path.Join(MetadataDir, name); p != "."; p = path.Dir(p) {
			if changed[p] {
				delete(c.copied, name)
			}
		}
	}
	want, err := c.from.list()
	if err == nil && want["."] == nil {
		err = &os.PathError{Op: "copy", Path: c.from.root, Err: syscall.ENOENT}
	}
	if err != nil {
		return sourceError{err}
	}
	have, err := c.to.list()
	if err != nil {
		return err
	}
	// Outdated files are removed too, because c.file only creates new ones.
	for name, info := range have {
		w := want[name]
		inSource := w != nil && w.IsDir() == info.IsDir()
		outdated := !info.IsDir() && !c.copied[name]
		if !inSource || outdated {
			delete(c.copied, name)
			if err := c.to.fs.RemoveAll(c.to.path(name)); err != nil {
				return err
			}
		}
	}
	// A removed file can no longer be hard-linked.
	maps.DeleteFunc(c.inodes, func(_ inode, name string) bool { return !c.copied[name] })
	// In sorted order, each directory comes before its files.
	names := slices.Sorted(maps.Keys(want))
	for _, name := range names {
		switch info := want[name]; {
		case info.IsDir():
			err = c.to.fs.MkdirAll(c.to.path(name), 0o700)
		case !c.copied[name]:
			err = c.file(ctx, name, info)
		}
		if err != nil {
			return err
		}
	}
	for _, name := range names {
		if want[name].IsDir() {
			if err := vfs.SyncDir(c.to.fs, c.to.path(name)); err != nil {
				return err
			}
		}
	}
	return vfs.SyncDir(c.to.fs, c.to.fs.PathDir(c.to.root))
}

// file durably copies one file to the target, or hard-links an identical one that is on its disk.
func (c *copier) file(ctx context.Context, name string, info vfs.FileInfo) error {
	id := inodeOf(name, info)
	if same := c.existing(name, info, id); same == "" || c.to.fs.Link(same, c.to.path(name)) != nil {
		src, err := c.from.fs.Open(c.from.path(name))
		if vfs.IsNotExist(err) { // The file was removed after it was listed.
			return nil
		} else if err != nil {
			return sourceError{err}
		}
		defer src.Close()
		dst, err := vfs.OpenFile(c.to.fs, c.to.path(name), os.O_RDWR|os.O_CREATE|os.O_EXCL, info.Mode().Perm()|0o600)
		if err != nil {
			return err
		}
		if name == ballastName {
			err = vfs.Occupy(dst, info.Size())
		} else {
			err = c.content(ctx, src, dst)
		}
		if err != nil {
			return errors.Join(err, dst.Close())
		}
		if err := errors.Join(dst.Sync(), dst.Close()); err != nil {
			return err
		}
	}
	c.copied[name] = true
	if id.base != "" {
		c.inodes[id] = name
	}
	return nil
}

// existing returns the path of an identical file on the target's disk that can be hard-linked, or
// "". A table that Pebble uses was synced on all current copies, so its name, size and last bytes
// are enough to identify it in the former copy.
func (c *copier) existing(name string, info vfs.FileInfo, id inode) string {
	if other, ok := c.inodes[id]; ok {
		return c.to.path(other)
	}
	reusableTable := isTable(name) && (c.reusable == nil || c.reusable[name])
	if c.former.fs != nil && (reusableTable || name == ballastName) {
		if old, err := c.former.fs.Stat(c.former.path(name)); err == nil && old.Size() == info.Size() {
			a, errA := c.from.bytesBefore(name, info.Size(), 4096)
			b, errB := c.former.bytesBefore(name, info.Size(), 4096)
			if errA == nil && errB == nil && bytes.Equal(a, b) {
				return c.former.path(name)
			}
		}
	}
	return ""
}

// bytesBefore returns up to limit bytes of a file that end at the offset end.
func (t tree) bytesBefore(name string, end, limit int64) ([]byte, error) {
	f, err := t.fs.Open(t.path(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b := make([]byte, min(end, limit))
	if n, err := f.ReadAt(b, end-int64(len(b))); n < len(b) {
		return nil, err
	}
	return b, nil
}

// syncEvery is the most unsynced bytes while a file is copied, so that no single sync exceeds the
// disk's timeout.
const syncEvery = 32 << 20

func (c *copier) content(ctx context.Context, src, dst vfs.File) error {
	for off := int64(0); ctx.Err() == nil; {
		n, readErr := src.ReadAt(c.buf, off)
		if readErr != nil && readErr != io.EOF {
			return sourceError{readErr}
		}
		if _, err := dst.WriteAt(c.buf[:n], off); err != nil || readErr == io.EOF {
			return err
		}
		if off += int64(n); off%syncEvery == 0 {
			if err := dst.SyncData(); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

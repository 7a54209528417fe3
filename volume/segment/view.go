package segment

import (
	"runtime/debug"
	"sync/atomic"

	"minikv/internal/vfs"
)

// view is a segment of small blobs, mapped: a small blob that is in the page cache is
// copied from there without a call of the kernel, which takes several times as long as all
// else that a read does.
//
// Touching a page that the kernel has dropped would keep a processor of the Go scheduler waiting
// for the disk, where a call lets others have it. So only pages are touched that were read by a
// call not long ago: cool forgets them all.
type view struct {
	b         []byte
	unmap     func() error
	anyCached atomic.Bool     // a bit of cached is set
	cached    []atomic.Uint32 // a bit for each page
}

// viewsMax bounds the mapped segments of a process: Linux allows it 65,530 mappings.
const viewsMax = 16_384

var viewCount atomic.Int64 // mapped segments

// newView maps f; nil where that cannot be done, or others are mapped instead.
func newView(f vfs.File, length int64) *view {
	if viewCount.Add(1) > viewsMax {
		viewCount.Add(-1)
		return nil
	}
	b, unmap, err := vfs.MapShared(f, length)
	if b == nil || err != nil {
		viewCount.Add(-1)
		return nil
	}
	return &view{b: b, unmap: unmap, cached: make([]atomic.Uint32, length/pageLen/32+1)}
}

// close unmaps a view that nobody uses any more.
func (v *view) close() {
	_ = v.unmap() // nothing can be done about an error
	viewCount.Add(-1)
}

// read copies what is at off to dst; false if that may not be in the page cache, or cannot be read.
func (v *view) read(dst []byte, off int64) (ok bool) {
	for page := off / pageLen; page <= (off+int64(len(dst))-1)/pageLen; page++ {
		if v.cached[page/32].Load()&(1<<(page%32)) == 0 {
			return false
		}
	}
	old, ended := debug.SetPanicOnFault(true), false
	defer func() {
		if !ended {
			debug.SetPanicOnFault(old)
			_ = vfs.FaultError(recover()) // a call will tell what is wrong
		}
	}()
	copy(dst, v.b[off:])
	ended = true
	debug.SetPanicOnFault(old)
	return true
}

// markCached says that n bytes at off were just read by a call.
func (v *view) markCached(off int64, n int) {
	for page := off / pageLen; page <= (off+int64(n)-1)/pageLen; page++ {
		if bits := &v.cached[page/32]; bits.Load()&(1<<(page%32)) == 0 {
			bits.Or(1 << (page % 32))
		}
	}
	if !v.anyCached.Load() {
		v.anyCached.Store(true)
	}
}

// cool forgets which pages are in the page cache.
func (v *view) cool() {
	if !v.anyCached.Swap(false) {
		return
	}
	for i := range v.cached {
		v.cached[i].Store(0)
	}
}

// readCached is read for a small record, from the page cache's own memory if it is surely there.
func (f *File) readCached(b []byte, off int64) error {
	if off+int64(len(b)) > f.Capacity {
		return f.read(b, off) // which says what is wrong
	}
	v := f.view.Load()
	if v != nil && v.read(b, off) {
		return nil
	}
	if err := f.read(b, off); err != nil {
		return err
	}
	if v == nil && f.Kind == Small && f.viewTried.CompareAndSwap(false, true) {
		if v = newView(f.r, f.Capacity); v != nil {
			f.view.Store(v)
		}
	}
	if v != nil {
		v.markCached(off, len(b))
	}
	return nil
}

// Cool is called now and then, by anyone who has the file open: what was read before may have left
// the page cache since.
func (f *File) Cool() {
	if v := f.view.Load(); v != nil {
		v.cool()
	}
}

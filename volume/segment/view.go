package segment

import (
	"runtime/debug"
	"sync/atomic"

	"minikv/internal/vfs"
)

// view is a memory mapping of a segment of small blobs. It lets a read copy a cached blob without a
// system call, which would take several times as long as the rest of the read.
//
// A page fault blocks a processor of the Go scheduler while it waits for the disk, whereas a system
// call releases the processor. The view therefore touches only pages that a system call has read
// recently. The method cool resets that set of pages.
type view struct {
	b         []byte
	unmap     func() error
	anyCached atomic.Bool     // whether any bit in cached is set
	cached    []atomic.Uint32 // one bit for each page, set if it was read recently
}

// viewsMax limits the number of mapped segments in a process, because Linux allows a process only
// 65,530 mappings by default.
const viewsMax = 16_384

var viewCount atomic.Int64 // number of mapped segments in this process

// newView maps f into memory. It returns nil if the mapping fails or viewsMax segments are already
// mapped.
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

// close unmaps the view, which must no longer be in use.
func (v *view) close() {
	_ = v.unmap() // nothing can be done about an error
	viewCount.Add(-1)
}

// read copies the bytes at off to dst. It returns false if they may not be in the page cache, or if
// accessing the mapping faults.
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
			_ = vfs.FaultError(recover()) // the caller falls back to a system call, which reports the error
		}
	}()
	copy(dst, v.b[off:])
	ended = true
	debug.SetPanicOnFault(old)
	return true
}

// markCached records that a system call has just read n bytes at off, so their pages are in the
// page cache.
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

// cool clears the set of pages that are known to be in the page cache.
func (v *view) cool() {
	if !v.anyCached.Swap(false) {
		return
	}
	for i := range v.cached {
		v.cached[i].Store(0)
	}
}

// readCached is like read, for a small record. It copies from the memory mapping if the record's
// pages were read recently.
func (f *File) readCached(b []byte, off int64) error {
	if off+int64(len(b)) > f.Capacity {
		return f.read(b, off) // read reports the invalid range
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

// Cool makes the segment forget which of its pages are in the page cache, because the kernel may
// have evicted them. Any holder of the open file should call it periodically.
func (f *File) Cool() {
	if v := f.view.Load(); v != nil {
		v.cool()
	}
}

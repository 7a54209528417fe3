package integrity

import (
	"context"
	"sync/atomic"

	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// Reading configures how an inspection reads files while the coordinator is running.
type Reading struct {
	Rate int64 // in bytes per second; 0 means unlimited
	// FromDisk drops each file from the page cache before it is read, because the cache may hold an
	// intact copy of a bad sector.
	FromDisk bool
}

// FS wraps fs so that its reads use the settings of r, and fail once ctx is done.
func (r Reading) FS(ctx context.Context, fs vfs.FS) vfs.FS {
	return &pacedFS{FS: fs, ctx: ctx, pace: throttle.New(nil, r.Rate), fromDisk: r.FromDisk}
}

// pauseEveryBytes is how much is read between two pauses. A timer for each block of a table would
// cost more than checking the block.
const pauseEveryBytes = 256 << 10

type pacedFS struct {
	vfs.FS
	ctx      context.Context
	pace     *throttle.Pace
	fromDisk bool
	unpaced  atomic.Int64 // bytes read since the last pause
}

// throttle counts a read of n bytes, and pauses if that is due.
func (p *pacedFS) throttle(n int) error {
	if p.unpaced.Add(int64(n)) < pauseEveryBytes {
		return p.ctx.Err()
	}
	return p.pace.Did(p.ctx, p.unpaced.Swap(0))
}

func (p *pacedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := p.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	if p.fromDisk {
		vfs.DropCache(f)
	}
	return pacedFile{f, p}, nil
}

type pacedFile struct {
	vfs.File
	fs *pacedFS
}

func (f pacedFile) ReadAt(b []byte, off int64) (int, error) {
	if err := f.fs.throttle(len(b)); err != nil {
		return 0, err
	}
	return f.File.ReadAt(b, off)
}

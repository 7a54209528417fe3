package consensus

import (
	"context"
	"io"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// These directories begin with backupDir, so that a start removes them.
const (
	pinnedDir  = backupDir + ".pinned"
	scratchDir = backupDir + ".scratch"
)

// ErrReleased is the error of a Pinned checkpoint that has been removed.
var ErrReleased = errs.E("", errs.Unavailable, "the checkpoint of the metadata was removed for an erasure, or for lack of space")

// Pinned is a checkpoint of the metadata that is kept for a long time. It keeps old tables on the
// disk, so an erasure or a lack of space can take it away from its user at any time.
type Pinned struct {
	n   *Node
	dir string

	mu throttle.Mutex
	db *kv.DB // nil once the checkpoint is released
}

// Pin returns a checkpoint with every write that was acknowledged before the call. The previous one
// must have been released. It returns an error unless a majority confirms this node as the leader.
func (n *Node) Pin(ctx context.Context) (*Pinned, error) {
	const op = "consensus.Pin"
	for !n.backupMu.TryLock() {
		if err := throttle.Sleep(ctx, watchEvery); err != nil {
			return nil, err
		}
	}
	defer n.backupMu.Unlock()
	fs := n.opts.FS
	p := &Pinned{n: n, dir: fs.PathJoin(n.opts.Dir, pinnedDir)}
	if err := p.create(ctx); err != nil {
		fs.RemoveAll(p.dir)
		return nil, errs.Wrap(op, err)
	}
	n.pinned.Store(p)
	return p, nil
}

// create confirms the leadership, writes the checkpoint and opens it.
func (p *Pinned) create(ctx context.Context) (err error) {
	if err := p.n.reads.confirm(ctx); err != nil {
		return err
	}
	if err := p.n.opts.FS.RemoveAll(p.dir); err != nil {
		return err
	}
	if err := p.n.state.checkpoint(p.dir); err != nil {
		return err
	}
	p.db, err = kv.OpenReadOnly(p.n.opts.FS, p.dir)
	return p.n.state.reportDamage(err)
}

// Read calls f with the checkpoint's database. f should be brief, because Release waits for it.
func (p *Pinned) Read(f func(*kv.DB) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.db == nil {
		return ErrReleased
	}
	return f(p.db)
}

// Files calls f for each file of the checkpoint. It then verifies them, and returns errs.Corrupt if
// f may have read damaged ones.
func (p *Pinned) Files(ctx context.Context, f func(name string, size int64, content io.ReaderAt) error) error {
	err := p.readAndVerify(ctx, f)
	// After a release, the list of files may be incomplete, and missing files are no damage.
	return p.Read(func(*kv.DB) error {
		if errs.Is(err, errs.Corrupt) && ctx.Err() == nil {
			p.n.suspectDamage()
		}
		return err
	})
}

func (p *Pinned) readAndVerify(ctx context.Context, f func(name string, size int64, content io.ReaderAt) error) error {
	if err := p.eachFile(f); err != nil {
		return err
	}
	return verifyStore(integrity.Reading{}.FS(ctx, p.n.opts.FS), p.dir)
}

func (p *Pinned) eachFile(f func(name string, size int64, content io.ReaderAt) error) error {
	fs := p.n.opts.FS
	names, err := dirFiles(fs, p.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		file := pinnedFile{p, fs.PathJoin(p.dir, name)}
		info, err := fs.Stat(file.path)
		if err != nil {
			return err
		}
		if err := f(name, info.Size(), file); err != nil {
			return err
		}
	}
	return nil
}

// pinnedFile opens a file for each read, because an open file would outlive Release.
type pinnedFile struct {
	p    *Pinned
	path string
}

func (f pinnedFile) ReadAt(dst []byte, offset int64) (n int, err error) {
	err = f.p.Read(func(*kv.DB) error {
		file, err := f.p.n.opts.FS.Open(f.path)
		if err != nil {
			return err
		}
		defer file.Close()
		n, err = file.ReadAt(dst, offset)
		return err
	})
	return n, err
}

// Release removes the checkpoint. It may be called more than once.
func (p *Pinned) Release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.db != nil {
		p.db.Close()                 // read-only, so the error does not matter
		p.n.opts.FS.RemoveAll(p.dir) // on failure, the next Pin or start removes the directory
		p.db = nil
	}
}

// Scratch returns the path of a directory for a temporary database, which the next start removes.
func (n *Node) Scratch() (vfs.FS, string) {
	return markerFS{n.opts.FS}, n.opts.FS.PathJoin(n.opts.Dir, scratchDir)
}

package backuprepo

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/sha256-simd"

	"minikv/internal/errs"
	"minikv/internal/throttle"
)

// WriteOptions configure a Writer.
type WriteOptions struct {
	Keep Retention
	// KeepAll overrides Keep, and also leaves the files that no backup needs.
	KeepAll bool
	// Lock is how long object lock protects each backup. Zero means that nothing is locked.
	Lock time.Duration
	// DropDamaged lets a complete backup replace those that are damaged.
	DropDamaged bool
	DropOnly    []string // if not empty, the IDs to which DropDamaged is limited
	// OnDamaged, if not nil, is called before Commit keeps or drops damaged backups that are not held.
	OnDamaged func(ctx context.Context, damaged, others []Backup)
	Now       func() time.Time
	Limit     *throttle.Pace // limits the bytes that are copied and checked
	PackBytes int            // if 0, packBytesDefault, or less under a memory limit
	Counts    *Counts
}

// Counts is the progress of one or more Writers.
type Counts struct {
	Scanned     atomic.Int64 // bytes of the blobs that are in the new catalog
	CopiedBlobs atomic.Int64
	CopiedBytes atomic.Int64
	Written     atomic.Int64 // bytes of new files
}

// Writer prepares the next head. The caller adds blobs with CopyBlobs, and then calls either
// CommitProgress, or AddFile and Commit. It must call Close.
type Writer struct {
	r      *Repository
	o      WriteOptions
	state  *State
	number uint64

	base     *Manifest       // the previous catalog
	pieces   map[string]File // the pieces of the previous database, by hash; not verified yet
	reusable map[string]File // verified chunks and pieces, by hash
	damaged  map[string]bool // the files that could not be read or decrypted

	catalog  Catalog
	database []DatabaseFile
	// private lists the new files that no manifest refers to yet.
	private []string
}

// NewWriter returns a Writer that builds on s, which it takes over. The caller must have checked
// s.Owners.
func (r *Repository) NewWriter(ctx context.Context, s *State, o WriteOptions) (*Writer, error) {
	if s.HeadErr != nil {
		return nil, s.HeadErr
	}
	w := &Writer{r: r, o: o, state: s, number: s.number + 1, base: new(Manifest),
		pieces: map[string]File{}, reusable: map[string]File{}, damaged: map[string]bool{}}
	for _, name := range s.head.Damaged {
		w.damaged[name] = true
	}
	for _, b := range slices.Backward(s.Backups) {
		if found, err := w.buildOn(ctx, b.Manifest); err != nil {
			return nil, err
		} else if found {
			break
		}
	}
	if s.head.Progress != nil {
		if _, err := w.buildOn(ctx, *s.head.Progress); err != nil {
			return nil, err
		}
	}
	w.catalog.Checked = w.base.Catalog.Checked
	return w, nil
}

// buildOn makes a manifest the base of the new one, unless it is damaged.
func (w *Writer) buildOn(ctx context.Context, manifest File) (ok bool, err error) {
	m, err := w.r.Manifest(ctx, manifest)
	if errs.Is(err, errs.Corrupt) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	w.base = m
	for _, f := range m.Database {
		for _, piece := range f.Pieces {
			w.pieces[string(piece.Hash)] = piece
		}
	}
	return true, nil
}

// CheckPacks reads back a percentage of the packs, rounded up, in rotation, so that CopyBlobs
// replaces damaged ones. It also reads the files that are known to be damaged, which an operator
// may have put back.
func (w *Writer) CheckPacks(ctx context.Context, percent float64) error {
	for _, name := range w.state.head.Damaged {
		if err := w.check(ctx, File{Name: name, Size: w.state.files[name]}); err != nil {
			return err
		}
	}
	packs := w.base.Catalog.Packs
	next, _ := slices.BinarySearchFunc(packs, w.catalog.Checked+"\x00", func(p File, name string) int { return strings.Compare(p.Name, name) })
	for i := range int(math.Ceil(float64(len(packs)) * percent / 100)) {
		pack := packs[(next+i)%len(packs)]
		if err := w.check(ctx, pack); err != nil {
			return err
		}
		w.catalog.Checked = pack.Name
	}
	if percent == 100 {
		return w.checkRemaining(ctx)
	}
	return nil
}

// checkRemaining reads the files that have not been checked yet, such as those of older backups.
func (w *Writer) checkRemaining(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(w.state.files)) {
		_, checked := w.damaged[name]
		if !checked && (isIn(packsFolder, name) || isIn(catalogFolder, name) || isIn(metadataFolder, name)) {
			if err := w.check(ctx, File{Name: name, Size: w.state.files[name]}); err != nil {
				return err
			}
		}
	}
	return nil
}

// check reads a file, and records whether it is damaged.
func (w *Writer) check(ctx context.Context, f File) error {
	if err := w.o.Limit.Wait(ctx, f.Size, nil); err != nil {
		return err
	}
	err := w.r.checkFile(ctx, f)
	if w.damaged[f.Name] = errs.Is(err, errs.Corrupt); w.damaged[f.Name] {
		return nil
	}
	return err
}

func (w *Writer) isDamaged(f *File) bool { return w.damaged[f.Name] || w.state.checkSize(f) != nil }

// note records a file that is about to be created.
func (w *Writer) note(f File) {
	w.private, w.state.files[f.Name] = append(w.private, f.Name), f.Size
	w.o.Counts.Written.Add(f.Size)
}

// share returns a file with the given content. It reuses one of the previous backup, but only after
// reading it, because the loss of a piece of the database would cost every backup that shares it.
func (w *Writer) share(ctx context.Context, folder string, plain []byte) (File, error) {
	sum := sha256.Sum256(plain)
	hash := string(sum[:])
	if f, found := w.pieces[hash]; found {
		if err := w.check(ctx, f); err != nil {
			return File{}, err
		}
		delete(w.pieces, hash)
		w.reusable[hash] = f
	}
	if f, found := w.reusable[hash]; found && !w.isDamaged(&f) {
		return f, nil
	}
	name := newName(folder, w.number)
	stored := w.r.encode(name, plain)
	f := File{Name: name, Size: int64(len(stored)), Hash: sum[:]}
	w.note(f)
	w.reusable[hash] = f
	if err := w.o.Limit.Wait(ctx, f.Size, nil); err != nil {
		return f, err
	}
	return f, w.r.target.Create(ctx, name, stored)
}

// cleanupTimeout limits Close, because the target may be the reason for the failure.
const cleanupTimeout = 5 * time.Second

// Close deletes the files of a Writer that has not committed, so that a full target has room for
// the next attempt. What it cannot delete is pruned by the next head.
func (w *Writer) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_ = w.r.deleteAll(ctx, w.private)
}

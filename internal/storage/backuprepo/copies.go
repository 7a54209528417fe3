package backuprepo

import (
	"bytes"
	"context"
	"iter"
	"slices"

	"minikv/internal/errs"
)

// cachedIndexes limits the catalogs of which copies keeps a chunk in memory.
const cachedIndexes = 8

// copies finds the places of a blob or a piece of metadata in several backups. It is not safe for
// concurrent use.
type copies struct {
	indexes []*Index
	pieces  map[string][]File // by hash
}

func (c *copies) addPiece(piece File) {
	hash := string(piece.Hash)
	if !slices.ContainsFunc(c.pieces[hash], func(f File) bool { return f.Name == piece.Name }) {
		c.pieces[hash] = append(c.pieces[hash], piece)
	}
}

// copiesIn returns the copies in the backups, newest first, and in those that h keeps besides.
func (r *Repository) copiesIn(ctx context.Context, backups []Backup, h *head) (*copies, error) {
	var manifests []File
	for _, b := range slices.Backward(backups) {
		manifests = append(manifests, b.Manifest)
	}
	if h.Progress != nil {
		manifests = append(manifests, *h.Progress)
	}
	c := &copies{pieces: map[string][]File{}}
	for _, f := range manifests {
		m, err := r.Manifest(ctx, f)
		if errs.Is(err, errs.Corrupt) {
			continue
		}
		if err != nil {
			return nil, err
		}
		c.indexes = append(c.indexes, r.Index(m))
		for _, file := range m.Database {
			for _, piece := range file.Pieces {
				c.addPiece(piece)
			}
		}
	}
	for _, f := range h.Substitutes {
		if isIn(metadataFolder, f.Name) {
			c.addPiece(f)
			continue
		}
		// A chunk without a name cannot be read, so the Index takes the entries from the pack.
		own := Catalog{Chunks: []File{{First: f.First, Last: f.Last}}, Packs: []File{f}}
		c.indexes = append(c.indexes, r.Index(&Manifest{Catalog: own}))
	}
	return c, nil
}

// place is an entry with its pack.
type place struct {
	Entry
	pack File
}

// others yields the places of the blob of e, apart from e itself.
func (c *copies) others(ctx context.Context, e Entry) iter.Seq2[place, error] {
	return func(yield func(place, error) bool) {
		seen := map[string]bool{e.Pack: true}
		for i, x := range c.indexes {
			other, found, err := x.Find(ctx, e.Key)
			if err != nil {
				yield(place{}, err)
				return
			}
			if i >= cachedIndexes {
				x.loaded, x.entries = -1, nil
			}
			sameLength := other.Len == e.Len || e.Len == 0
			if !found || !sameLength || seen[other.Pack] {
				continue
			}
			seen[other.Pack] = true
			if pack, listed := x.catalog.pack(other.Pack); listed && !yield(place{other, pack}, nil) {
				return
			}
		}
	}
}

// ReadAnyCopies is like ReadBlobs, but takes a damaged blob from any other backup that has it. An
// entry needs only its Key, and its Len if that is known.
func (r *Repository) ReadAnyCopies(ctx context.Context, entries []Entry, buffer *[]byte) ([][]byte, error) {
	blobs, err := r.ReadBlobs(ctx, entries, buffer)
	if err != nil {
		return nil, err
	}
	for i := range blobs {
		if blobs[i] != nil {
			continue
		}
		if blobs[i], err = r.readOtherCopy(ctx, entries[i]); err != nil {
			return nil, err
		}
	}
	return blobs, nil
}

// loadCopies sets r.copies. The caller must hold copiesMu.
func (r *Repository) loadCopies(ctx context.Context) error {
	if r.copies != nil {
		return nil
	}
	s, err := r.StateOfManifests(ctx)
	if err != nil {
		return err
	}
	if err := r.recoverSubstitutes(ctx, s); err != nil {
		return err
	}
	r.copies, err = r.copiesIn(ctx, s.Backups, &s.head)
	return err
}

// readAnyPiece is like read, but takes a damaged piece of metadata from any file with its content.
func (r *Repository) readAnyPiece(ctx context.Context, piece File) ([]byte, error) {
	plain, damage := r.read(ctx, piece)
	if !errs.Is(damage, errs.Corrupt) {
		return plain, damage
	}
	r.copiesMu.Lock()
	defer r.copiesMu.Unlock()
	if err := r.loadCopies(ctx); err != nil {
		return nil, err
	}
	for _, other := range r.copies.pieces[string(piece.Hash)] {
		if other.Name == piece.Name {
			continue
		}
		if plain, err := r.read(ctx, other); !errs.Is(err, errs.Corrupt) {
			return plain, err
		}
	}
	return nil, damage
}

func (r *Repository) readOtherCopy(ctx context.Context, e Entry) ([]byte, error) {
	r.copiesMu.Lock()
	defer r.copiesMu.Unlock()
	if err := r.loadCopies(ctx); err != nil {
		return nil, err
	}
	for other, err := range r.copies.others(ctx, e) {
		if err != nil {
			return nil, err
		}
		if blob, err := r.readBlob(ctx, other.Entry); err != nil || blob != nil {
			return blob, err
		}
	}
	return nil, nil
}

// readBlob returns nil if the blob is damaged.
func (r *Repository) readBlob(ctx context.Context, e Entry) ([]byte, error) {
	blobs, err := r.ReadBlobs(ctx, []Entry{e}, new([]byte))
	if err != nil {
		return nil, err
	}
	return blobs[0], nil
}

// overlaps reports whether the key ranges of two packs or chunks overlap.
func (f *File) overlaps(other File) bool {
	return bytes.Compare(f.First, other.Last) <= 0 && bytes.Compare(f.Last, other.First) >= 0
}

package backuprepo

import (
	"context"
	"maps"
	"slices"

	"github.com/minio/sha256-simd"

	"minikv/internal/errs"
)

// healer finds the files that stand in for damaged ones during a commit. The new head keeps them,
// also after the backups that have written them expire.
type healer struct {
	*Writer
	backups []Backup // before the retention is applied; R2 allows only their files
	copies  *copies  // nil until it is needed

	substitutes map[string]File
	replaced    map[string]bool // the damaged files of the backups that lack nothing
	readable    map[Entry]bool  // the results of reads from damaged packs
}

func (w *Writer) newHealer(backups []Backup) *healer {
	return &healer{Writer: w, backups: backups, substitutes: map[string]File{}, replaced: map[string]bool{}, readable: map[Entry]bool{}}
}

// reach returns the files that next reaches, and marks its damaged backups. With dropDamaged, it
// leaves out their files. If unreadable names a manifest, the result is incomplete.
func (h *healer) reach(ctx context.Context, next *head, dropDamaged bool) (reached map[string]bool, unreadable string, err error) {
	reached = map[string]bool{headName(h.number): true}
	visit := func(manifest File, mayDrop bool) (damaged bool, err error) {
		files := []*File{&manifest}
		m, err := h.r.Manifest(ctx, manifest)
		if err == nil {
			files = slices.AppendSeq(files, m.files())
		} else if !errs.Is(err, errs.Corrupt) || numberOf(manifest.Name) == h.number {
			return false, err
		}
		whole := false
		if m != nil {
			if whole, err = h.heal(ctx, m); err != nil {
				return false, err
			}
		}
		if damaged = !whole || h.isDamaged(&manifest); damaged && dropDamaged && mayDrop {
			return true, nil
		}
		if m == nil {
			unreadable = manifest.Name
		}
		for _, f := range files {
			reached[f.Name] = true
		}
		return damaged, nil
	}
	for i := range next.Backups {
		if next.Backups[i].Damaged, err = visit(next.Backups[i].Manifest, h.mayDrop(next.Backups[i])); err != nil {
			return nil, "", err
		}
	}
	if next.Progress != nil {
		_, err = visit(*next.Progress, true)
	}
	// A backup that cannot be examined completely may still need the earlier substitutes.
	staysDamaged := func(b Backup) bool { return b.Damaged && (!h.mayDrop(b) || !dropDamaged) }
	if slices.ContainsFunc(next.Backups, staysDamaged) {
		for _, pack := range h.state.head.Substitutes {
			h.substitutes[pack.Name] = pack
		}
	}
	next.Substitutes = nil
	for _, name := range slices.Sorted(maps.Keys(h.substitutes)) {
		reached[name] = true
		next.Substitutes = append(next.Substitutes, h.substitutes[name])
	}
	next.Replaced = slices.Sorted(maps.Keys(h.replaced))
	return reached, unreadable, err
}

// heal reports whether a backup is whole: its catalog can be read or rebuilt, and each of its
// blobs and pieces of metadata has an intact copy.
func (h *healer) heal(ctx context.Context, m *Manifest) (whole bool, err error) {
	whole = true
	var packs, others []File
	for f := range m.files() {
		switch {
		case !h.isDamaged(f):
		case isIn(packsFolder, f.Name):
			packs = append(packs, *f)
		case isIn(catalogFolder, f.Name):
			rebuilt, err := h.canRebuild(ctx, m, *f)
			if err != nil {
				return false, err
			}
			whole = whole && rebuilt
			others = append(others, *f)
		default:
			found, err := h.keepPiece(ctx, *f)
			if err != nil {
				return false, err
			}
			whole = whole && found
			others = append(others, *f)
		}
	}
	index := h.r.Index(m)
	index.onRead = func(chunk File, intact bool) {
		if !intact && !h.isDamaged(&chunk) { // the next commit examines it
			h.damaged[chunk.Name] = true
			whole = false
		}
	}
	for i, chunk := range m.Catalog.Chunks {
		if !slices.ContainsFunc(packs, chunk.overlaps) {
			continue
		}
		if err := index.load(ctx, i); err != nil {
			return false, err
		}
		for _, e := range index.entries {
			if pack, _ := m.Catalog.pack(e.Pack); !h.isDamaged(&pack) {
				continue
			}
			found, err := h.keepCopy(ctx, e)
			if err != nil {
				return false, err
			}
			whole = whole && found
		}
	}
	if whole {
		for _, f := range slices.Concat(packs, others) {
			h.replaced[f.Name] = true
		}
	}
	return whole, nil
}

// canRebuild reports whether the indexes of the packs have all entries of a chunk of the catalog.
func (h *healer) canRebuild(ctx context.Context, m *Manifest, chunk File) (bool, error) {
	for _, pack := range m.Catalog.Packs {
		if !pack.overlaps(chunk) {
			continue
		}
		_, err := h.r.readPackIndex(ctx, pack)
		if errs.Is(err, errs.Corrupt) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}

func (h *healer) loadCopies(ctx context.Context) (err error) {
	if h.copies == nil {
		h.copies, err = h.r.copiesIn(ctx, h.backups, &h.state.head)
	}
	return err
}

// keepPiece reports whether a damaged piece of metadata has an intact copy, and keeps that.
func (h *healer) keepPiece(ctx context.Context, piece File) (found bool, err error) {
	if err := h.loadCopies(ctx); err != nil {
		return false, err
	}
	for _, other := range h.copies.pieces[string(piece.Hash)] {
		if other.Name == piece.Name {
			continue
		}
		h.substitutes[other.Name] = other
		if err := h.check(ctx, other); err != nil {
			return false, err
		}
		if !h.isDamaged(&other) {
			return true, nil
		}
	}
	return false, nil
}

// keepCopy reports whether a blob in a damaged pack is intact, there or in a pack that it keeps.
func (h *healer) keepCopy(ctx context.Context, e Entry) (found bool, err error) {
	if err := h.loadCopies(ctx); err != nil {
		return false, err
	}
	for other, err := range h.copies.others(ctx, e) {
		if err != nil {
			return false, err
		}
		// Even a damaged copy is kept, because it may be readable again later.
		h.substitutes[other.Pack] = other.pack
		if !h.isDamaged(&other.pack) {
			return true, nil
		}
		if intact, err := h.isReadable(ctx, other.Entry); err != nil || intact {
			return intact, err
		}
	}
	return h.isReadable(ctx, e)
}

func (h *healer) isReadable(ctx context.Context, e Entry) (bool, error) {
	if _, exists := h.state.files[e.Pack]; !exists {
		return false, nil
	}
	if intact, known := h.readable[e]; known {
		return intact, nil
	}
	blob, err := h.r.readBlob(ctx, e)
	h.readable[e] = blob != nil
	return blob != nil, errs.Wrap("repo.heal", err)
}

// recoverSubstitutes makes up for a lost head. Each pack that no backup lists may be a substitute,
// and the packs that it could stand in for count as damaged until the next backup has read them.
func (r *Repository) recoverSubstitutes(ctx context.Context, s *State) error {
	if s.HeadErr == nil {
		return nil
	}
	c, err := r.copiesIn(ctx, s.Backups, &s.head)
	if err != nil {
		return err
	}
	listed := map[string]File{}
	for _, index := range c.indexes {
		for _, pack := range index.catalog.Packs {
			listed[pack.Name] = pack
		}
	}
	for name, size := range s.files {
		if _, known := listed[name]; known || !isIn(packsFolder, name) {
			continue
		}
		pack := File{Name: name, Size: size}
		entries, err := r.readPackIndex(ctx, pack)
		if err != nil && !errs.Is(err, errs.Corrupt) {
			return err
		}
		if len(entries) > 0 {
			pack.First, pack.Last = keyRange(entries)
			s.head.Substitutes = append(s.head.Substitutes, pack)
		}
	}
	for name, pack := range listed {
		if slices.ContainsFunc(s.head.Substitutes, pack.overlaps) {
			s.head.Damaged = append(s.head.Damaged, name)
		}
	}
	return r.recoverPieces(ctx, s, c)
}

// recoverPieces is recoverSubstitutes for the pieces of metadata.
func (r *Repository) recoverPieces(ctx context.Context, s *State, c *copies) error {
	listed := map[string]bool{}
	for _, pieces := range c.pieces {
		for _, piece := range pieces {
			listed[piece.Name] = true
		}
	}
	for name, size := range s.files {
		if listed[name] || !isIn(metadataFolder, name) {
			continue
		}
		plain, err := r.read(ctx, File{Name: name, Size: size})
		if errs.Is(err, errs.Corrupt) {
			continue
		}
		if err != nil {
			return err
		}
		sum := sha256.Sum256(plain)
		piece := File{Name: name, Size: size, Hash: sum[:]}
		s.head.Substitutes = append(s.head.Substitutes, piece)
		c.addPiece(piece)
	}
	// A piece is written again only if it was damaged.
	for _, pieces := range c.pieces {
		if len(pieces) == 1 {
			continue
		}
		for _, piece := range pieces {
			s.head.Damaged = append(s.head.Damaged, piece.Name)
		}
	}
	return nil
}

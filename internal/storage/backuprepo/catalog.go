package backuprepo

import (
	"bytes"
	"context"
	"encoding/binary"
	"iter"
	"maps"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// Key identifies a blob in a repository. It is the blob's id without its pool and slot, so it stays
// the same when a restore changes the erasure code.
type Key [object.BlobIDLen]byte

// KeyOf returns the key of a blob, or of the stripe that a piece belongs to.
func KeyOf(id object.BlobID) Key { return Key(id.Run().Blob(id.Counter())) }

// Compare orders keys as the catalog does.
func (k Key) Compare(other Key) int { return bytes.Compare(k[:], other[:]) }

// Entry is the place of a blob in a pack.
type Entry struct {
	Key    Key
	Pack   string
	Offset int
	Stored int // length of the record; the blob is compressed if this is below Len+sealOverhead
	Len    int // length of the blob
}

// A chunk of the catalog ends at a key whose hash is a multiple of chunkEntries, so that a change
// of the store does not shift the other chunks. No chunk or pack has more than entriesMax entries.
const (
	chunkEntries = 8 << 10
	entriesMax   = 64 << 10
)

// Limits that no valid entry reaches.
const (
	blobBytesMax = 64 << 20
	packBytesMax = 256 << 20
)

// encodeEntries returns a chunk of the catalog, or the index of a pack. Numbers are uvarints. A
// pack's name follows its number where that appears for the first time.
//
//	entry = key (16 bytes) | number of the pack | [length | name] | offset | stored | len
func encodeEntries(entries []Entry) (b []byte) {
	packs := map[string]int{}
	for _, e := range entries {
		number, known := packs[e.Pack]
		if !known {
			number = len(packs)
			packs[e.Pack] = number
		}
		b = binary.AppendUvarint(append(b, e.Key[:]...), uint64(number))
		if !known {
			b = append(binary.AppendUvarint(b, uint64(len(e.Pack))), e.Pack...)
		}
		for _, n := range [...]int{e.Offset, e.Stored, e.Len} {
			b = binary.AppendUvarint(b, uint64(n))
		}
	}
	return b
}

func decodeEntries(name string, b []byte) (entries []Entry, err error) {
	valid := true
	take := func(n int) (taken []byte) {
		if valid = valid && n <= len(b); valid {
			taken, b = b[:n], b[n:]
		}
		return taken
	}
	number := func(most int) int {
		v, n := binary.Uvarint(b)
		if valid = valid && n > 0 && v <= uint64(most); !valid {
			return 0
		}
		b = b[n:]
		return int(v)
	}
	var packs []string
	for len(b) > 0 {
		var e Entry
		copy(e.Key[:], take(len(e.Key)))
		pack := number(len(packs))
		if pack == len(packs) { // the first entry of a pack includes its name
			packs = append(packs, string(take(number(len(b)))))
		}
		e.Pack = packs[pack]
		e.Offset = number(packBytesMax)
		e.Stored = number(blobBytesMax)
		e.Len = number(blobBytesMax)
		n := len(entries)
		ascending := n == 0 || entries[n-1].Key.Compare(e.Key) < 0
		if !valid || n == entriesMax || !ascending {
			return nil, errDamaged(name)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// Index looks up blobs in a catalog. It keeps one chunk in memory, so lookups in the order of the
// keys are the fastest. It is not safe for concurrent use.
type Index struct {
	r       *Repository
	catalog *Catalog
	// onRead, if not nil, learns whether each chunk that is read is intact.
	onRead func(chunk File, intact bool)

	loaded  int // the chunk that entries comes from, or -1
	entries []Entry
}

// Index returns an Index of a backup's blobs.
func (r *Repository) Index(m *Manifest) *Index { return &Index{r: r, catalog: &m.Catalog, loaded: -1} }

// Find returns the entry of a blob, and reports whether the catalog has it.
func (x *Index) Find(ctx context.Context, key Key) (Entry, bool, error) {
	chunk := x.chunkFrom(key)
	if chunk == len(x.catalog.Chunks) {
		return Entry{}, false, nil
	}
	if err := x.load(ctx, chunk); err != nil {
		return Entry{}, false, err
	}
	if i, found := slices.BinarySearchFunc(x.entries, key, func(e Entry, k Key) int { return e.Key.Compare(k) }); found {
		return x.entries[i], true, nil
	}
	return Entry{}, false, nil
}

// Locate returns the entry of a blob for ReadAnyCopies. It has no pack if the catalog lacks it.
func (x *Index) Locate(ctx context.Context, b Blob) (Entry, error) {
	e, found, err := x.Find(ctx, KeyOf(b.ID))
	if !found || e.Len != b.Len {
		return Entry{Key: KeyOf(b.ID), Len: b.Len}, err
	}
	return e, nil
}

// Lacking yields those of the blobs that the catalog does not list.
func (x *Index) Lacking(ctx context.Context, blobs iter.Seq2[Blob, error]) iter.Seq2[Blob, error] {
	return func(yield func(Blob, error) bool) {
		for blob, err := range blobs {
			if err != nil {
				if !yield(blob, err) {
					return
				}
				continue
			}
			_, found, err := x.Find(ctx, KeyOf(blob.ID))
			if !found && !yield(blob, err) {
				return
			}
		}
	}
}

// chunkFrom returns the first chunk that does not end before key.
func (x *Index) chunkFrom(key Key) int {
	i, _ := slices.BinarySearchFunc(x.catalog.Chunks, key, func(c File, k Key) int { return bytes.Compare(c.Last, k[:]) })
	return i
}

func (x *Index) load(ctx context.Context, i int) error {
	if x.loaded == i {
		return nil
	}
	chunk := x.catalog.Chunks[i]
	entries, err := x.readEntries(ctx, chunk)
	damaged := errs.Is(err, errs.Corrupt)
	if damaged {
		entries, err = x.rebuild(ctx, chunk)
	}
	if err != nil {
		return err
	}
	if x.onRead != nil {
		x.onRead(chunk, !damaged)
	}
	x.loaded, x.entries = i, entries
	return nil
}

func (x *Index) readEntries(ctx context.Context, chunk File) ([]Entry, error) {
	plain, err := x.r.read(ctx, chunk)
	if err != nil {
		return nil, err
	}
	return decodeEntries(chunk.Name, plain)
}

// rebuild collects the entries of a damaged chunk from the indexes of the packs, so that one bad
// sector does not cost thousands of blobs.
func (x *Index) rebuild(ctx context.Context, chunk File) ([]Entry, error) {
	found := map[Key]Entry{}
	for _, pack := range x.catalog.Packs {
		if !chunk.overlaps(pack) {
			continue
		}
		entries, err := x.r.readPackIndex(ctx, pack)
		if err != nil && !errs.Is(err, errs.Corrupt) {
			return nil, err
		}
		for _, e := range entries {
			if !chunk.overlaps(File{First: e.Key[:], Last: e.Key[:]}) {
				continue
			}
			// Of two copies, the older one may have been replaced because it is damaged.
			if other, twice := found[e.Key]; !twice || numberOf(other.Pack) < numberOf(e.Pack) {
				found[e.Key] = e
			}
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b Entry) int { return a.Key.Compare(b.Key) }), nil
}

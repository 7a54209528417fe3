package backuprepo

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"minikv/internal/errs"
)

// A pack has one record for each blob, whose context is the blob's key. Its index lets it be
// verified without a catalog, and can replace a damaged one.
//
//	pack = record ... | index, encoded like a chunk of the catalog | length of the index (4 bytes)
const packTrailerLen = 4

// openPack is a pack that is being filled.
type openPack struct {
	name    string
	sealer  sealer
	data    []byte
	entries []Entry
}

// add appends a blob of the given length. data is shorter than that if it is compressed.
func (p *openPack) add(key Key, data []byte, length int) Entry {
	p.entries = append(p.entries, Entry{Key: key, Pack: p.name, Offset: len(p.data), Stored: len(data) + sealOverhead, Len: length})
	e := &p.entries[len(p.entries)-1]
	p.data = p.sealer.seal(p.data, data, e.Key[:])
	return *e
}

// finish appends the index to p.data.
func (p *openPack) finish(r *Repository) File {
	index := r.encode(p.name, encodeEntries(p.entries))
	p.data = binary.BigEndian.AppendUint32(append(p.data, index...), uint32(len(index)))
	f := File{Name: p.name, Size: int64(len(p.data))}
	f.First, f.Last = keyRange(p.entries)
	return f
}

func keyRange(entries []Entry) (first, last []byte) {
	return slices.Clone(entries[0].Key[:]), slices.Clone(entries[len(entries)-1].Key[:])
}

func (r *Repository) readPackIndex(ctx context.Context, pack File) ([]Entry, error) {
	end := pack.Size - packTrailerLen
	trailer, err := r.readStored(ctx, pack.Name, end, packTrailerLen)
	if err != nil {
		return nil, err
	}
	size := int64(binary.BigEndian.Uint32(trailer))
	index, err := r.readStored(ctx, pack.Name, end-size, size)
	if err != nil {
		return nil, err
	}
	index, err = r.decode(pack.Name, index)
	if err != nil {
		return nil, err
	}
	return decodeEntries(pack.Name, index)
}

// checkFile reads and decrypts a whole file. It returns errs.Corrupt if any byte is damaged.
func (r *Repository) checkFile(ctx context.Context, f File) error {
	if !isIn(packsFolder, f.Name) {
		_, err := r.read(ctx, f)
		return err
	}
	entries, err := r.readPackIndex(ctx, f)
	var buffer []byte
	for len(entries) > 0 && err == nil {
		n := 0
		for bytes := 0; n < len(entries) && bytes < batchBytes; n++ {
			bytes += entries[n].Len
		}
		var blobs [][]byte
		if blobs, err = r.ReadBlobs(ctx, entries[:n], &buffer); slices.ContainsFunc(blobs, func(b []byte) bool { return b == nil }) {
			return errDamaged(f.Name)
		}
		entries = entries[n:]
	}
	return err
}

// gapMax is the number of unwanted bytes between two records that are read to save a request.
const gapMax = 8 << 10

// span is a range of a pack that is read with one request.
type span struct {
	pack       string
	start, end int
	wanted     []int // indexes of the entries in the range
}

func spansOf(entries []Entry) (spans []span, bytes int) {
	order := make([]int, len(entries))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int {
		return cmp.Or(strings.Compare(entries[a].Pack, entries[b].Pack), entries[a].Offset-entries[b].Offset)
	})
	for _, i := range order {
		e := &entries[i]
		if n := len(spans) - 1; n < 0 || spans[n].pack != e.Pack || e.Offset < spans[n].end || e.Offset > spans[n].end+gapMax {
			spans = append(spans, span{pack: e.Pack, start: e.Offset, end: e.Offset})
		}
		s := &spans[len(spans)-1]
		bytes += e.Offset + e.Stored - s.end
		s.end, s.wanted = e.Offset+e.Stored, append(s.wanted, i)
	}
	return spans, bytes
}

// ReadBlobs returns the blob of each entry, or nil for one that is damaged. The blobs are valid
// until buffer is used again.
func (r *Repository) ReadBlobs(ctx context.Context, entries []Entry, buffer *[]byte) ([][]byte, error) {
	spans, bytes := spansOf(entries)
	*buffer = slices.Grow((*buffer)[:0], bytes)
	blobs, free := make([][]byte, len(entries)), (*buffer)[:bytes]
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(workers)
	for _, s := range spans {
		dst := free[:s.end-s.start]
		free = free[len(dst):]
		reads.Go(func() error { return r.readSpan(ctx, s, dst, entries, blobs) })
	}
	if err := reads.Wait(); err != nil {
		*buffer = nil // a read may still be using it
		return nil, err
	}
	return blobs, nil
}

func (r *Repository) readSpan(ctx context.Context, s span, dst []byte, entries []Entry, blobs [][]byte) error {
	if !isIn(packsFolder, s.pack) {
		return nil
	}
	spanErr := r.readAt(ctx, s.pack, dst, int64(s.start))
	sealer := r.sealerOf(s.pack)
	for _, i := range s.wanted {
		e, err := &entries[i], spanErr
		record := dst[e.Offset-s.start:][:e.Stored]
		if errs.Is(err, errs.Corrupt) { // a bad sector or a truncation may have spared this record
			err = r.readAt(ctx, s.pack, record, int64(e.Offset))
		}
		if errs.Is(err, errs.Corrupt) {
			continue
		}
		if err != nil {
			return err
		}
		blob, ok := sealer.open(record, e.Key[:])
		if ok && len(blob) < e.Len {
			blob, err = r.decoder.DecodeAll(blob, make([]byte, 0, e.Len))
		}
		if ok && err == nil && len(blob) == e.Len {
			blobs[i] = blob
		}
	}
	return nil
}

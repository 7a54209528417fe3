package objects

import (
	"context"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// These constants govern the small bodies that are stored inline in the metadata.
const (
	inlineBatchMax = 512 << 10 // total inline bytes in one command
	// inlineOverheadMax limits the rest of a command that has inline data. Coordinators accept
	// commands of up to 2 MiB.
	inlineOverheadMax = 1 << 20
)

// inlineShare returns the size up to which each body of a batch may be inline in its command. It
// returns 0 if the rest of the command needs the space, so that inline data never makes a valid
// batch too large.
func inlineShare(ops []BatchOp) int {
	rest, bodies := 0, 0
	for n := range ops {
		op := &ops[n]
		rest += opOverhead + len(op.Key) + len(op.From) + proto.Size(op.Conditions)
		if p := op.Put; p != nil {
			bodies++
			rest += putOverhead + len(p.Owner) + proto.Size(p.Attributes)
			for _, tag := range p.Tags {
				rest += tagOverhead + proto.Size(tag)
			}
		}
	}
	if rest > inlineOverheadMax {
		return 0
	}
	return inlineBatchMax / max(bodies, 1)
}

// These are the estimated bytes that an operation, a put and a tag add to a command besides their
// variable-length fields: digests, numbers and protobuf framing.
const (
	opOverhead  = 16
	putOverhead = 128
	tagOverhead = 8
)

// inlineRange implements openRange for an inline object, and queries the data unless it was read
// with the row. If the mover has since moved a staged object, inlineRange reads it from the
// volumes.
func (obj *Object) inlineRange(ctx context.Context, off, n uint64, opt payload.ReadOptions) (*payload.Reader, error) {
	o, found := obj.objects, &metapb.InlineBytes{Row: obj.inline}
	if obj.inline == nil && n > 0 {
		all, err := o.readInline(ctx, [][]byte{inlineVersion(obj.Row)})
		if err != nil {
			return nil, err
		}
		if found = all[0]; found.Moved != nil {
			return o.store.NewReader(ctx, payload.OneSlice(found.Moved, off, n), n, opt)
		}
		if len(object.InlineBytes(found.Row)) == 0 {
			return nil, errs.E("objects.inlineRange", errs.BlobMissing, "the data of version %x is missing", obj.Row.Version)
		}
	}
	return o.store.NewInlineReader(ctx, found.Row, off, n, opt)
}

// inlineVersion returns the version ID under which the metadata stores an object's inline data.
func inlineVersion(row *metapb.ObjectRow) []byte {
	if len(row.InlineOf) > 0 {
		return row.InlineOf
	}
	return row.Version
}

// readInline reads the inline data for a prefix of versions: as many as fit into one response.
func (o *Objects) readInline(ctx context.Context, versions [][]byte) ([]*metapb.InlineBytes, error) {
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Inlines{Inlines: &metapb.InlinesQuery{Versions: versions}}})
	return a.GetInlines().GetFound(), err
}

// fetchInline loads the missing inline data of entries with one query, and reports whether another
// call would load more. It ignores errors, because OpenRow queries any data that is still missing.
func (o *Objects) fetchInline(ctx context.Context, entries []ListEntry) (more bool) {
	var lacking []*ListEntry
	var versions [][]byte
	for i := range entries {
		if e := &entries[i]; e.Row.GetInline() && e.Inline == nil {
			lacking = append(lacking, e)
			versions = append(versions, inlineVersion(e.Row))
		}
	}
	if len(lacking) == 0 {
		return false
	}
	found, err := o.readInline(ctx, versions)
	if err != nil {
		return false
	}
	more = len(found) > 1 && len(found) < len(lacking)
	for i, f := range found {
		switch e := lacking[i]; {
		case f.Moved != nil:
			e.Row.Inline, e.Row.Staged = false, false
			e.Row.InlineOf = nil
			object.SetRun(e.Row, f.Moved)
		case len(object.InlineBytes(f.Row)) > 0:
			e.Inline = f.Row
		default:
			more = false
		}
	}
	return more
}

package objects

import (
	"context"
	"slices"

	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// PartsPage is a page of a completed object's parts.
type PartsPage struct {
	Parts []*metapb.PartRow // sorted by number; Offset and Size locate each part in the object
	More  bool
}

// Parts returns up to limit (1 to 1,000) parts of a completed multipart object, starting after the
// given part number. For any other object, the page is empty.
func (obj *Object) Parts(ctx context.Context, after, limit uint32) (*PartsPage, error) {
	if object.AtOrigin(obj.Row) { // an origin that knows the parts sends them all with the row
		rest := slices.DeleteFunc(slices.Clone(obj.parts), func(p *metapb.PartRow) bool { return p.Number <= after })
		return &PartsPage{Parts: rest[:min(len(rest), int(limit))], More: len(rest) > int(limit)}, nil
	}
	if len(obj.Row.GetBodyId()) == 0 {
		return &PartsPage{}, nil
	}
	page, err := obj.objects.bodyParts(ctx, &metapb.BodyPartsQuery{BodyId: obj.Row.BodyId, After: after, Limit: limit})
	return page, errs.Wrap("objects.Parts", err)
}

// PartsAfter is like Parts, but skips a count of parts instead of those up to a number. The two
// differ if the upload has left gaps in its part numbers.
func (obj *Object) PartsAfter(ctx context.Context, count, limit uint32) (*PartsPage, error) {
	number, err := obj.numberAt(ctx, count)
	if err != nil {
		return nil, err
	}
	return obj.Parts(ctx, number, limit)
}

// numberAt returns the upload's number of the part at a position, from 1. It returns 0 for 0, and
// the highest possible number beyond the last part.
func (obj *Object) numberAt(ctx context.Context, position uint32) (number uint32, err error) {
	if position == 0 {
		return 0, nil
	}
	beyond, err := obj.Parts(ctx, obj.Row.Parts, 1)
	if err != nil || len(beyond.Parts) == 0 { // there are no gaps
		return position, err
	}
	for position > 0 {
		page, err := obj.Parts(ctx, number, min(position, partsPageMax))
		if err != nil || len(page.Parts) == 0 {
			return object.PartsMax, err
		}
		number = page.Parts[len(page.Parts)-1].Number
		position -= uint32(len(page.Parts))
	}
	return number, nil
}

// selectPart sets obj.Part to the part at a position. The metadata has returned the first part
// whose number is at least that, and an origin the part itself.
func (obj *Object) selectPart(ctx context.Context, position uint32) error {
	if position > 1 && !object.AtOrigin(obj.Row) {
		number, err := obj.numberAt(ctx, position)
		if err != nil {
			return err
		}
		if len(obj.parts) == 0 || obj.parts[0].Number != number {
			page, err := obj.Parts(ctx, number-1, 1)
			if err != nil {
				return err
			}
			obj.parts, obj.more = page.Parts, page.More
		}
	}
	if len(obj.parts) > 0 {
		obj.Part = obj.parts[0]
	}
	return nil
}

// bodyParts reads a page of the parts of a multipart body. It returns errs.BlobMissing if the body
// has been deleted.
func (o *Objects) bodyParts(ctx context.Context, q *metapb.BodyPartsQuery) (*PartsPage, error) {
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_BodyParts{BodyParts: q}})
	if err != nil {
		return nil, err
	}
	b := a.GetBodyParts()
	if b.GetBody() == nil {
		return nil, errs.E("objects.bodyParts", errs.BlobMissing, "the body is gone")
	}
	page := &PartsPage{Parts: make([]*metapb.PartRow, 0, len(b.Parts)), More: b.More}
	for _, p := range b.Parts {
		if p.Completed {
			page.Parts = append(page.Parts, p)
		}
	}
	if len(page.Parts) == 0 && b.More {
		return nil, errs.E("objects.bodyParts", errs.Corrupt, "an empty page of parts")
	}
	return page, nil
}

// partWalk iterates over the slices of a multipart body from an offset, and reads the part rows
// page by page.
type partWalk struct {
	obj    *Object
	parts  []*metapb.PartRow // the remaining parts of the current page
	more   bool
	after  uint32 // last part number seen
	at     uint64 // the offset of the next byte in the body
	slices []*metapb.Slice
}

// partSlices returns an iterator over the object's slices from off, which must be less than the
// object's size. It starts with the parts that were read with the object's row, if they include
// off.
func (obj *Object) partSlices(off uint64) payload.Slices {
	w := &partWalk{obj: obj, at: off, more: true}
	for i, p := range obj.parts {
		if p.Completed && p.Offset <= off && off-p.Offset < p.Size {
			w.parts, w.more = obj.parts[i:], obj.more
			break
		}
	}
	return w.next
}

func (w *partWalk) next(ctx context.Context) (*metapb.Slice, error) {
	for len(w.slices) == 0 {
		ok, err := w.part(ctx)
		if !ok || err != nil {
			return nil, err
		}
	}
	s := w.slices[0]
	w.slices = w.slices[1:]
	w.at += s.Length
	return s, nil
}

// part advances to the part that holds the next byte. It checks that the parts are contiguous and
// that a part's slices add up to its size, so that a damaged row cannot shift the data.
func (w *partWalk) part(ctx context.Context) (bool, error) {
	const op = "objects.partWalk"
	if len(w.parts) == 0 {
		if !w.more {
			return false, nil
		}
		if err := w.page(ctx); err != nil {
			return false, errs.Wrap(op, err)
		}
		if len(w.parts) == 0 {
			return false, nil
		}
	}
	p, first := w.parts[0], w.after == 0
	w.parts, w.after = w.parts[1:], p.Number
	inside := w.at >= p.Offset && w.at-p.Offset <= p.Size
	contiguous := first || w.at == p.Offset // only the first part may be entered in its middle
	if !inside || !contiguous {
		return false, errs.E(op, errs.Corrupt, "part %d lies at %d, not at %d", p.Number, p.Offset, w.at)
	}
	var sum uint64
	for _, s := range p.Slices {
		sum += s.Length
	}
	if sum != p.Size {
		return false, errs.E(op, errs.Corrupt, "the slices of part %d have %d bytes, not %d", p.Number, sum, p.Size)
	}
	w.slices = skipBytes(p.Slices, w.at-p.Offset)
	return true, nil
}

// page reads the next page of part rows, starting at the part that holds the next byte.
func (w *partWalk) page(ctx context.Context) error {
	q := &metapb.BodyPartsQuery{BodyId: w.obj.Row.GetBodyId(), Limit: partsPageMax}
	if w.after == 0 {
		q.Offset = w.at
	} else {
		q.After = w.after
	}
	page, err := w.obj.objects.bodyParts(ctx, q)
	if err != nil {
		return err
	}
	w.parts, w.more = page.Parts, page.More
	return nil
}

// skipBytes returns the slices without their first skip bytes. It does not modify its argument,
// because rows are shared.
func skipBytes(slices []*metapb.Slice, skip uint64) []*metapb.Slice {
	for len(slices) > 0 && skip >= slices[0].Length {
		skip -= slices[0].Length
		slices = slices[1:]
	}
	if skip == 0 || len(slices) == 0 {
		return slices
	}
	out := append([]*metapb.Slice(nil), slices...)
	out[0] = object.NewSlice(object.RunOfSlice(slices[0]), slices[0].Offset+skip, slices[0].Length-skip)
	return out
}

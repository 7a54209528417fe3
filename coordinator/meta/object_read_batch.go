package meta

import (
	"errors"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// inlineAnswerMax limits the inline bytes in the answer to a batch of gets or to an InlinesQuery.
// That is 1,000 staged objects of the default size.
const inlineAnswerMax = 4 << 20

// getObjects answers a batch of only gets from one state, as Apply would (I5).
func (v *view) getObjects(q *metapb.Batch) (*metapb.GetObjectsAnswer, error) {
	b, err := v.bucket(q.GetBucket().GetName())
	if err != nil {
		return nil, err
	}
	if len(q.Ops) > batchOpsMax {
		return nil, refuse(errs.LimitExceeded, "%d operations; a batch has at most %d", len(q.Ops), batchOpsMax)
	}
	current, err := v.currentRows(b, q.Ops)
	if err != nil {
		return nil, err
	}
	a := &metapb.GetObjectsAnswer{Bucket: b, Objects: make([]*metapb.FoundObject, len(q.Ops))}
	found := make([]metapb.FoundObject, len(q.Ops))
	rowBytes := 0
	for i, o := range q.Ops {
		row, err := v.batchGet(b, o, current, i)
		if current == nil { // otherwise the rows are known to fit
			rowBytes += proto.Size(row)
		}
		if err == nil && rowBytes > batchResultBytesMax {
			err = errBatchResult()
		}
		if no, ok := errors.AsType[*refusal](err); ok {
			a.Objects, a.Refused = nil, &metapb.Result{Failed: true, Kind: uint32(no.kind), Message: no.msg, FailedOp: uint32(i)}
			return a, nil
		}
		if err != nil {
			return nil, err
		}
		found[i].Row, a.Objects[i] = row, &found[i]
	}
	return a, v.attachValues(found)
}

// currentRows reads the current row of each operation's key in one pass. An element is nil if its
// key has none. The result is nil if the rows must be read one by one: if an operation names a
// version, or if the rows with all their headers exceed batchResultBytesMax.
func (v *view) currentRows(b *metapb.BucketRow, ops []*metapb.BatchOp) ([]*metapb.ObjectRow, error) {
	keys := make([][]byte, len(ops))
	for i, o := range ops {
		if o.GetVersion() != "" {
			return nil, nil
		}
		keys[i] = objectKey(b.Id, o.GetKey())
	}
	rows := make([]*metapb.ObjectRow, len(ops))
	size := 0
	err := v.s.GetMany(keys, func(i int, value []byte) error {
		size += len(value)
		if size > batchResultBytesMax {
			return errBatchResult()
		}
		rows[i] = new(metapb.ObjectRow)
		return decodeRow(value, rows[i])
	})
	if size > batchResultBytesMax {
		return nil, nil
	}
	return rows, err
}

// attachValues adds the data of the inline objects, up to inlineAnswerMax bytes. The gateway asks
// for any other data with an InlinesQuery.
func (v *view) attachValues(found []metapb.FoundObject) error {
	keys := make([][]byte, len(found))
	missing := new(metapb.InlineRow) // the gateway reports an empty row as damage
	left := uint64(inlineAnswerMax)
	for i := range found {
		if row := found[i].Row; row.GetInline() && row.Size <= left {
			left -= row.Size
			keys[i] = inlineKey(inlineOf(row))
			found[i].Inline = missing
		}
	}
	return v.s.GetMany(keys, func(i int, value []byte) error {
		found[i].Inline = new(metapb.InlineRow)
		return decodeRow(value, found[i].Inline)
	})
}

// batchGet returns the object that the get operation o at index i names, or nil if there is none.
// It reduces the object's headers to the content type. current is the result of currentRows.
func (v *view) batchGet(b *metapb.BucketRow, o *metapb.BatchOp, current []*metapb.ObjectRow, i int) (*metapb.ObjectRow, error) {
	if !o.GetGet() {
		return nil, refuse(errs.Invalid, "a query can only get objects")
	}
	if err := checkKey(o.Key); err != nil {
		return nil, err
	}
	var row *metapb.ObjectRow
	// With versioning, a key without a current row may have an unfinished import.
	if current != nil && (current[i] != nil || b.Versioning == metapb.Versioning_UNVERSIONED) {
		row = current[i]
	} else {
		p, err := placeOf(v.s, v.m.Cluster(), b, o.Key, o.Version)
		if err != nil {
			return nil, err
		}
		row = p.row
	}
	if row.GetDeleteMarker() {
		row = nil
	}
	if a := row.GetAttributes(); a != nil {
		*a = metapb.Attributes{ContentType: a.ContentType}
	}
	return row, checkWrite(o.Conditions, row)
}

package meta

import (
	"cmp"
	"encoding/binary"
	"slices"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// getObject returns a version of a key and, if q asks for them, its inline bytes or a page of its
// parts. A missing version is not an error: the answer then has no row.
func (v *view) getObject(q *metapb.GetObjectQuery) (*metapb.GetObjectAnswer, error) {
	b, err := v.bucketOrAlias(q.Bucket)
	if err != nil {
		return nil, err
	}
	r := &metapb.GetObjectAnswer{Bucket: b}
	var p versionPlace
	if b.At != nil {
		p.row, err = aliasObject(v.s, b, q.Key, q.Version)
	} else {
		p, err = placeOf(v.s, v.m.Cluster(), b, q.Key, q.Version)
	}
	if err != nil && isRefusal(err, errs.Unavailable) {
		r.Unfinished = b.Origin == 0 // the gateway authorizes the request before it tells the client
		return r, nil
	}
	r.Row = p.row
	if err != nil {
		return r, err
	}
	if err := v.showLock(r.Row); err != nil {
		return r, err
	}
	if r.Row == nil {
		if b.Origin != 0 {
			r.Known, err = knownLocally(v.s, b, q.Key)
		}
		return r, err
	}
	if r.Row.Inline && q.WantInline {
		r.Inline, err = v.inline(inlineOf(r.Row))
		if err != nil {
			return r, err
		}
	}
	if !q.WantParts || len(r.Row.BodyId) == 0 {
		return r, nil
	}
	if q.PartNumber > 0 {
		r.Parts, r.MoreParts, err = partsFrom(v.s, r.Row.BodyId, q.PartNumber, q.PartsLimit)
		return r, err
	}
	offset := q.Offset
	if q.OffsetFromEnd {
		offset = r.Row.Size - min(q.Offset, r.Row.Size)
	}
	r.Parts, r.MoreParts, err = partsAt(v.s, r.Row, offset, q.PartsLimit)
	return r, err
}

// likelyPart returns the part that contains the byte at offset, or the one before it, if the parts
// are numbered without gaps and all but the last have one size.
func likelyPart(row *metapb.ObjectRow, offset uint64) uint32 {
	if row.Parts == 0 || offset >= row.Size {
		return 1
	}
	return 1 + uint32(float64(offset)/float64(row.Size)*float64(row.Parts-1))
}

// guessedPartsMax is the longest page of parts that is read on a guess, and may so be read in vain.
const guessedPartsMax = 8

// partsAt returns a page of an object's parts that begins with the one that contains the byte at
// offset. Most objects need only one seek for a short page.
func partsAt(r kv.Reader, row *metapb.ObjectRow, offset uint64, limit uint32) (parts []*metapb.PartRow, more bool, err error) {
	if limit > 1 && limit <= guessedPartsMax {
		if parts, more, err = partsFrom(r, row.BodyId, likelyPart(row, offset), limit); err != nil {
			return nil, false, err
		}
		contains := func(p *metapb.PartRow) bool { return p.Offset <= offset && offset-p.Offset < p.Size }
		if i := slices.IndexFunc(parts, contains); i == 0 || i == 1 {
			return parts[i:], more, nil
		}
	}
	from, err := partAt(r, row.BodyId, offset)
	if err != nil {
		return nil, false, err
	}
	return partsFrom(r, row.BodyId, from, limit)
}

// partAt returns the number of the part of a completed body that contains the byte at offset, which
// is the last part that begins at or before it. Offsets ascend with part numbers, so a binary
// search finds it among 10,000 parts in about 14 seeks.
func partAt(r kv.Reader, body []byte, offset uint64) (number uint32, err error) {
	prefix := tableKey(tableParts, body)
	it, err := r.Iter(prefix, prefixEnd(prefix))
	if err != nil {
		return 0, err
	}
	defer func() {
		err = cmp.Or(err, it.Close())
	}()
	p := new(metapb.PartRow)
	for lo, hi := uint32(1), uint32(object.PartsMax); lo <= hi; {
		mid := lo + (hi-lo)/2
		if !it.SeekGE(partKey(body, mid)) {
			hi = mid - 1
			continue
		}
		v, err := it.Value()
		if err != nil {
			return 0, err
		}
		if _, err := decodePartHead(v, p); err != nil {
			return 0, err
		}
		if p.Offset > offset {
			hi = mid - 1
			continue
		}
		number, lo = p.Number, p.Number+1
	}
	return number, it.Err()
}

// partsFrom returns up to limit parts of a body, beginning with the part number from. It stops
// early once they have slicesMax slices in total.
func partsFrom(r kv.Reader, body []byte, from, limit uint32) (parts []*metapb.PartRow, more bool, err error) {
	most, sliceCount := int(clampLimit(limit, partsLimitDefault, partsLimitMax)), 0
	err = scan(r, partKey(body, from), prefixEnd(tableKey(tableParts, body)), func(_, v []byte) (bool, error) {
		if len(parts) == most || sliceCount >= slicesMax {
			more = true
			return false, nil
		}
		p := new(metapb.PartRow)
		if err := decodeRow(v, p); err != nil {
			return false, err
		}
		sliceCount += len(p.Slices)
		parts = append(parts, p)
		return true, nil
	})
	return parts, more, err
}

func (v *view) bodyParts(q *metapb.BodyPartsQuery) (*metapb.BodyPartsAnswer, error) {
	// A gateway that does not support inline or encrypted objects mistakes them for multipart objects,
	// and asks with an empty body ID. errs.BlobMissing makes it respond with 503 instead of retrying.
	if len(q.BodyId) == 0 {
		return nil, refuse(errs.BlobMissing, "the bytes are sealed, or in the metadata, which the gateway's program is too old to know: update it")
	}
	if len(q.BodyId) != idLen {
		return nil, refuse(errs.Invalid, "a body id has %d bytes", idLen)
	}
	body := new(metapb.BodyRow)
	found, err := load(v.s, bodyKey(q.BodyId), body)
	if err != nil || !found {
		return new(metapb.BodyPartsAnswer), err
	}
	r := &metapb.BodyPartsAnswer{Body: body}
	from := q.After + 1
	if q.Offset > 0 {
		if from, err = partAt(v.s, q.BodyId, q.Offset); err != nil {
			return nil, err
		}
	}
	r.Parts, r.More, err = partsFrom(v.s, q.BodyId, from, q.Limit)
	return r, err
}

func (v *view) getUpload(q *metapb.GetUploadQuery) (*metapb.GetUploadAnswer, error) {
	b, err := v.bucket(q.Bucket)
	if err != nil {
		return nil, err
	}
	r := &metapb.GetUploadAnswer{Bucket: b}
	if r.Upload, err = v.upload(b, q.Key, q.UploadId); err != nil || r.Upload != nil || len(q.UploadId) != idLen {
		return r, err
	}
	done := new(metapb.CompletedRow)
	found, err := load(v.s, completedKey(q.UploadId), done)
	if found && string(done.BucketId) == string(b.Id) && done.Key == q.Key {
		r.Completed = done
	}
	return r, err
}

// upload returns the row of an open multipart upload, or nil if there is none.
func (v *view) upload(b *metapb.BucketRow, key string, id []byte) (*metapb.UploadRow, error) {
	if len(id) != idLen {
		return nil, nil
	}
	row := new(metapb.UploadRow)
	found, err := load(v.s, uploadKey(b.Id, key, id), row)
	if !found {
		return nil, err
	}
	return row, err
}

func (v *view) listParts(q *metapb.ListPartsQuery) (*metapb.ListPartsAnswer, error) {
	b, err := v.bucket(q.Bucket)
	if err != nil {
		return nil, err
	}
	r := &metapb.ListPartsAnswer{Bucket: b}
	if r.Upload, err = v.upload(b, q.Key, q.UploadId); err != nil || r.Upload == nil || q.Limit == 0 {
		return r, err
	}
	limit := int(min(q.Limit, listLimitMax))
	prefix := tableKey(tableParts, q.UploadId)
	lower := append(binary.BigEndian.AppendUint32(append([]byte(nil), prefix...), q.After), 0)
	err = scan(v.s, lower, prefixEnd(prefix), func(_, value []byte) (bool, error) {
		if len(r.Parts) == limit {
			r.Truncated = true
			return false, nil
		}
		if q.Unencrypted {
			p, err := unencryptedPart(value)
			if p != nil {
				r.Parts = append(r.Parts, p)
			}
			return err == nil, err
		}
		p := new(metapb.PartRow)
		if _, err := decodePartHead(value, p); err != nil { // ListParts does not need the slices
			return false, err
		}
		r.Parts = append(r.Parts, p)
		return true, nil
	})
	return r, err
}

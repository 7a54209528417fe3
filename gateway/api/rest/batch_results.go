package rest

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/go-faster/jx"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// resultEncoder builds the JSON response to a batch, without reflection and without an allocation
// for each operation. Each result has the fields "op" and "key". A get or a delete adds "found". A
// put, a move, and a get that found its key add the fields of an item.
type resultEncoder struct {
	c   *call
	ops []objects.BatchOp
	res *objects.BatchResult

	changes bool     // the batch has other operations than gets
	small   [][]byte // the result of SmallValues, or nil
	left    uint64   // the bytes that further values may have
	w       jx.Writer
}

// encodeResults returns the response to a batch that has been applied, and reads the values of its
// gets. A value that would exceed batchGetBytesMax in total is omitted. A value that cannot be read
// is omitted too if the batch changed data, because an error response would imply that the batch
// had no effect.
func (c *call) encodeResults(ops []objects.BatchOp, res *objects.BatchResult) ([]byte, error) {
	if len(res.GetResults()) != len(ops) {
		return nil, fmt.Errorf("a batch of %d has %d results", len(ops), len(res.GetResults()))
	}
	e := resultEncoder{c: c, ops: ops, res: res, left: c.s.memory.batchGetBytesMax}
	e.changes = slices.ContainsFunc(ops, func(op objects.BatchOp) bool { return !op.Get })
	hasGets := slices.ContainsFunc(ops, func(op objects.BatchOp) bool { return op.Get })
	if store := c.s.objects.Load(); store != nil && hasGets {
		small, release := store.SmallValues(c.ctx(), c.ask(iam.GetObject, ""), ops, res, e.left)
		defer release()
		e.small = small
	}
	e.w.Buf = responseBuffer(e.estimateSize())
	e.w.RawStr(`{"results":[`)
	for i := range ops {
		if i > 0 {
			e.w.Comma()
		}
		if err := e.result(i); err != nil {
			return nil, err
		}
	}
	e.w.RawStr("]}\n")
	return e.w.Buf, nil
}

// estimateSize returns a size that the response exceeds only with version IDs, times to live or
// many escapes.
func (e *resultEncoder) estimateSize() (size int) {
	const resultBytes, objectBytes = 168, 48 // for the names, and for the fields of bounded length
	left := e.left
	for i, r := range e.res.Results {
		size += resultBytes + len(e.ops[i].Key)
		row := r.GetRow()
		if row == nil {
			continue
		}
		size += objectBytes + len(row.GetAttributes().GetContentType())
		if row.Size <= left {
			left -= row.Size
			size += base64.StdEncoding.EncodedLen(int(row.Size))
		}
	}
	return size
}

func (e *resultEncoder) result(i int) error {
	op, r := &e.ops[i], e.res.Results[i]
	e.w.RawStr(`{"op":`)
	e.w.Str(opName(op))
	e.text("key", string(op.Key))
	if op.Get || op.Delete {
		e.name("found")
		e.w.Bool(r.Found)
	} else {
		e.written(op, r.GetPut())
	}
	if op.Get && r.Found {
		if err := e.object(i); err != nil {
			return err
		}
	}
	e.w.ObjEnd()
	return nil
}

func opName(op *objects.BatchOp) string {
	switch {
	case op.Get:
		return "get"
	case op.Delete:
		return "delete"
	case op.From != "":
		return "move"
	}
	return "put"
}

// written adds the object that a put or a move has created.
func (e *resultEncoder) written(op *objects.BatchOp, p *metapb.PutResult) {
	e.summary(p.GetSize(), digest.ETagOf(p.GetEtag(), p.GetEtagParts()), p.GetModifiedMs(), p.GetVersion())
	if op.Put != nil && op.Put.TTL > 0 {
		e.text("expires", isoTime(p.GetModifiedMs()+op.Put.TTL.Milliseconds()))
	}
	if p.GetVersioning() != metapb.Versioning_UNVERSIONED {
		e.text("version", object.VersionID(p))
	}
}

// object adds the object that the get at index i has found.
func (e *resultEncoder) object(i int) error {
	value, omitted, err := e.readValue(i)
	if err != nil {
		return err
	}
	e.left -= uint64(len(value))
	row := e.res.Results[i].Row
	e.summary(row.GetSize(), objects.RowETag(row), row.GetModifiedMs(), row.GetVersion())
	if ms := row.GetExpiresMs(); ms != 0 && e.ops[i].Version == "" {
		e.text("expires", isoTime(ms))
	}
	e.text("content_type", row.GetAttributes().GetContentType())
	switch {
	case omitted != "":
		e.text("value_omitted", omitted)
	case utf8.Valid(value):
		e.name("value")
		writeString(&e.w, value)
	default:
		e.name("value_base64")
		e.w.Base64(value)
	}
	e.text("version", e.ops[i].Version)
	return nil
}

func (e *resultEncoder) readValue(i int) (value []byte, omitted string, err error) {
	if e.small != nil && e.small[i] != nil {
		return e.small[i], "", nil
	}
	op := &e.ops[i]
	value, omitted, err = e.c.valueOf(e.res.Bucket, e.res.Entry(i, string(op.Key)), op.Version, e.left)
	if err != nil && e.changes && e.c.ctx().Err() == nil {
		e.c.Cause = err
		return nil, "could not be read", nil
	}
	return value, omitted, err
}

func (e *resultEncoder) summary(size uint64, etag digest.ETag, modifiedMs int64, revision []byte) {
	e.name("size")
	e.w.UInt64(size)
	e.w.RawStr(`,"etag":"`)
	e.w.Buf = etag.Append(e.w.Buf)
	e.w.RawStr(`","modified":"`)
	e.w.Buf = s3.AppendTime(e.w.Buf, modifiedMs)
	e.w.RawStr(`","revision":"`)
	e.w.Buf = hex.AppendEncode(e.w.Buf, revision)
	e.w.RawStr(`"`)
}

// name begins a field that is not the first of its object.
func (e *resultEncoder) name(name string) {
	b := append(e.w.Buf, `,"`...)
	b = append(b, name...)
	e.w.Buf = append(b, `":`...)
}

// text adds a string field, unless value is empty.
func (e *resultEncoder) text(name, value string) {
	if value != "" {
		e.name(name)
		writeString(&e.w, []byte(value))
	}
}

// writeString writes s with the same escapes as encoding/json, which writes all other responses.
// Package jx differs only for backspace, form feed and invalid UTF-8.
func writeString(w *jx.Writer, s []byte) {
	if bytes.IndexByte(s, '\b') < 0 && bytes.IndexByte(s, '\f') < 0 && utf8.Valid(s) {
		w.ByteStrEscape(s)
		return
	}
	quoted, _ := json.Marshal(string(s)) // a string cannot fail
	w.Raw(quoted)
}

package meta

import (
	"bytes"
	"encoding/binary"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// convertScan is one page of a ConvertibleQuery. A cursor is the number of a part, followed by the
// key of its object's row.
type convertScan struct {
	v       *view
	q       *metapb.ConvertibleQuery
	layout  *metapb.Layout
	rules   map[string][]*metapb.StorageRule // by bucket id
	answer  *metapb.ConvertibleAnswer
	rows    int
	bytes   uint64
	fromKey []byte
	from    uint32 // the part at which the object at fromKey continues
}

func (v *view) convertible(q *metapb.ConvertibleQuery) (_ *metapb.ConvertibleAnswer, err error) {
	s := &convertScan{v: v, q: q, rules: map[string][]*metapb.StorageRule{}, answer: new(metapb.ConvertibleAnswer)}
	if len(q.GetCursor()) > numberLen {
		s.from, s.fromKey = binary.BigEndian.Uint32(q.Cursor), q.Cursor[numberLen:]
	}
	if s.layout, err = v.layout(); err != nil {
		return nil, err
	}
	var bucket []byte
	err = scanTable(v.s, bucketKey(q.GetBucket()), func(_, value []byte) (bool, error) {
		b := new(metapb.BucketRow)
		err := decodeRow(value, b)
		s.rules[string(b.Id)] = b.Storage
		if b.Name == q.GetBucket() {
			bucket = b.Id
		}
		return bucket == nil, err
	})
	if err == nil && q.GetBucket() != "" && bucket == nil {
		err = refuse(errs.NoSuchBucket, "there is no bucket %q", q.Bucket)
	}
	for _, table := range []byte{tablePast, tableObjects, tableVersions} {
		lower := tableKey(table, bucket)
		upper := prefixEnd(lower)
		if bytes.Compare(s.fromKey, lower) > 0 {
			lower = s.fromKey
		}
		if err == nil && s.answer.Next == nil && belowBound(lower, upper) {
			err = scan(v.s, lower, upper, s.visitObject)
		}
	}
	return s.answer, err
}

// endsAt reports whether the page is full, and then makes the next one begin at a part of a row.
func (s *convertScan) endsAt(key []byte, part uint32) bool {
	s.rows++
	enoughBytes := s.q.GetBytes() > 0 && s.bytes >= s.q.Bytes
	if s.rows > listLimitMax || len(s.answer.Runs) >= runMovesMax || enoughBytes {
		s.answer.Next = append(appendNumber(nil, part), key...)
	}
	return s.answer.Next != nil
}

// visitObject calls visitRun for the run of an object, or for those of its parts, with the code
// that the storage rules select for it. A page can end between two parts.
func (s *convertScan) visitObject(key, value []byte) (more bool, err error) {
	var first uint32
	if bytes.Equal(key, s.fromKey) {
		first = s.from
	}
	if s.endsAt(key, first) {
		return false, nil
	}
	past := &metapb.PastRow{Was: new(metapb.ObjectRow)}
	inHistory := key[0] == tablePast
	if inHistory {
		err = decodeRow(value, past)
	} else {
		err = decodeRow(value, past.Was)
	}
	if err != nil {
		return true, err
	}
	o := past.Was
	rules := s.rules[string(key[1:1+bucketIDLen])]
	fallback := object.Storage{Code: object.Code(s.layout.GetCluster().GetDefaultPool())}
	code := object.StorageOf(s.layout, rules, o.GetAttributes().GetStorageClass(), fallback).Code
	if len(o.GetBodyId()) == 0 {
		return true, s.visitRun(key, object.RunOf(o), code, 1, inHistory)
	}
	body := new(metapb.BodyRow)
	if _, err := load(s.v.s, bodyKey(o.BodyId), body); err != nil {
		return false, err
	}
	held := inHistory || len(body.Holds) > 0
	err = scan(s.v.s, partKey(o.BodyId, first), prefixEnd(tableKey(tableParts, o.BodyId)), func(at, value []byte) (bool, error) {
		part := new(metapb.PartRow)
		err := decodeRow(value, part)
		if err != nil || s.endsAt(key, part.Number) {
			return false, err
		}
		s.rows += len(part.Slices)
		for _, slice := range part.Slices {
			if err := s.visitRun(at, object.RunOfSlice(slice), code, body.References, held); err != nil {
				return false, err
			}
		}
		return true, nil
	})
	return s.answer.Next == nil, err
}

// visitRun counts a run of a row, which the given number of objects share.
func (s *convertScan) visitRun(key []byte, run *metapb.Run, code object.Code, sharers uint64, held bool) error {
	if _, differs := layout.RecodeFrom(run, code, int(s.q.GetCodedBytesMin())); !differs {
		return nil
	}
	row := new(metapb.RunRow)
	_, err := load(s.v.s, runKey(run.Base), row)
	_, length := object.StoredRun(run)
	switch sharers = max(1, sharers*row.References); {
	case held || len(row.Holds) > 0:
		s.answer.HeldBytes += length / sharers
	case sharers > 1:
		s.answer.SharedBytes += length / sharers
	default:
		s.bytes += length
		s.answer.Runs = append(s.answer.Runs, &metapb.Convertible{Row: bytes.Clone(key), Run: run, Pool: uint32(code)})
	}
	return err
}

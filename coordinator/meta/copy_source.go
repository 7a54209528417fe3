package meta

import (
	"bytes"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// source resolves what a copy reads: the version it names, refused when it is not the
// one the gateway read.
func (t *txn) source(s *metapb.Source) (*metapb.ObjectRow, error) {
	row, err := t.sourceObject(s)
	if err != nil {
		return nil, err
	}
	if len(s.Expect) > 0 && !bytes.Equal(s.Expect, row.Version) {
		return nil, refuse(errs.SourceChanged, "the source was replaced since it was read")
	}
	if err := t.checkUnchanged(s.Seen, row); err != nil {
		return nil, err
	}
	return row, checkSource(s.Conditions, row)
}

func (t *txn) sourceObject(s *metapb.Source) (*metapb.ObjectRow, error) {
	if s.GetBucket().GetAlias() != "" {
		return t.aliasSource(s)
	}
	b, err := t.bucket(s.GetBucket())
	if err != nil {
		return nil, err
	}
	return t.object(b, s.Key, s.Version)
}

// object finds a version of a key: errs.NoSuchKey, errs.NoSuchVersion,
// errs.DeleteMarker for a named marker.
func (t *txn) object(b *metapb.BucketRow, key, version string) (*metapb.ObjectRow, error) {
	if err := checkKey(key); err != nil {
		return nil, err
	}
	p, err := placeOf(t, b, key, version)
	row := p.row
	switch {
	case err != nil:
		return nil, err
	case version == "" && (row == nil || row.DeleteMarker):
		return nil, refuse(errs.NoSuchKey, "the key does not exist")
	case row == nil:
		return nil, refuse(errs.NoSuchVersion, "the version does not exist")
	case row.DeleteMarker:
		return nil, refuse(errs.DeleteMarker, "the version is a delete marker")
	}
	return row, nil
}

// slicesOf are the pieces of runs that hold length bytes of an object from offset on;
// errs.LimitExceeded when they are more than most.
func (t *txn) slicesOf(o *metapb.ObjectRow, offset, length uint64, most int) ([]*metapb.Slice, error) {
	if offset > o.Size || length > o.Size-offset {
		return nil, refuse(errs.Invalid, "the range ends past the source's %d bytes", o.Size)
	}
	if length == 0 {
		return nil, nil
	}
	if run := object.RunOf(o); run != nil {
		return []*metapb.Slice{object.NewSlice(run, offset, length)}, nil
	}
	var out []*metapb.Slice
	first, err := partAt(t.b, o.BodyId, offset)
	if err != nil {
		return nil, err
	}
	end := offset + length
	err = scan(t.b, partKey(o.BodyId, first), prefixEnd(tableKey(tableParts, o.BodyId)), func(_, v []byte) (bool, error) {
		p := new(metapb.PartRow)
		if err := decodeRow(v, p); err != nil {
			return false, err
		}
		at := p.Offset
		for _, s := range p.Slices {
			if from, to := max(at, offset), min(at+s.Length, end); from < to {
				out = append(out, object.NewSlice(object.RunOfSlice(s), s.Offset+from-at, to-from))
			}
			at += s.Length
		}
		if len(out) > most {
			return false, refuse(errs.LimitExceeded, "the range is in more than %d pieces", most)
		}
		return at < end, nil
	})
	return out, err
}

// checkUnchanged refuses a command that was allowed by what its object was then.
func (t *txn) checkUnchanged(seen []byte, row *metapb.ObjectRow) error {
	if len(seen) == 0 {
		return nil
	}
	if !bytes.Equal(seen, object.Seen(row)) {
		return refuse(errs.SourceChanged, "the object has another owner, ACL or tags since it was read")
	}
	return t.announceLevel()
}

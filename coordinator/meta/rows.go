package meta

import (
	"cmp"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// getter is a source of single rows, such as a transaction, a snapshot or a batch.
type getter interface {
	Get(dst, key []byte) (value []byte, found bool, err error)
}

var marshal = proto.MarshalOptions{Deterministic: true}

// load decodes the row at key into m, and reports whether the row exists.
func load(r getter, key []byte, m proto.Message) (found bool, err error) {
	v, found, err := r.Get(nil, key)
	if err != nil || !found {
		return false, err
	}
	return true, decodeRow(v, m)
}

// loadObject returns the ObjectRow of a key, or nil if there is none.
func loadObject(r getter, key []byte) (*metapb.ObjectRow, error) {
	v, found, err := r.Get(nil, key)
	if err != nil || !found {
		return nil, err
	}
	row := new(metapb.ObjectRow)
	return row, decodeRow(v, row)
}

func decodeRow(v []byte, m proto.Message) error {
	if err := proto.Unmarshal(v, m); err != nil {
		return errs.WrapKind("meta.decodeRow", errs.Corrupt, err)
	}
	return nil
}

// scan calls f for each row with lower <= key < upper, until f returns false or an error. The key
// and value are valid only during the call.
func scan(r kv.Reader, lower, upper []byte, f func(key, value []byte) (more bool, err error)) (err error) {
	it, err := r.Iter(lower, upper)
	if err != nil {
		return err
	}
	defer func() {
		err = cmp.Or(err, it.Close())
	}()
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.Value()
		if err != nil {
			return err
		}
		if more, err := f(it.Key(), v); err != nil || !more {
			return err
		}
	}
	return nil
}

// scanTable is scan for all keys that begin with prefix.
func scanTable(r kv.Reader, prefix []byte, f func(key, value []byte) (more bool, err error)) error {
	return scan(r, prefix, prefixEnd(prefix), f)
}

// fieldPartSlices is the protobuf field number of PartRow.slices.
const fieldPartSlices = 6

// decodePartHead decodes a PartRow without its slices, and returns their number. A part can have
// thousands of slices, which take ten times their stored size when decoded.
func decodePartHead(v []byte, p *metapb.PartRow) (slices int, err error) {
	head := make([]byte, 0, min(len(v), 128))
	for len(v) > 0 {
		field, _, n := protowire.ConsumeField(v)
		switch {
		case n < 0:
			return 0, errs.WrapKind("meta.decodePartHead", errs.Corrupt, protowire.ParseError(n))
		case field == fieldPartSlices:
			slices++
		default:
			head = append(head, v[:n]...)
		}
		v = v[n:]
	}
	return slices, decodeRow(head, p)
}

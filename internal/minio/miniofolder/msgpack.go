package miniofolder

import (
	"errors"
	"iter"

	"github.com/tinylib/msgp/msgp"
)

var errMalformed = errors.New("the metadata is malformed")

// decoder reads MessagePack. It keeps its first error, and returns zero values after it and for
// nil. It never allocates by a length from the input.
type decoder struct {
	rest []byte
	err  error
}

func decode[T any](d *decoder, read func([]byte) (T, []byte, error)) (zero T) {
	if d.err != nil {
		return zero
	}
	if msgp.IsNil(d.rest) {
		d.rest = d.rest[1:]
		return zero
	}
	value, rest, err := read(d.rest)
	if err != nil {
		d.err = errMalformed
		return zero
	}
	d.rest = rest
	return value
}

func (d *decoder) require(ok bool) {
	if !ok && d.err == nil {
		d.err = errMalformed
	}
}

func (d *decoder) int() int64 { return decode(d, msgp.ReadInt64Bytes) }

// bytes reads a string or a bin. The result aliases the input.
func (d *decoder) bytes() []byte { return decode(d, msgp.ReadMapKeyZC) }

func (d *decoder) uuid() (id [16]byte) {
	b := d.bytes()
	d.require(len(b) == len(id))
	copy(id[:], b)
	return id
}

// fieldsMax limits a map. The largest holds user metadata, of which MinIO allows 2 KiB.
const fieldsMax = 4096

// fields returns the names in a map. The caller must read or skip each value.
func (d *decoder) fields() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		n := decode(d, msgp.ReadMapHeaderBytes)
		for d.require(n <= fieldsMax); n > 0 && d.err == nil && yield(d.bytes()); n-- {
		}
	}
}

// array reads an array of at most limit elements.
func array[T any](d *decoder, limit uint32, element func() T) (all []T) {
	n := decode(d, msgp.ReadArrayHeaderBytes)
	for d.require(n <= limit); n > 0 && d.err == nil; n-- {
		all = append(all, element())
	}
	return all
}

// skip skips a value. msgp.Skip alone would recurse up to 100,000 levels deep.
func (d *decoder) skip() {
	for left := int64(1); left > 0 && d.err == nil; left-- {
		switch msgp.NextType(d.rest) {
		case msgp.MapType:
			left += 2 * int64(decode(d, msgp.ReadMapHeaderBytes))
		case msgp.ArrayType:
			left += int64(decode(d, msgp.ReadArrayHeaderBytes))
		default:
			rest, err := msgp.Skip(d.rest)
			d.rest = rest
			d.require(err == nil)
		}
	}
}

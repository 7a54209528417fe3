package tablemeta

import (
	"errors"
	"hash/maphash"
	"slices"

	"github.com/go-faster/jx"
)

// hashSeed is random, so that a client cannot construct values with the same hash.
var hashSeed = maphash.MakeSeed()

var errTooDeep = errors.New("too many levels")

// contentHash identifies a schema, partition spec, sort order or view version regardless of its id
// and time. An empty array equals an absent field, because clients write either.
func (o *object) contentHash(idField string) uint64 {
	var sum uint64
	for _, f := range o.fields {
		if slices.Contains([]string{idField, "timestamp-ms"}, f.name) || string(f.raw) == "[]" {
			continue
		}
		h, err := hashField(jx.DecodeBytes(f.raw), []byte(f.name), 0)
		o.checkSyntax(f.name, err)
		sum += h
	}
	return sum
}

// hashValue reads a JSON value of at most depthMax levels. Its hash does not depend on white space,
// escapes, the order of fields, or fields that are null.
func hashValue(d *jx.Decoder, depth int) (uint64, error) {
	if depth > depthMax {
		return 0, errTooDeep
	}
	var (
		sum  uint64
		text []byte
		err  error
	)
	kind := d.Next()
	switch kind {
	case jx.Object:
		err = d.ObjBytes(func(d *jx.Decoder, name []byte) error {
			h, err := hashField(d, name, depth+1)
			sum += h
			return err
		})
	case jx.Array:
		err = d.Arr(func(d *jx.Decoder) error {
			h, err := hashValue(d, depth+1)
			sum = mix(sum, h)
			return err
		})
	case jx.String:
		text, err = d.StrBytes()
	default:
		text, err = d.Raw()
	}
	return mix(uint64(kind), sum+maphash.Bytes(hashSeed, text)), err
}

func hashField(d *jx.Decoder, name []byte, depth int) (uint64, error) {
	if d.Next() == jx.Null {
		return 0, d.Null()
	}
	h, err := hashValue(d, depth)
	return mix(maphash.Bytes(hashSeed, name), h), err
}

func mix(a, b uint64) uint64 { return maphash.Comparable(hashSeed, [2]uint64{a, b}) }

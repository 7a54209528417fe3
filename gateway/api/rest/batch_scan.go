package rest

import (
	"bytes"
	"errors"
	"io"

	"github.com/go-faster/jx"
)

var errUnusualBatch = errors.New("the batch needs decodeBatch")

// scanBatch parses the batches that programs usually send, seven times as fast as decodeBatch:
// those whose fields all have lowercase names and string values. It returns an error for any other
// text, which may still be a valid batch. text must have passed checkText. The result does not
// refer to it.
func scanBatch(text []byte) (list []batchOp, err error) {
	// Braces within strings make the capacity larger than needed.
	list = make([]batchOp, 0, min(bytes.Count(text, []byte("{")), batchOpsMax))
	scanOp := func(d *jx.Decoder) error {
		if len(list) == batchOpsMax {
			return errUnusualBatch
		}
		list = append(list, batchOp{})
		return d.ObjBytes(list[len(list)-1].scanField)
	}
	fields := 0
	scanOpsField := func(d *jx.Decoder, name []byte) error {
		fields++
		if string(name) != "ops" || fields > 1 {
			return errUnusualBatch
		}
		return d.Arr(scanOp)
	}
	d := jx.DecodeBytes(text)
	if d.Next() == jx.Object {
		err = d.ObjBytes(scanOpsField)
	} else {
		err = d.Arr(scanOp)
	}
	if err != nil {
		return nil, err
	}
	if len(list) == 0 || !atEnd(d) {
		return nil, errUnusualBatch
	}
	return list, nil
}

// atEnd reports whether only white space is left. Next cannot tell the end from an invalid byte,
// and Skip cannot tell it from some truncated values.
func atEnd(d *jx.Decoder) bool {
	return d.Next() == jx.Invalid && errors.Is(d.Skip(), io.EOF)
}

func (in *batchOp) scanField(d *jx.Decoder, name []byte) error {
	value, err := d.Str()
	if err != nil {
		return err
	}
	switch string(name) {
	case "op":
		in.Op = value
	case "key":
		in.Key = value
	case "from":
		in.From = value
	case "value":
		in.Value = new(value)
	case "value_base64":
		in.ValueBase64 = new(value)
	case "content_type":
		in.ContentType = value
	case "if_match":
		in.IfMatch = new(value)
	case "if_none_match":
		in.IfNoneMatch = new(value)
	case "if_revision":
		in.IfRevision = new(value)
	case "ttl":
		in.TTL = new(value)
	case "version":
		in.Version = new(value)
	default:
		return errUnusualBatch
	}
	return nil
}

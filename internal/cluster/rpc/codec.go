package rpc

import (
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
)

// codec is the gRPC codec of this package. It passes blob frames through unchanged, and encodes
// other messages as protobuf. Both ends force this codec, so the content type that a caller sends
// has no effect.
type codec struct{}

var _ encoding.CodecV2 = codec{}

// Name returns the name of gRPC's default codec, so that the traffic looks like ordinary gRPC.
func (codec) Name() string { return "proto" }

// outFrame is a frame to be sent. Its buffer comes from the pool and starts with the header.
// codec.Marshal passes ownership of the buffer to gRPC.
type outFrame struct {
	buf *[]byte
}

// newOutFrame returns a frame with room for n bytes of blob data.
func newOutFrame(n int) outFrame { return outFrame{buffers.Get(frameHeaderLen + n)} }

// data returns the part of the frame's buffer that follows the header.
func (f outFrame) data() []byte { return (*f.buf)[frameHeaderLen:] }

// setHeader truncates the frame to n bytes of data, whose checksum is crc, and writes its header.
func (f outFrame) setHeader(h frameHeader, n int, crc uint32) {
	*f.buf = (*f.buf)[:frameHeaderLen+n]
	h.length, h.crc = uint32(n), crc
	h.put((*f.buf)[:frameHeaderLen])
}

// drop returns the buffer of a frame that will not be sent to the pool.
func (f outFrame) drop() { buffers.Put(f.buf) }

// inFrame is a received frame. Its data stays in gRPC's buffers, to which it holds references until
// free is called.
type inFrame struct {
	frameHeader
	pieces mem.BufferSlice
	skip   int // bytes of pieces[0] that belong to the header
}

// appendTo appends the slices that hold the frame's data to list, and verifies their checksum. The
// slices are valid until free is called.
func (f *inFrame) appendTo(list [][]byte) ([][]byte, error) {
	crc := uint32(0)
	for i, p := range f.pieces {
		b := p.ReadOnlyData()
		if i == 0 {
			b = b[f.skip:]
		}
		if len(b) == 0 {
			continue
		}
		crc = crc32c.Update(crc, b)
		list = append(list, b)
	}
	return list, f.check(crc)
}

// copyTo copies the frame's data to dst, which must be long enough, and verifies the checksum of
// the copy.
func (f *inFrame) copyTo(dst []byte) error {
	crc, n := uint32(0), 0
	for i, p := range f.pieces {
		b := p.ReadOnlyData()
		if i == 0 {
			b = b[f.skip:]
		}
		c := copy(dst[n:], b)
		crc = crc32c.Update(crc, dst[n:n+c])
		n += c
	}
	return f.check(crc)
}

func (f *inFrame) check(crc uint32) error {
	if crc != f.crc {
		return errs.E("rpc.frame", errs.Corrupt, "blob %s was corrupted in transit", f.id)
	}
	return nil
}

// free releases the frame's references to gRPC's buffers.
func (f *inFrame) free() {
	f.pieces.Free()
	f.pieces = nil
}

// Marshal encodes v. If v is an outFrame, gRPC takes ownership of its buffer.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	switch m := v.(type) {
	case outFrame:
		return mem.BufferSlice{mem.NewBuffer(m.buf, &buffers)}, nil
	case mem.Buffer: // encoded frames; the sender keeps its own reference
		m.Ref()
		return mem.BufferSlice{m}, nil
	case *outCall:
		return m.marshal()
	case proto.Message:
		b := buffers.Get(proto.Size(m))
		out, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend((*b)[:0], m)
		if err != nil {
			buffers.Put(b)
			return nil, err
		}
		*b = out
		return mem.BufferSlice{mem.NewBuffer(b, &buffers)}, nil
	}
	return nil, errs.E("rpc.codec", errs.Other, "can't send a %T", v)
}

// Unmarshal decodes data into v. The data of an inFrame is not copied, but stays in gRPC's buffers.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	switch m := v.(type) {
	case *inFrame:
		return m.unmarshal(data)
	case *inCall:
		return m.unmarshal(data)
	case *inFrames:
		return m.unmarshal(data)
	case proto.Message:
		if len(data) == 1 {
			return proto.Unmarshal(data[0].ReadOnlyData(), m)
		}
		b := data.MaterializeToBuffer(&buffers)
		defer b.Free()
		return proto.Unmarshal(b.ReadOnlyData(), m)
	}
	return errs.E("rpc.codec", errs.Other, "can't receive a %T", v)
}

func (f *inFrame) unmarshal(data mem.BufferSlice) error {
	var header [frameHeaderLen]byte
	got, first := 0, len(data)
	for i, p := range data {
		b := p.ReadOnlyData()
		n := copy(header[got:], b)
		if got += n; got == frameHeaderLen {
			first, f.skip = i, n
			break
		}
	}
	h, err := parseFrameHeader(header[:got])
	if err != nil {
		return err
	}
	if data.Len() != frameHeaderLen+int(h.length) {
		return errs.E("rpc.frame", errs.Invalid, "%d bytes in a frame of %d", data.Len()-frameHeaderLen, h.length)
	}
	f.frameHeader, f.pieces = h, append(f.pieces[:0], data[first:]...)
	f.pieces.Ref()
	return nil
}

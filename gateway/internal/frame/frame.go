// Package frame is the format of compressed object data. Pure.
//
//	stream = frame ... | offset of each frame in the stream (u64) ...
//	frame  = length of data (u32; bit 31: data is not compressed) | number of the frame (u32) | data
//
// Numbers are little-endian. Each frame holds 256 KiB of the body, the last one the rest. Its data
// is one zstd frame with a checksum, or the bytes themselves. Frames are independent, so a range is
// read by looking up two offsets.
package frame

import (
	"encoding/binary"
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"

	"minikv/internal/errs"
	"minikv/internal/object"
)

const rawFlag = 1 << 31

// Header precedes the data of a frame.
type Header struct {
	Length int  // of the data
	Raw    bool // the data is not compressed
}

// Append appends the header of the frame with that number.
func (h Header) Append(b []byte, number uint64) []byte {
	length := uint32(h.Length)
	if h.Raw {
		length |= rawFlag
	}
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, length), uint32(number))
}

// ParseHeader reads the header of the frame with that number, which holds size bytes of the body.
// Errors: errs.Corrupt.
func ParseHeader(b []byte, number uint64, size int) (Header, error) {
	if len(b) == object.FrameHeaderBytes && binary.LittleEndian.Uint32(b[4:]) == uint32(number) {
		word := binary.LittleEndian.Uint32(b)
		h := Header{Length: int(word &^ rawFlag), Raw: word&rawFlag != 0}
		if h.Raw && h.Length == size || !h.Raw && h.Length > 0 && h.Length < size {
			return h, nil
		}
	}
	return Header{}, errs.E("frame.ParseHeader", errs.Corrupt, "the header of compressed frame %d is damaged", number)
}

// compressor is an encoder and its output buffer.
type compressor struct {
	zstd *zstd.Encoder
	out  []byte
}

// Codec compresses and decompresses frames. It allocates its memory at the first use. Safe for
// concurrent use.
type Codec struct {
	compressors chan *compressor // one for each processor, which bounds their memory of about 1 MiB each
	decoder     func() *zstd.Decoder
}

// NewCodec returns a Codec.
func NewCodec() *Codec {
	c := &Codec{compressors: make(chan *compressor, runtime.GOMAXPROCS(0)), decoder: sync.OnceValue(newDecoder)}
	for range cap(c.compressors) {
		c.compressors <- new(compressor)
	}
	return c
}

// Compress compresses the bytes of one frame, unless that saves less than an eighth. It calls use
// with the result, which is valid during the call, and reports whether it did.
func (codec *Codec) Compress(body []byte, use func(data []byte)) bool {
	c := <-codec.compressors
	defer func() { codec.compressors <- c }()
	if c.zstd == nil {
		c.zstd = must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithWindowSize(object.FrameBytes), zstd.WithEncoderCRC(true), zstd.WithAllLitEntropyCompression(true)))
	}
	c.out = c.zstd.EncodeAll(body, c.out[:0])
	if len(c.out) >= len(body)-len(body)/8 {
		return false
	}
	use(c.out)
	return true
}

func newDecoder() *zstd.Decoder {
	return must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecodeAllCapLimit(true),
		zstd.WithDecoderMaxMemory(object.FrameBytes), zstd.WithDecoderMaxWindow(object.FrameBytes)))
}

// Decompress fills body from the data of a compressed frame. Errors: errs.Corrupt.
func (codec *Codec) Decompress(body, data []byte) error {
	const op = "frame.Decompress"
	out, err := codec.decoder().DecodeAll(data, body[:0:len(body)])
	switch {
	case err != nil:
		return errs.WrapKind(op, errs.Corrupt, err)
	case len(out) != len(body):
		return errs.E(op, errs.Corrupt, "a compressed frame holds %d bytes, not %d", len(out), len(body))
	case len(out) > 0 && &out[0] != &body[0]:
		copy(body, out)
	}
	return nil
}

// must is for constructors that fail only on invalid options.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

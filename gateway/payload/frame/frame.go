// Package frame implements the format of compressed object data. It does no I/O. Header encodes the
// header of a frame, and Codec compresses and decompresses its data.
//
//	stream = frame ... | offset of each frame in the stream (u64) ...
//	frame  = length of data (u32; bit 31: data is not compressed) | number of the frame (u32) | data
//
// Numbers are little-endian. Each frame holds 256 KiB of the body, except that the last one holds
// the rest. A frame's data is either one zstd frame with a checksum, or the uncompressed bytes.
// Frames are independent, so reading a range requires looking up only two offsets.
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
	Length int  // length of the frame's data in bytes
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

// ParseHeader parses the header of the frame with the given number, which holds size bytes of the
// body. It returns errs.Corrupt if the header does not match the number and the size.
func ParseHeader(b []byte, number uint64, size int) (Header, error) {
	if len(b) == object.FrameHeaderBytes && binary.LittleEndian.Uint32(b[4:]) == uint32(number) {
		word := binary.LittleEndian.Uint32(b)
		h := Header{Length: int(word &^ rawFlag), Raw: word&rawFlag != 0}
		validRaw := h.Raw && h.Length == size
		validCompressed := !h.Raw && h.Length > 0 && h.Length < size
		if validRaw || validCompressed {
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

// Codec compresses and decompresses frames. It allocates its memory on first use, and is safe for
// concurrent use.
type Codec struct {
	// compressors holds one compressor for each CPU. That limits their memory, which is about 1 MiB
	// each.
	compressors chan *compressor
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

// Compress compresses the bytes of one frame, and reports whether that saved more than an eighth.
// If so, it calls use with the result, which is valid only during that call.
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

// Decompress decompresses the data of a frame into body. It returns errs.Corrupt if the data is
// damaged or does not have exactly len(body) bytes when decompressed.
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

// must panics if err is not nil. It is for constructors that fail only on invalid options.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

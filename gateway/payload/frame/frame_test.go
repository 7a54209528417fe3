package frame

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
)

var codec = NewCodec()

func compressed(body []byte) (data []byte) {
	codec.Compress(body, func(d []byte) { data = bytes.Clone(d) })
	return data
}

func TestHeaders(t *testing.T) {
	b := Header{Length: 0x1234, Raw: true}.Append(nil, 7)
	require.Equal(t, "3412008007000000", hex.EncodeToString(b))
	h, err := ParseHeader(b, 7, 0x1234)
	require.NoError(t, err)
	require.Equal(t, Header{Length: 0x1234, Raw: true}, h)
	_, err = ParseHeader(b, 8, 0x1234)
	require.True(t, errs.Is(err, errs.Corrupt), "the header of another frame")
	_, err = ParseHeader(b, 7, 0x1235)
	require.True(t, errs.Is(err, errs.Corrupt), "a raw frame of another length")
}

func TestCompressRequiresSavingAnEighth(t *testing.T) {
	noise := make([]byte, object.FrameBytes)
	rand.NewChaCha8([32]byte{}).Read(noise)
	require.Nil(t, compressed(noise))
	require.NotNil(t, compressed([]byte(hex.EncodeToString(noise[:len(noise)/2]))), "text without repetitions")
	clear(noise[:len(noise)/10])
	require.Nil(t, compressed(noise), "a tenth is not worth it")
}

func TestADamagedFrameIsNeverAccepted(t *testing.T) {
	body := bytes.Repeat([]byte("a line of a log file, 0123456789\n"), 200)
	data, got := compressed(body), make([]byte, len(body))
	for bit := range 8 * len(data) {
		damaged := bytes.Clone(data)
		damaged[bit/8] ^= 1 << (bit % 8)
		if codec.Decompress(got, damaged) == nil {
			require.Equal(t, body, got, "bit %d", bit)
		}
	}
}

func TestAFrameCannotExpandBeyondItsBody(t *testing.T) {
	// bomb is a zstd frame that declares no content size, has a window of 128 KiB, and expands to 7.3
	// GiB of one repeated byte.
	bomb := append([]byte{0x28, 0xb5, 0x2f, 0xfd, 0, 7 << 3}, bytes.Repeat([]byte{2, 0, 0x10, 'x'}, 60_000)...)
	bomb = append(bomb, 1, 0, 0)
	body := make([]byte, object.FrameBytes)
	require.NoError(t, codec.Decompress(body, append(bomb[:14:14], 1, 0, 0)), "two of its blocks are a valid frame")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	require.True(t, errs.Is(codec.Decompress(body, bomb), errs.Corrupt))
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(16<<20))
}

func FuzzFrames(f *testing.F) {
	text := bytes.Repeat([]byte("minikv "), 100)
	f.Add(text, uint16(0))
	f.Add(compressed(text), uint16(len(text)))
	f.Add(compressed(make([]byte, object.FrameBytes)), uint16(100))
	f.Fuzz(func(t *testing.T, b []byte, size uint16) {
		if h, err := ParseHeader(b[:min(len(b), object.FrameHeaderBytes)], 0, int(size)); err == nil {
			require.LessOrEqual(t, h.Length, int(size))
		}
		room := make([]byte, int(size)+64)
		_ = codec.Decompress(room[:size], b)
		require.Equal(t, make([]byte, 64), room[size:], "bytes behind the body were written")

		body := b[:min(len(b), object.FrameBytes)]
		if data := compressed(body); data != nil {
			got := make([]byte, len(body))
			require.NoError(t, codec.Decompress(got, data))
			require.Equal(t, body, got)
		}
	})
}

package keystream

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"encoding/binary"
	"io"
	"slices"

	"github.com/minio/sha256-simd"

	"minikv/internal/errs"
)

// A frame is a big-endian uint32 length, that many bytes, and their GMAC. The nonce is the frame's
// number, so frames cannot be reordered or left out.
const (
	lengthBytes = 4
	tagBytes    = 16
	// frameBytesMax is the size of a whole frame, which each side buffers.
	frameBytesMax = 128 << 10
)

// Secret is what the key of the frames' tags is derived from. Each body needs a new Salt.
type Secret struct{ SecretKey, Salt string }

// tagger computes the tags of consecutive frames.
type tagger struct {
	gcm    cipher.AEAD
	frames uint64
}

func newTagger(s Secret) tagger {
	mac := hmac.New(sha256.New, []byte(s.SecretKey))
	mac.Write([]byte(Call + "\n" + s.Salt))
	block, _ := aes.NewCipher(mac.Sum(nil)) // The key has the right length.
	gcm, _ := cipher.NewGCM(block)          // AES has the right block size.
	return tagger{gcm: gcm}
}

func (t *tagger) next(data []byte) []byte {
	var nonce [12]byte
	binary.BigEndian.PutUint64(nonce[:], t.frames)
	t.frames++
	return t.gcm.Seal(nil, nonce[:], nil, data)
}

type frameWriter struct {
	tagger
	w     io.Writer
	frame []byte
}

// copyN writes the next n bytes of r as frames.
func (f *frameWriter) copyN(r io.Reader, n int64) error {
	for n > 0 {
		length := int(min(n, frameBytesMax-lengthBytes-tagBytes))
		f.frame = slices.Grow(f.frame[:0], lengthBytes+length+tagBytes)[:lengthBytes+length]
		binary.BigEndian.PutUint32(f.frame, uint32(length))
		data := f.frame[lengthBytes:]
		if _, err := io.ReadFull(r, data); err != nil {
			return err
		}
		if _, err := f.w.Write(append(f.frame, f.next(data)...)); err != nil {
			return err
		}
		n -= int64(length)
	}
	return nil
}

// frameReader returns the bytes of frames, each only after its tag is verified.
type frameReader struct {
	tagger
	r             io.Reader
	frame, unread []byte
	err           error
}

var errChanged = errs.E(op, errs.InvalidRequest, "the body was changed on its way, or was not made with the caller's secret key")

func (f *frameReader) Read(p []byte) (int, error) {
	for len(f.unread) == 0 && f.err == nil {
		f.unread, f.err = f.readFrame()
	}
	n := copy(p, f.unread)
	f.unread = f.unread[n:]
	return n, f.err
}

func (f *frameReader) readFrame() ([]byte, error) {
	var length uint32
	if err := binary.Read(f.r, binary.BigEndian, &length); err != nil {
		return nil, err
	}
	if length > frameBytesMax {
		return nil, errChanged
	}
	f.frame = slices.Grow(f.frame[:0], int(length)+tagBytes)[:length+tagBytes]
	if _, err := io.ReadFull(f.r, f.frame); err != nil {
		return nil, err
	}
	if !hmac.Equal(f.frame[length:], f.next(f.frame[:length])) {
		return nil, errChanged
	}
	return f.frame[:length], nil
}

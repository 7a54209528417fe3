// Package seal encrypts and decrypts object data (encryption at rest). Pure.
//
//	key of a body = HKDF-SHA256(key, salt of the body, what else is bound to it)
//	stored        = blocks of 64 KiB: 65,520 bytes by AES-256-GCM | tag (16)
//	nonce         = 0 (4) | number of the blob in the run (4) | number of the block in the blob (4)
//
// Each body has a salt of its own, which is made in one place, New, when the body is read. Nothing
// seals twice under one salt: retries and moves take the sealed bytes along. So no nonce repeats
// under a key. A block opens only in its place, and how many there are is known from the metadata:
// blocks that were exchanged, repeated or cut off do not pass.
package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/subtle"
	"encoding/binary"

	"github.com/minio/sha256-simd"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// KeyLen is the length of keys, in bytes.
const KeyLen = 32

const saltLen = 16

// Key seals any number of bodies.
type Key struct {
	ID      []byte // of a DataKeyRow; nil: the client brings the key
	Secret  []byte // of KeyLen bytes
	Context string // bound to the bodies
}

// New begins a body: how it is told with which key it was sealed, and the cipher.
func (k *Key) New() (*metapb.Cipher, *Cipher, error) {
	how := &metapb.Cipher{Salt: make([]byte, saltLen), Key: k.ID}
	rand.Read(how.Salt) // never fails
	c, err := k.Open(how)
	return how, c, err
}

// Open is the cipher of a body that was sealed with the key.
func (k *Key) Open(how *metapb.Cipher) (*Cipher, error) {
	const op = "seal.Open"
	if len(k.Secret) != KeyLen || len(how.GetSalt()) != saltLen {
		return nil, errs.E(op, errs.Corrupt, "a key of %d bytes and a salt of %d", len(k.Secret), len(how.GetSalt()))
	}
	key, err := hkdf.Key(sha256.New, k.Secret, how.Salt, "minikv body\x00"+k.Context, KeyLen)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	a, err := cipher.NewGCM(block)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	return &Cipher{a}, nil
}

// Cipher seals and opens the blocks of one body. Safe for concurrent use.
type Cipher struct{ aead cipher.AEAD }

func nonce(blob, block uint32) []byte {
	n := make([]byte, 12)
	binary.BigEndian.PutUint32(n[4:], blob)
	binary.BigEndian.PutUint32(n[8:], block)
	return n
}

// Seal encrypts the blocks of a piece of a blob: p begins with their bytes and ends with room for
// their tags. It gives the number of the block that follows.
func (c *Cipher) Seal(p []byte, blob, block uint32) uint32 {
	const stored = object.SealedBlockBytes + object.SealTagBytes
	blocks := (len(p) + stored - 1) / stored
	plain := p[:len(p)-blocks*object.SealTagBytes]
	for i := blocks - 1; i >= 0; i-- { // the last first: each moves behind the tags of those before it
		from := plain[i*object.SealedBlockBytes:]
		plain = plain[:len(plain)-len(from)]
		to := p[i*stored:][:len(from)]
		copy(to, from)
		c.aead.Seal(to[:0], nonce(blob, block+uint32(i)), to, nil)
	}
	return block + uint32(blocks)
}

// Open decrypts whole blocks into dst, one after the other. They lie behind dst by at least a
// block, or there is one, and it begins where dst does. errs.Corrupt: they are not what was sealed.
func (c *Cipher) Open(dst, sealed []byte, blob, block uint32) error {
	for len(sealed) > 0 {
		b := sealed[:min(len(sealed), object.SealedBlockBytes+object.SealTagBytes)]
		n := len(b) - object.SealTagBytes
		if n <= 0 || n > len(dst) {
			return errs.E("seal.Open", errs.Corrupt, "a block of %d bytes", len(b))
		}
		if _, err := c.aead.Open(dst[:0:n], nonce(blob, block), b, nil); err != nil {
			return errs.E("seal.Open", errs.Corrupt, "cannot decrypt block %d of blob %d: it was modified or misplaced", block, blob)
		}
		dst, sealed, block = dst[n:], sealed[len(b):], block+1
	}
	return nil
}

// Mark is what is kept of a client's key: it tells whether another one is the same, and no more.
func Mark(key []byte) []byte {
	salt := make([]byte, saltLen)
	rand.Read(salt) // never fails
	return saltedMAC(salt, key)
}

func saltedMAC(salt, key []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte("minikv key of a customer\x00"))
	h.Write(salt)
	return h.Sum(salt[:saltLen:saltLen])
}

// Marked says whether a mark was made of the key.
func Marked(m, key []byte) bool {
	return len(m) > saltLen && subtle.ConstantTimeCompare(m, saltedMAC(m[:saltLen], key)) == 1
}

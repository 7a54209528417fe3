package backuprepo

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"io"
	"os"
	"strings"
	"sync/atomic"

	"golang.org/x/text/unicode/norm"

	"minikv/internal/argon"
	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/textenc"
)

// A key file has these fields, with their lengths in bytes. Numbers are big-endian. The checksum
// tells damage from a wrong passphrase.
//
//	"mkvrepo" | format 1 | flags 1 | passes 1 | KiB of memory 4 | salt 16 | sealed key 60 | CRC32C 4
const (
	keyMagic     = "mkvrepo"
	keyLen       = 32
	keyHeaderLen = 30
	keyFileLen   = keyHeaderLen + keyLen + sealOverhead + 4
	keyFileMax   = 4 << 10 // of any format

	flagSingleWriter = 1
)

// The cost of Argon2id for a new repository, which must fit into a small container, and the highest
// cost that a key file may demand.
const (
	keyPasses, keyPassesMax = 6, 32
	keyMemory, keyMemoryMax = 32 << 10, 1 << 20
)

// The limits of a passphrase, in characters and in bytes.
const passphraseMin, passphraseBytesMax = 12, 4 << 10

// ReadPassphrase returns the passphrase in a file. The file's encoding and line endings, white
// space around the text, and the Unicode normal form do not matter, so that a passphrase that is
// typed again on another system is the same.
func ReadPassphrase(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", errs.E("", errs.Invalid, "cannot read the passphrase: %v", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, passphraseBytesMax+1))
	if err != nil {
		return "", errs.E("", errs.Invalid, "cannot read the passphrase: %v", err)
	}
	decoded, err := textenc.Decode(file, b)
	text := strings.TrimSpace(strings.ReplaceAll(string(decoded), "\r\n", "\n"))
	if len(b) > passphraseBytesMax || (err == nil && text == "") {
		return "", errs.E("", errs.Invalid, "%s must contain a passphrase of at most %d bytes", file, passphraseBytesMax)
	}
	if err != nil {
		return "", errs.WrapKind("", errs.Invalid, err)
	}
	return norm.NFC.String(text), nil
}

// keyFile is the content of a key file that checkKeyFile has accepted.
type keyFile []byte

func newKeyFile(key []byte, passphrase string, flags byte, memory uint32) keyFile {
	k := make(keyFile, keyHeaderLen)
	copy(k, keyMagic)
	k[7] = Format
	k[8] = flags
	k[9] = keyPasses
	binary.BigEndian.PutUint32(k[10:], memory)
	rand.Read(k[14:]) // never fails
	k = append(k, k.wrapper(passphrase).seal(nil, key, k)...)
	return binary.BigEndian.AppendUint32(k, crc32c.Checksum(k))
}

func (k keyFile) singleWriter() bool { return k[8]&flagSingleWriter != 0 }
func (k keyFile) passes() uint32     { return uint32(k[9]) }
func (k keyFile) memory() uint32     { return binary.BigEndian.Uint32(k[10:]) }

func checkKeyFile(name string, k keyFile) error {
	end := len(k) - 4
	switch {
	case end <= len(keyMagic) || !bytes.HasPrefix(k, []byte(keyMagic)) || crc32c.Checksum(k[:end]) != binary.BigEndian.Uint32(k[end:]):
		return errDamaged(name)
	case k[7] > Format:
		return errNewer(int(k[7]), Format)
	case len(k) != keyFileLen || k.passes() == 0 || k.passes() > keyPassesMax || k.memory() > keyMemoryMax:
		return errDamaged(name)
	}
	return nil
}

func errNewer(format, known int) error {
	return errs.E("", errs.Unsupported, "the repository has format %d; this minikv reads formats up to %d: use a newer minikv", format, known)
}

func errDamaged(name string) error { return errs.E("", errs.Corrupt, "%s is damaged", name) }

// derivedKey is the result of Argon2 for the header of a key file and a passphrase.
type derivedKey struct {
	header, passphrase string
	wrapper            sealer
}

// lastDerived spares a server that opens its repository for every backup the memory of Argon2,
// which it may not have while it is busy.
var lastDerived atomic.Pointer[derivedKey]

func (k keyFile) wrapper(passphrase string) sealer {
	header := string(k[:keyHeaderLen])
	if d := lastDerived.Load(); d != nil && d.header == header && d.passphrase == passphrase {
		return d.wrapper
	}
	// The key is derived even if memory stays short, because an error would count as a wrong
	// passphrase.
	_ = memlimit.Reserve(context.Background(), int64(k.memory())<<10)
	wrapper := newSealer(argon.Key(passphrase, k[14:keyHeaderLen], k.passes(), k.memory(), 4, keyLen))
	lastDerived.Store(&derivedKey{header, passphrase, wrapper})
	return wrapper
}

// unwrap returns the repository's key, and reports whether the passphrase is right.
func (k keyFile) unwrap(passphrase string) ([]byte, bool) {
	return k.wrapper(passphrase).open(bytes.Clone(k[keyHeaderLen:len(k)-4]), k[:keyHeaderLen])
}

// sealer encrypts records with AES-256-GCM. A record is a random nonce, the ciphertext and its tag.
type sealer struct{ aead cipher.AEAD }

const (
	nonceLen     = 12
	sealOverhead = nonceLen + 16
)

func newSealer(key []byte) sealer {
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(err) // only for a wrong length
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		panic(err) // only for a wrong block size
	}
	return sealer{aead}
}

// seal appends a record to dst. It opens only with the same context.
func (s sealer) seal(dst, plain, context []byte) []byte {
	dst = append(dst, make([]byte, nonceLen)...)
	nonce := dst[len(dst)-nonceLen:]
	rand.Read(nonce) // never fails
	return s.aead.Seal(dst, nonce, plain, context)
}

// open decrypts a record in place, and reports whether it is authentic.
func (s sealer) open(record, context []byte) ([]byte, bool) {
	if len(record) < sealOverhead {
		return nil, false
	}
	plain, err := s.aead.Open(record[nonceLen:nonceLen], record[:nonceLen], record[nonceLen:], context)
	return plain, err == nil
}

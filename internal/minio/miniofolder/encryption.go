package miniofolder

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"strings"
	"unicode/utf8"

	"github.com/minio/sha256-simd"
	"github.com/minio/sio"
	stream "github.com/secure-io/sio-go"
	"golang.org/x/crypto/chacha20"
	"golang.org/x/crypto/chacha20poly1305"

	"minikv/internal/minio/minioadmin"
)

const (
	sseS3  = "SSE-S3"
	sseKMS = "SSE-KMS"
	sseC   = "SSE-C"

	ssePrefix        = "server-side-encryption-"
	sealedETagDigits = 96
	keyBytes         = 32
	ivBytes          = 16
	nonceBytes       = 12

	// DARE, the format of minio/sio, encrypts packages of 64 KiB, and adds a header and a tag to each.
	darePlainBytes  = 64 << 10
	dareOverhead    = 32
	dareSealedBytes = darePlainBytes + dareOverhead
)

var errWrongKey = errors.New("MINIO_KMS_SECRET_KEY is not that key; keys that KES holds are not in the folder")

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

func dareConfig(key []byte, firstPackage int64) sio.Config {
	return sio.Config{MinVersion: sio.Version20, MaxVersion: sio.Version20, Key: key, SequenceNumber: uint32(firstPackage)}
}

func openDARE(key, sealed []byte) ([]byte, error) {
	// DecryptBuffer panics if the last package is shorter than a header.
	if _, err := sio.DecryptedSize(uint64(len(sealed))); err != nil {
		return nil, err
	}
	return sio.DecryptBuffer(nil, sealed, dareConfig(key, 0))
}

// unseal recovers the object key and the ETag of an encrypted version.
func (v *Version) unseal(key string) *Loss {
	system := v.record.system
	field := func(name string) []byte {
		b, _ := base64.StdEncoding.DecodeString(system[ssePrefix+name]) // A wrong value decrypts nothing.
		return b
	}
	var sealed []byte
	switch {
	case system[ssePrefix+"s3-sealed-key"] != "":
		v.Encryption, sealed = sseS3, field("s3-sealed-key")
	case system[ssePrefix+"kms-sealed-key"] != "":
		v.Encryption, sealed = sseKMS, field("kms-sealed-key")
	case system[ssePrefix+"sealed-key"] != "":
		v.Encryption = sseC
	case system[ssePrefix+"iv"] != "":
		return lost(LostEncryption, "it is encrypted in an unknown way")
	default:
		return nil
	}
	var sealedETag []byte
	if len(v.ETag) == sealedETagDigits {
		sealedETag, _ = hex.DecodeString(v.ETag) // A wrong value decrypts nothing.
		v.ETag = v.ETag[sealedETagDigits-32:]
	}
	if v.Encryption == sseC {
		return lost(LostEncryption, "it is encrypted with a key that only the client has (SSE-C)")
	}
	name := strings.TrimPrefix(system[ssePrefix+"s3-kms-key-id"], "arn:aws:kms:")
	if v.Encryption == sseKMS {
		v.KMSKey = name
		if text := field("context"); len(text) > 0 && json.Unmarshal(text, &v.KMSContext) != nil {
			return lost(LostDamaged, "its encryption context is malformed")
		}
	}
	path := strings.TrimSuffix(v.bucket+"/"+key, "/")
	dataKey, err := v.d.secrets.openDataKey(field("s3-kms-sealed-key"), v.bucket, path, v.KMSContext)
	if err != nil {
		return lost(LostEncryption, "it is encrypted with the KMS key %q, and %v", name, err)
	}
	v.objectKey, err = openDARE(mac(dataKey, string(field("iv"))+v.Encryption+"DAREv2-HMAC-SHA256"+path), sealed)
	if err != nil || len(v.objectKey) != keyBytes {
		return lost(LostEncryption, "its object key cannot be decrypted").because(err)
	}
	if v.Encryption == sseS3 && sealedETag != nil {
		etag, err := openDARE(mac(v.objectKey, "SSE-etag"), sealedETag)
		if err != nil {
			return lost(LostDamaged, "its ETag cannot be decrypted").because(err)
		}
		v.ETag = hex.EncodeToString(etag)
	}
	return nil
}

// partKey returns the key of the part with index i.
func (v *Version) partKey(i int) []byte {
	if _, multipart := v.record.system["encrypted-multipart"]; multipart {
		return mac(v.objectKey, string(binary.LittleEndian.AppendUint32(nil, uint32(v.record.numbers[i]))))
	}
	return v.objectKey
}

// longEscapes turns the output of encoding/json into the JSON that MinIO authenticates.
var longEscapes = strings.NewReplacer(`\\`, `\\`, `\b`, `\u0008`, `\f`, `\u000c`)

// ParseKMSKey splits the value of MINIO_KMS_SECRET_KEY.
func ParseKMSKey(value string) (name string, master []byte, err error) {
	name, encoded, _ := strings.Cut(strings.TrimSpace(value), ":")
	master, err = base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(master) != keyBytes {
		return "", nil, errors.New("MINIO_KMS_SECRET_KEY is not a name, a colon and 32 bytes in base64")
	}
	return name, master, nil
}

// openDataKey decrypts a data key with the master key.
func (s Secrets) openDataKey(sealed []byte, bucket, path string, kmsContext map[string]string) ([]byte, error) {
	if s.KMSKey == "" {
		return nil, errors.New("MINIO_KMS_SECRET_KEY is not set")
	}
	_, master, err := ParseKMSKey(s.KMSKey)
	if err != nil {
		return nil, err
	}
	var box struct {
		AEAD             string
		IV, Nonce, Bytes []byte
	}
	// A sealed key is either JSON, or the ciphertext followed by the IV and the nonce.
	if n := len(sealed) - ivBytes - nonceBytes; json.Unmarshal(sealed, &box) != nil && n > 0 {
		box.Bytes = sealed[:n]
		box.IV = sealed[n : n+ivBytes]
		box.Nonce = sealed[n+ivBytes:]
	}
	if len(box.IV) != ivBytes || len(box.Nonce) != nonceBytes {
		return nil, errWrongKey
	}
	aead, err := masterCipher(box.AEAD, master, box.IV)
	if err != nil {
		return nil, err
	}
	bound := map[string]string{bucket: path}
	maps.Copy(bound, kmsContext)
	associated, _ := json.Marshal(bound) // Strings always encode.
	key, err := aead.Open(nil, box.Nonce, box.Bytes, []byte(longEscapes.Replace(string(associated))))
	if err != nil {
		return nil, errWrongKey
	}
	return key, nil
}

func masterCipher(name string, master, iv []byte) (cipher.AEAD, error) {
	if name == "ChaCha20Poly1305" {
		key, err := chacha20.HChaCha20(master, iv)
		if err != nil {
			return nil, err
		}
		return chacha20poly1305.New(key)
	}
	block, err := aes.NewCipher(mac(master, string(iv)))
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// openConfig decrypts a JSON file of the system bucket, if it is encrypted.
func (s Secrets) openConfig(name string, text []byte) ([]byte, error) {
	if utf8.Valid(text) {
		return text, nil
	}
	if plain, ok, err := s.openWithKMS(name, text); ok {
		return plain, err
	}
	if s.RootPassword != "" {
		if plain, _, err := minioadmin.Open(context.Background(), s.RootUser+":"+s.RootPassword, nil, text); err == nil {
			return plain, nil
		}
	}
	return nil, lost(LostEncryption, "it is damaged, or encrypted with other values of MINIO_ROOT_USER and MINIO_ROOT_PASSWORD")
}

// openWithKMS decrypts the byte 1, the length of a JSON header, that header, and a stream. ok is
// false if text has another format.
func (s Secrets) openWithKMS(name string, text []byte) (plain []byte, ok bool, err error) {
	const start = 5
	if len(text) < start || text[0] != 1 {
		return nil, false, nil
	}
	end := start + int64(binary.LittleEndian.Uint32(text[1:]))
	var header struct {
		KMSKey, Nonce []byte
		Algorithm     stream.Algorithm
	}
	if end > int64(len(text)) || json.Unmarshal(text[start:end], &header) != nil {
		return nil, false, nil
	}
	key, err := s.openDataKey(header.KMSKey, systemBucket, systemBucket+"/"+name, nil)
	if err != nil {
		return nil, true, lost(LostEncryption, "it is encrypted with a KMS key, and %v", err)
	}
	c, err := header.Algorithm.Stream(key)
	if err != nil || len(header.Nonce) != c.NonceSize() {
		return nil, true, errMalformed
	}
	plain, err = io.ReadAll(c.DecryptReader(bytes.NewReader(text[end:]), header.Nonce, nil))
	return plain, true, err
}

package foldertest

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/klauspost/compress/s2"
	"github.com/minio/sha256-simd"
	"github.com/minio/sio"
)

// KMSKey is the value of MINIO_KMS_SECRET_KEY for encrypted versions.
const KMSKey = "test-key:MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="

const internalPrefix = "x-minio-internal-"

// stored is a version after compression and encryption.
type stored struct {
	Version
	dataDir      []byte
	parts        []storedPart
	user, system map[string]string
}

type storedPart struct {
	Part
	plainSize int
	index     []byte
}

func store(bucket, key string, v Version, dataDir []byte) stored {
	s := stored{Version: v, dataDir: dataDir, user: map[string]string{"content-type": "application/octet-stream"}, system: map[string]string{}}
	parts := v.Parts
	if parts == nil {
		parts = []Part{{1, v.Data}}
	}
	var sums []byte
	size := 0
	for _, p := range parts {
		sum := md5.Sum(p.Data)
		sums, size = append(sums, sum[:]...), size+len(p.Data)
		s.parts = append(s.parts, storedPart{Part: p, plainSize: len(p.Data)})
	}
	s.user["etag"] = hex.EncodeToString(sums)
	if v.Parts != nil {
		s.user["etag"] = fmt.Sprintf("%x-%d", md5.Sum(sums), len(parts))
	}
	if v.Compressed {
		s.system["compression"], s.system["actual-size"] = "klauspost/compress/s2", fmt.Sprint(size)
		for i, p := range s.parts {
			var out bytes.Buffer
			w := s2.NewWriter(&out, s2.WriterConcurrency(1), s2.WriterBlockSize(64<<10))
			must(w.Write(p.Data))
			s.parts[i].index = s2.RemoveIndexHeaders(must(w.CloseIndex()))
			s.parts[i].Data = out.Bytes()
		}
	}
	if v.Encrypted {
		s.encrypt(bucket, strings.TrimSuffix(bucket+"/"+key, "/"))
	}
	maps.Copy(s.user, v.Metadata)
	maps.Copy(s.system, v.System)
	return s
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

func dare(key, text []byte) []byte {
	var out bytes.Buffer
	must(sio.Encrypt(&out, bytes.NewReader(text), sio.Config{Key: key, Nonce: new([12]byte), CipherSuites: []byte{sio.AES_GCM}}))
	return out.Bytes()
}

func (s *stored) encrypt(bucket, path string) {
	const prefix = "server-side-encryption-"
	name, master, _ := strings.Cut(KMSKey, ":")
	dataKey := mac(s.dataDir, "data")
	objectKey := mac(s.dataDir, "object")
	iv := mac(s.dataDir, "iv")
	sealingKey := mac(must(base64.StdEncoding.DecodeString(master)), string(iv[:16]))
	gcm := must(cipher.NewGCM(must(aes.NewCipher(sealingKey))))
	bound := strings.NewReplacer(`\\`, `\\`, `\b`, `\u0008`, `\f`, `\u000c`).Replace(string(must(json.Marshal(object{bucket: path}))))
	s.system[prefix+"s3-kms-key-id"] = name
	for field, value := range map[string][]byte{
		"iv":                iv,
		"s3-kms-sealed-key": slices.Concat(gcm.Seal(nil, iv[16:28], dataKey, []byte(bound)), iv[:28]),
		"s3-sealed-key":     dare(mac(dataKey, string(iv)+"SSE-S3DAREv2-HMAC-SHA256"+path), objectKey),
	} {
		s.system[prefix+field] = base64.StdEncoding.EncodeToString(value)
	}
	if s.Parts == nil {
		s.user["etag"] = hex.EncodeToString(dare(mac(objectKey, "SSE-etag"), must(hex.DecodeString(s.user["etag"]))))
		s.parts[0].Data = dare(objectKey, s.parts[0].Data)
		return
	}
	s.system["encrypted-multipart"] = ""
	for i, p := range s.parts {
		s.parts[i].Data = dare(mac(objectKey, string(binary.LittleEndian.AppendUint32(nil, uint32(p.Number)))), p.Data)
	}
}

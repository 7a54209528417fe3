package miniofolder

import (
	"cmp"
	"encoding/binary"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/minio/sio"

	"minikv/internal/digest"
)

// Version is a version of an object, or a delete marker.
type Version struct {
	UUID         []byte // 16 bytes, or nil for the null version
	DeleteMarker bool
	Modified     time.Time
	Size         int64
	ETag         string // as clients saw it, without quotes
	ETagIsMD5    bool   // whether the ETag can be verified from the plain bytes or parts
	// Header has the content headers, X-Amz-Meta-*, X-Amz-Tagging, X-Amz-Storage-Class and
	// X-Amz-Object-Lock-*, under their canonical names.
	Header     http.Header
	Parts      []Part // nil unless the object is from a multipart upload
	Checksum   digest.Checksum
	Encryption string // "", "SSE-S3", "SSE-KMS" or "SSE-C"
	KMSKey     string
	KMSContext map[string]string
	Loss       *Loss // set if this version cannot be read

	d         *Deployment
	bucket    string
	record    *record
	sizes     []int64 // the plain sizes of the stored parts
	objectKey []byte  // nil unless the data is encrypted
	source    source
}

// Part is a part of a multipart object.
type Part struct {
	Number   int
	Size     int64
	Checksum digest.Checksum
}

// ID returns the version id as clients saw it.
func (v *Version) ID() string {
	var id [16]byte
	copy(id[:], v.UUID)
	return versionText(id)
}

// describe interprets a record. It fills in as much as it can also for a version with a loss.
func (d *Deployment) describe(bucket, key string, r *record) *Version {
	v := &Version{
		DeleteMarker: r.kind == typeMarker, Modified: time.Unix(0, r.modified).UTC(),
		ETag: strings.Trim(r.user["etag"], `"`), Header: headerOf(r.user), d: d, bucket: bucket, record: r,
	}
	if id := r.id; id != [16]byte{} {
		v.UUID = id[:]
	}
	switch {
	case r.kind == typeMarker:
		return v
	case r.kind == typeLegacy:
		v.Loss = lost(LostLegacyFormat, "it has the format that MinIO wrote before June 2020")
		return v
	case r.isTiered():
		v.Loss = lost(LostTiered, "its data is the object %s on the tier %s", r.system["transitioned-object"], r.system["transition-tier"])
	}
	sealedETag := len(v.ETag) == sealedETagDigits
	keyLoss := v.unseal(key)
	sizeLoss := v.measure()
	v.Loss = cmp.Or(v.Loss, keyLoss, sizeLoss)
	etag, valid := digest.ParseETag(v.ETag)
	multipart := len(r.numbers) > 1 || (len(r.numbers) == 1 && etag.Parts == 1)
	if multipart {
		for i, size := range v.sizes {
			v.Parts = append(v.Parts, Part{Number: int(r.numbers[i]), Size: size})
		}
	}
	isHash := valid && int(etag.Parts) == len(v.Parts) && !d.mayBeMadeUp(etag)
	ofPlaintext := v.Encryption == "" || (v.Encryption == sseS3 && sealedETag)
	// Some releases hashed the compressed bytes.
	v.ETagIsMD5 = isHash && ofPlaintext && !v.isCompressed()
	if v.Loss == nil {
		v.readChecksums()
	}
	return v
}

// mayBeMadeUp reports whether MinIO could have chosen an ETag without hashing the data. With the
// flag --no-compat, it takes a random UUID for each object or part, which the ETag of a multipart
// object does not reveal. The hashes of the shards still protect such data.
func (d *Deployment) mayBeMadeUp(etag digest.ETag) bool {
	if d.fsMode {
		return etag.Parts == 1 // as in unknownETag
	}
	looksLikeUUID := etag.Sum[6]>>4 == 4 && etag.Sum[8]>>6 == 2 // the version and variant bits
	return etag.Parts > 0 || looksLikeUUID
}

func headerOf(metadata map[string]string) http.Header {
	h := http.Header{}
	for name, value := range metadata {
		switch name {
		case "content-type", "content-encoding", "content-disposition", "content-language", "cache-control", "expires",
			"x-amz-website-redirect-location", "x-amz-tagging", "x-amz-storage-class",
			"x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date", "x-amz-object-lock-legal-hold":
			if value != "" {
				h.Set(name, value)
			}
		default:
			if strings.HasPrefix(name, "x-amz-meta-") {
				h.Set(name, value)
			} else if strings.HasPrefix(name, "x-minio-meta-") { // S3 has no other place for it.
				h.Set("x-amz-meta-"+name, value)
			}
		}
	}
	return h
}

func (v *Version) isCompressed() bool { return v.record.system["compression"] != "" }

// measure sets the plain sizes.
func (v *Version) measure() *Loss {
	r := v.record
	for i, size := range r.storedSizes {
		switch {
		case v.isCompressed():
			// The plain size cannot be computed, so the record must state it. -1 means unknown.
			size = -1
			if total, err := strconv.ParseInt(r.system["actual-size"], 10, 64); err == nil && total >= 0 && len(r.numbers) == 1 {
				size = total
			} else if i < len(r.plainSizes) {
				size = r.plainSizes[i]
			}
		case v.Encryption != "":
			plain, err := sio.DecryptedSize(uint64(size))
			size = int64(plain)
			if err != nil {
				size = -1
			}
		}
		lacksData := size > 0 && r.storedSizes[i] == 0
		if size < 0 || size > partBytesMax || lacksData {
			return lost(LostDamaged, "part %d has an impossible size", r.numbers[i])
		}
		v.sizes = append(v.sizes, size)
		v.Size += size
	}
	if c := r.system["compression"]; c != "" && c != "klauspost/compress/s2" && c != "golang/snappy/LZ77" {
		return lost(LostUnsupported, "it has the unknown compression %q", c)
	}
	return nil
}

// These are the flags of a stored checksum, beside those of its algorithm.
const (
	checksumTrailing   = 1
	checksumMultipart  = 64  // The number of parts follows the sum.
	checksumOfParts    = 128 // The sums of the parts follow their number.
	checksumFullObject = 512
)

var checksumAlgorithms = map[uint64]digest.Algorithm{
	2: digest.SHA256, 4: digest.SHA1, 8: digest.CRC32, 16: digest.CRC32C, 256: digest.CRC64NVME,
}

// readChecksums sets the checksums. One that does not describe this object is ignored, because the
// data is readable without it.
func (v *Version) readChecksums() {
	text := []byte(v.record.system["crc"])
	if len(text) > 0 && v.objectKey != nil {
		var err error
		if text, err = openDARE(mac(v.objectKey, "object-checksum"), text); err != nil {
			return // MinIO has only the same key, so its clients did not get this checksum either.
		}
	}
	flags, n := binary.Uvarint(text)
	a := checksumAlgorithms[flags&^(checksumTrailing|checksumMultipart|checksumOfParts|checksumFullObject)]
	if n <= 0 || !a.Valid() || len(text) < n+a.Size() {
		return
	}
	text = text[n:]
	next := func() digest.Checksum {
		c := digest.Checksum{Algorithm: a, Type: digest.FullObject}
		text = text[copy(c.Bytes(), text):]
		return c
	}
	sum := next()
	if flags&checksumMultipart != 0 {
		count, n := binary.Uvarint(text)
		matches := count > 0 && count == uint64(len(v.Parts))
		if flags&checksumFullObject == 0 && a != digest.CRC64NVME {
			if !matches {
				return
			}
			sum.Type, sum.Parts = digest.Composite, uint32(count)
		}
		if matches && flags&checksumOfParts != 0 && len(text) >= n+len(v.Parts)*a.Size() {
			text = text[n:]
			for i := range v.Parts {
				v.Parts[i].Checksum = next()
			}
		}
	}
	v.Checksum = sum
}

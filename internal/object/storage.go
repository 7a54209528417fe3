package object

import "minikv/proto/metapb"

// A compressed run stores a stream of frames, followed by the offset of each frame in the stream.
const (
	FrameBytes       = 256 << 10 // uncompressed size of every frame but the last
	FrameHeaderBytes = 8
	FrameOffsetBytes = 8
)

// FrameCount returns the number of frames in a compressed run whose body has the given length.
func FrameCount(length uint64) uint64 { return length/FrameBytes + min(length%FrameBytes, 1) }

// StreamOf returns the blob size and the total length of the data in a run's blobs, before
// encryption. That data is the body, or its frames if the run is compressed.
func StreamOf(r *metapb.Run) (blob uint32, length uint64) {
	if f := r.GetFrames(); f != nil {
		return f.BlobSize, f.Length
	}
	return r.GetBlobSize(), r.GetLength()
}

// Compression selects which new objects are compressed. The numbers are those of
// proto/meta_bucket.proto.
type Compression uint32

// The settings of compression.
const (
	CompressUnset     Compression = 0
	CompressOff       Compression = 1
	CompressOn        Compression = 2 // compress only unencrypted objects
	CompressEncrypted Compression = 3 // compress encrypted objects too
)

var compressionNames = [...]string{"", "off", "on", "encrypted"}

// ParseCompression parses "off", "on" or "encrypted".
func ParseCompression(s string) (Compression, bool) {
	for c, name := range compressionNames {
		if s == name && name != "" {
			return Compression(c), true
		}
	}
	return CompressUnset, false
}

func (c Compression) String() string {
	if int(c) < len(compressionNames) {
		return compressionNames[c]
	}
	return "unknown"
}

// Storage is how a new object is stored.
type Storage struct {
	Code        Code // 0 means replication
	Compression Compression
}

// StorageRulesMax is the maximum number of storage rules of a bucket or the store. The limit keeps
// their rows small, because those are read often.
const StorageRulesMax = 16

// StorageOf returns the storage settings for a new object of a storage class. An empty class means
// STANDARD. The code and the compression each come from the first of these rules that sets them:
// the bucket's rule for the class, the bucket's general rule, the store's rule for the class, and
// the store's general rule. A rule's pool is ignored if it does not exist. A setting that no rule
// has comes from fallback.
func StorageOf(l *metapb.Layout, bucket []*metapb.StorageRule, class string, fallback Storage) Storage {
	if class == "" {
		class = "STANDARD"
	}
	s := fallback
	for _, rules := range [2][]*metapb.StorageRule{l.GetCluster().GetStorage(), bucket} {
		for _, c := range [2]string{"", class} {
			for _, r := range rules {
				if r.StorageClass != c {
					continue
				}
				if r.Pool != nil && HasPool(l, *r.Pool) {
					s.Code = Code(*r.Pool)
				}
				if r.Compression != 0 {
					s.Compression = Compression(r.Compression)
				}
			}
		}
	}
	return s
}

// HasPool reports whether a layout has the pool with that number.
func HasPool(l *metapb.Layout, pool uint32) bool {
	for _, p := range l.GetPools() {
		if p.Pool == pool {
			return true
		}
	}
	return false
}

package ops

import "reflect"

// Operations on how objects are stored: erasure coding and compression.
var (
	StorageShow = newOp[StorageShowRequest, StorageAnswer](Spec{
		Name: "storage/show", Kind: Ask, Place: Gateway,
		Description: "Returns the erasure code and compression that new objects get.",
	})
	StorageSet = newOp[StorageSetRequest, StorageAnswer](Spec{
		Name: "storage/set", Kind: Do, Place: Gateway,
		Description: "Sets the erasure code or compression for new objects of a bucket or the store.",
	})
	StorageUsage = newOp[StorageUsageRequest, StorageUsageAnswer](Spec{
		Name: "storage/usage", Kind: Job, Place: Gateway, Timeout: JobMax,
		Event:       reflect.TypeFor[StorageUsageAnswer](),
		Description: "Adds up how the objects of a bucket are stored, and what compression saves.",
	})
	StorageStat = newOp[StorageStatRequest, StorageUsageAnswer](Spec{
		Name: "storage/stat", Kind: Ask, Place: Gateway,
		Description: "Returns how one object is stored.",
	})
)

// StorageShowRequest names a bucket.
type StorageShowRequest struct {
	Bucket string `json:"bucket,omitempty"` // name of the bucket; absent for the store and all buckets with rules of their own
}

// StorageSetRequest changes how new objects are stored. It needs a code, a compression, or both.
type StorageSetRequest struct {
	Bucket   string `json:"bucket,omitempty"`   // name of the bucket; absent for the store
	Class    string `json:"class,omitempty"`    // storage class, such as STANDARD_IA; absent for all classes
	Code     string `json:"code,omitempty"`     // erasure code (K+M) of an existing pool, replicas, or default to remove the rule
	Compress string `json:"compress,omitempty"` // compression: on, off, encrypted (on, also for encrypted objects), or default to remove the rule
}

// StorageAnswer lists the erasure code and compression that new objects get.
type StorageAnswer struct {
	Settings []StorageSetting `json:"settings"` // the store's settings, then those of buckets
}

// StorageSetting is the effective setting for one storage class of a bucket or the store.
type StorageSetting struct {
	Bucket      string `json:"bucket,omitempty"`       // name of the bucket; absent for the store
	Class       string `json:"class,omitempty"`        // storage class; absent for all classes that have no entry
	Code        string `json:"code"`                   // erasure code (K+M), or replicas
	OwnCode     bool   `json:"own_code"`               // whether the code is set here, instead of inherited
	RemovedCode string `json:"removed_code,omitempty"` // the code that is set here, if its pool has been removed
	Compress    string `json:"compress"`               // compression: on, off or encrypted
	OwnCompress bool   `json:"own_compress"`           // whether compression is set here, instead of inherited
}

// StorageUsageRequest selects the objects to measure.
type StorageUsageRequest struct {
	Bucket string `json:"bucket"`           // name of the bucket
	Prefix string `json:"prefix,omitempty"` // only keys with this prefix
}

// StorageStatRequest names an object.
type StorageStatRequest struct {
	Bucket  string `json:"bucket"`            // name of the bucket
	Key     string `json:"key"`               // key of the object
	Version string `json:"version,omitempty"` // version ID; absent for the current version
}

// StorageUsageAnswer describes how existing objects are stored. Data that copies share is counted
// for each copy. It is also the progress event of storage/usage.
type StorageUsageAnswer struct {
	Objects           uint64        `json:"objects"`            // number of objects, noncurrent versions included
	Bytes             uint64        `json:"bytes"`              // total size of the objects as clients see it
	CompressedObjects uint64        `json:"compressed_objects"` // number of objects with compressed data
	UncompressedBytes uint64        `json:"uncompressed_bytes"` // size of the compressed data before compression
	CompressedBytes   uint64        `json:"compressed_bytes"`   // size of the compressed data after compression
	InlineBytes       uint64        `json:"inline_bytes"`       // size of the small objects that are in the metadata
	RawBytes          uint64        `json:"raw_bytes"`          // size on all volumes together
	Pools             []StoragePool `json:"pools"`              // the data in each pool; never null
}

// StoragePool is the size of the selected objects' data in one pool.
type StoragePool struct {
	Code     string `json:"code"`      // erasure code (K+M), or replicas
	Bytes    uint64 `json:"bytes"`     // size after compression and encryption
	RawBytes uint64 `json:"raw_bytes"` // size with parity, or of all replicas
}

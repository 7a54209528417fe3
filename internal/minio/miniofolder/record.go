package miniofolder

import (
	"bytes"
	"maps"
	"slices"
	"strings"
)

// These are the types of records.
const (
	typeObject = 1
	typeMarker = 2
	typeLegacy = 3
)

const (
	partsMax      = 10_000   // as in S3
	partBytesMax  = 1 << 46  // above any real part, and low enough that no sum overflows
	blockBytesMax = 16 << 20 // MinIO's blocks have 1 MiB, and had 10 MiB
	blockBytesMin = 64       // keeps the offsets in a share from overflowing

	internalPrefix = "x-minio-internal-"
)

// identity is equal in the records that different drives have of one write.
type identity struct {
	id       [16]byte
	kind     int64
	modified int64 // Unix nanoseconds
}

// record is one drive's description of a version.
type record struct {
	identity
	dataDir             [16]byte
	data, parity, block int64 // the numbers of shards, and the size of a block
	shard               int64 // this drive's shard, from 1
	distribution        []int64

	numbers, storedSizes, plainSizes []int64  // of the parts
	indexes                          [][]byte // the S2 indexes of large compressed parts

	user   map[string]string // with names in lower case
	system map[string]string // likewise, and without internalPrefix

	file     *metaFile
	position int // of the drive in its set
}

func newRecord() *record { return &record{user: map[string]string{}, system: map[string]string{}} }

func (d *decoder) record() *record {
	r := newRecord()
	for name := range d.fields() {
		switch string(name) {
		case "Type":
			r.kind = d.int()
		case "V2Obj", "DelObj":
			d.recordFields(r)
		default:
			d.skip()
		}
	}
	validObject := r.kind == typeObject && r.hasValidParts()
	d.require(validObject || r.kind == typeMarker || r.kind == typeLegacy)
	return r
}

func (d *decoder) recordFields(r *record) {
	for name := range d.fields() {
		switch string(name) {
		case "ID":
			r.id = d.uuid()
		case "MTime":
			r.modified = d.int()
		case "DDir":
			r.dataDir = d.uuid()
		// The erasure code, and this drive's place in it.
		case "EcM":
			r.data = d.int()
		case "EcN":
			r.parity = d.int()
		case "EcBSize":
			r.block = d.int()
		case "EcIndex":
			r.shard = d.int()
		case "EcDist":
			r.distribution = array(d, setDrivesMax, d.int)
		// Parallel arrays with one element for each part.
		case "PartNums":
			r.numbers = array(d, partsMax, d.int)
		case "PartSizes":
			r.storedSizes = array(d, partsMax, d.int)
		case "PartASizes":
			r.plainSizes = array(d, partsMax, d.int)
		case "PartIdx":
			r.indexes = array(d, partsMax, func() []byte { return bytes.Clone(d.bytes()) })
		case "MetaUsr", "MetaSys":
			for entry := range d.fields() {
				r.setMetadata(string(entry), string(d.bytes()), string(name) == "MetaSys")
			}
		default:
			d.skip()
		}
	}
}

func (r *record) setMetadata(name, value string, system bool) {
	lower := strings.ToLower(name)
	if short, internal := strings.CutPrefix(lower, internalPrefix); internal || system {
		r.system[short] = value
		return
	}
	// If a name has two spellings, the choice must not depend on their order, which is random.
	// Changes of a lock are stored in lower case.
	if _, twice := r.user[lower]; !twice || name == lower {
		r.user[lower] = value
	}
}

func (r *record) hasValidParts() bool {
	if len(r.storedSizes) != len(r.numbers) {
		return false
	}
	previous := int64(0)
	for i, number := range r.numbers {
		if number <= previous || number > partsMax || r.storedSizes[i] < 0 || r.storedSizes[i] > partBytesMax {
			return false
		}
		previous = number
	}
	return true
}

// fits reports whether the erasure code of the record is possible in the set.
func (r *record) fits(s erasureSet) bool {
	if !r.hasShards() {
		return true
	}
	fillsSet := r.data > 0 && r.parity >= 0 && r.data+r.parity == int64(s.size)
	return fillsSet && r.block >= blockBytesMin && r.block <= blockBytesMax
}

func (r *record) storedBytes() (n int64) {
	for _, size := range r.storedSizes {
		n += size
	}
	return n
}

func (r *record) isTiered() bool { return r.system["transition-status"] == "complete" }

func (r *record) hasShards() bool {
	return r.kind == typeObject && !r.isTiered() && r.storedBytes() > 0
}

// isDeleted reports whether MinIO keeps the record only to delete the version somewhere else.
func (r *record) isDeleted() bool {
	_, free := r.system["free-version"]
	return free || r.system["purgestatus"] != ""
}

// sameData reports whether the shards of both records belong together.
func (r *record) sameData(o *record) bool {
	sameCode := r.data == o.data && r.parity == o.parity && r.block == o.block
	return r.dataDir == o.dataDir && sameCode && slices.Equal(r.numbers, o.numbers) && slices.Equal(r.storedSizes, o.storedSizes)
}

func (r *record) equal(o *record) bool {
	return r.sameData(o) && slices.Equal(r.plainSizes, o.plainSizes) && maps.Equal(r.user, o.user) && maps.Equal(r.system, o.system)
}

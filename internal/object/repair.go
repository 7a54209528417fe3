package object

// Limits of a single Fetch or Check request to a volume.
const (
	FetchBlobsMax   = 256
	FetchSourcesMax = 256      // distinct source volumes in one Fetch
	CareBytesMax    = 64 << 20 // total size of the blobs in one Fetch or one deep Check
	CheckBlobsMax   = 16384
)

// Want is a request to a volume to fetch one blob from other volumes, unless it has an intact copy.
type Want struct {
	ID     BlobID
	Length int64    // in bytes
	Epochs Epochs   // the epochs with which the volume prepares the blob
	From   []uint32 // volumes that may have the blob, in the order to try them
	// Siblings is set for a piece. It has the volume of each slot of the stripe, or 0 for a slot
	// without one. If no copy of the piece is found, the piece is rebuilt from these volumes.
	Siblings []uint32
	// DryRun rebuilds the piece and verifies it against the stripe's checksums, without storing it.
	// The outcome is FetchHad if the checksums match.
	DryRun bool
	// Replacing means that the blob comes from a disk that an operator has replaced. The blob may then
	// use half of the volume's reserve, because writes can have filled the old disk slightly beyond
	// its own reserve.
	Replacing bool
}

// FetchOutcome is the outcome of a Want.
type FetchOutcome uint8

// The outcomes of a Want. Their numbers are part of the RPC protocol.
const (
	FetchFailed FetchOutcome = 0
	FetchCopied FetchOutcome = 1 // the volume has stored the blob durably
	FetchHad    FetchOutcome = 2 // the volume already had an intact copy
)

// Fetched is the result of one Want.
type Fetched struct {
	Outcome FetchOutcome
	Err     error    // the cause of FetchFailed
	Own     bool     // the fetching volume failed, rather than its sources
	Lacking []uint32 // sources that reported the blob as missing or damaged
	Away    []uint32 // sources that did not respond
	// LackingSlots lists the slots of the stripe whose volumes reported their piece as missing or
	// damaged.
	LackingSlots []uint32
}

// Verdict is the result of checking one blob on a volume. Its number is part of the RPC protocol.
type Verdict uint8

// The possible results of checking a blob.
const (
	Good        Verdict = 1
	Missing     Verdict = 2
	Damaged     Verdict = 3
	OtherLength Verdict = 4
)

func (v Verdict) String() string {
	switch v {
	case Good:
		return "good"
	case Missing:
		return "missing"
	case Damaged:
		return "damaged"
	case OtherLength:
		return "of another length"
	}
	return "unknown"
}

// Check is a request to a volume to check that it has the given blobs.
type Check struct {
	IDs     []BlobID
	Lengths []uint32 // the expected length of each blob in IDs
	Deep    bool     // read and verify the data instead of only looking the blobs up
	// Algorithm, if not 0, is the digest.Algorithm with which a deep check computes a checksum of each
	// good blob.
	Algorithm uint8
	// Acknowledge means that the metadata records every blob that the volume lacks, and that none of
	// those blobs is lost. The volume then stops reporting damage in segments that it no longer uses.
	Acknowledge bool
}

// Checked is the response to a Check. Its slices are in the order of Check.IDs.
type Checked struct {
	Verdicts []Verdict
	Sums     [][]byte // empty for blobs that are not Good; nil if Check.Algorithm is 0
}

// Compacted is the result of an on-demand compaction of a volume.
type Compacted struct {
	Segments    int64 // number of segments removed
	CopiedBytes int64
	FreedBytes  int64 // size of the removed segments; CopiedBytes is not subtracted
}

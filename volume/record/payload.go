package record

import (
	"encoding/binary"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// IDsMax is the maximum number of blob IDs in one record. Longer lists are split into several
// records, so that the data of a control record fits in one checksum block.
const IDsMax = BlockLen / object.BlobIDLen

// AppendIDs appends the 16 bytes of each ID to b.
func AppendIDs(b []byte, ids []object.BlobID) []byte {
	for i := range ids {
		b = append(b, ids[i][:]...)
	}
	return b
}

// ParseIDs decodes a list of blob IDs that AppendIDs encoded.
func ParseIDs(b []byte) ([]object.BlobID, error) {
	if len(b)%object.BlobIDLen != 0 {
		return nil, errs.E("record.ParseIDs", errs.Corrupt, "invalid size of an ID list: %d bytes", len(b))
	}
	ids := make([]object.BlobID, len(b)/object.BlobIDLen)
	for i := range ids {
		ids[i] = object.BlobID(b[i*object.BlobIDLen:])
	}
	return ids, nil
}

// Reason is the reason why a segment was sealed.
type Reason uint8

// The reasons for sealing a segment. The values are stored on disk and must not change.
const (
	// Full means that the next group of records did not fit into the segment.
	Full Reason = 1
	// Failed means that a write or fsync failed. The data after the last successful fsync was never
	// acknowledged as durable.
	Failed Reason = 2
	// Recovered means that the segment was sealed by crash recovery, after the records that might not
	// have been synced were copied to a new segment.
	Recovered Reason = 3
)

func (r Reason) String() string {
	switch r {
	case Full:
		return "full"
	case Failed:
		return "failed"
	case Recovered:
		return "recovered"
	}
	return "unknown"
}

// End is an entry of a seal record, and states where a segment ends. All data below Offset was
// synced, and the data from Offset on is ignored. Its encoding is:
//
//	0 u64 segment | 8 u64 offset | 16 u8 reason | 17 7B zero
type End struct {
	Segment uint64
	Offset  uint64
	Reason  Reason
}

const endLen = 24

// AppendEnds appends the 24-byte encoding of each End to b.
func AppendEnds(b []byte, ends []End) []byte {
	for _, e := range ends {
		b = binary.LittleEndian.AppendUint64(b, e.Segment)
		b = binary.LittleEndian.AppendUint64(b, e.Offset)
		b = append(b, byte(e.Reason), 0, 0, 0, 0, 0, 0, 0)
	}
	return b
}

// ParseEnds decodes a list of segment ends that AppendEnds encoded.
func ParseEnds(b []byte) ([]End, error) {
	if len(b)%endLen != 0 {
		return nil, errs.E("record.ParseEnds", errs.Corrupt, "invalid size of a list of segment ends: %d bytes", len(b))
	}
	ends := make([]End, len(b)/endLen)
	for i := range ends {
		e := b[i*endLen:]
		ends[i] = End{Segment: binary.LittleEndian.Uint64(e), Offset: binary.LittleEndian.Uint64(e[8:]), Reason: Reason(e[16])}
	}
	return ends, nil
}

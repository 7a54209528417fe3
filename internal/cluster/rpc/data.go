package rpc

import (
	"encoding/binary"
	"io"
	"net"

	"google.golang.org/genproto/googleapis/rpc/status"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// Large blobs are sent over data connections. These use the same port as gRPC, and the handshake
// distinguishes the two. Only the kernel copies the data on its way from one node's memory to
// another's, whereas gRPC makes two more copies, in frames of 16 KiB, and passes each frame through
// several goroutines.
//
// A data connection carries one call at a time. A call consists of a request, the blob's data, and
// a response. Authorization, deadlines and error kinds are the same as for gRPC, which also carries
// large blobs while no data connection is available.
//
// A request has this layout (all numbers are little-endian):
//
//	 0  u8   version: 1, or 2 if a trace context follows the request
//	 1  u8   kind: 1 prepare, 2 read
//	 2  u16  zero
//	 4  u32  time until the call's deadline, in ms
//	 8  u32  number of the volume, or 0 for any
//	12  u32  length of the blob (prepare), or number of bytes to read
//	16  16B  blob id
//	32  u64  cluster epoch (prepare), or object.ReadEnd (read), which releases up to 0.5.0 ignore
//	40  u64  shard epoch (prepare)
//	48  u64  offset (read)
//	56  32B  incarnation of the volume in hexadecimal, or zeros for any
//	88  u32  zero
//	92  u32  CRC32C of bytes 0 to 91
//
// Version 2 is followed by 16B trace id, 8B span id and their u32 CRC32C. It is sent only for
// sampled requests, to a server that announced secure.FeatureTraces in the handshake.
//
// The data is sent in pieces (unrelated to erasure coding) of at most 256 KiB, which end at
// multiples of 256 KiB in the blob. A piece is u32 length, u32 checksum, data. The pieces of a
// prepare end when the blob's length is reached. Those of a read end with a piece of length 0, even
// if the read failed. The checksum is the CRC32C of 16B blob id, u64 offset in the blob, u32 length
// and the data, so that no piece can be mistaken for another.
//
// A response has this layout:
//
//	 0  u32  length of the error, or 0 for success
//	 4  u32  CRC32C of all other bytes, including the length and the error
//	 8  u8   1 if the blob is durable (prepare)
//	 9  3B   zero
//	12  the error, as a google.rpc.Status
const (
	dataVersion       = 1
	dataVersionTraced = 2
	dataPrepare       = 1
	dataRead          = 2
	dataRequestLen    = 96
	dataAnswerLen     = 12
	pieceHeaderLen    = 8
	incarnationLen    = 32

	// pieceMax is small enough for the cache of one core, so that a piece is still cached when it is
	// copied after its checksum was computed.
	pieceMax = 256 << 10
	// failureMax is the maximum length in bytes of the encoded error in a response.
	failureMax = 16 << 10
)

// dataRequest is a decoded request of a data connection.
type dataRequest struct {
	kind   byte
	traced bool // a trace context follows the request (version 2)
	millis uint32
	ref    VolumeRef
	length uint32
	id     object.BlobID
	epochs object.Epochs
	offset uint64
	end    uint64 // of a read; see object.ReadEnd
}

// dataMethods maps each kind of data request to the gRPC method whose rule applies to it.
var dataMethods = map[byte]string{dataPrepare: methodPrepare, dataRead: methodReadAt}

func (q *dataRequest) method() string { return dataMethods[q.kind] }

// put encodes the request into the first dataRequestLen bytes of b. The incarnation must not be
// longer than incarnationLen.
func (q *dataRequest) put(b []byte) {
	le := binary.LittleEndian
	clear(b[:dataRequestLen])
	b[0], b[1] = dataVersion, q.kind
	if q.traced {
		b[0] = dataVersionTraced
	}
	le.PutUint32(b[4:], q.millis)
	le.PutUint32(b[8:], q.ref.Number)
	le.PutUint32(b[12:], q.length)
	copy(b[16:32], q.id[:])
	le.PutUint64(b[32:], q.epochs.Cluster)
	if q.kind == dataRead {
		le.PutUint64(b[32:], q.end)
	}
	le.PutUint64(b[40:], q.epochs.Shard)
	le.PutUint64(b[48:], q.offset)
	copy(b[56:56+incarnationLen], q.ref.Incarnation)
	le.PutUint32(b[92:], checksum(b[:92]))
}

// parseDataRequest decodes a request of exactly dataRequestLen bytes. It returns errs.Corrupt if
// the checksum is wrong, errs.Invalid if a limit is exceeded, and errs.Unsupported for a newer
// format.
func parseDataRequest(b []byte) (dataRequest, error) {
	const op = "rpc.data"
	le := binary.LittleEndian
	if len(b) != dataRequestLen {
		return dataRequest{}, errs.E(op, errs.Invalid, "a request of %d bytes", len(b))
	}
	if checksum(b[:92]) != le.Uint32(b[92:]) {
		return dataRequest{}, errs.E(op, errs.Corrupt, "the checksum of a request is wrong")
	}
	_, knownMethod := dataMethods[b[1]]
	knownVersion := b[0] == dataVersion || b[0] == dataVersionTraced
	usesReserved := le.Uint16(b[2:]) != 0 || le.Uint32(b[88:]) != 0
	if !knownMethod || !knownVersion || usesReserved {
		return dataRequest{}, errs.E(op, errs.Unsupported, "request version %d, type %d", b[0], b[1])
	}
	incarnation := b[56 : 56+incarnationLen]
	for len(incarnation) > 0 && incarnation[len(incarnation)-1] == 0 {
		incarnation = incarnation[:len(incarnation)-1]
	}
	q := dataRequest{
		kind:   b[1],
		traced: b[0] == dataVersionTraced,
		millis: le.Uint32(b[4:]),
		ref:    VolumeRef{le.Uint32(b[8:]), string(incarnation)},
		length: le.Uint32(b[12:]),
		id:     object.BlobID(b[16:32]),
		epochs: object.Epochs{Cluster: le.Uint64(b[32:]), Shard: le.Uint64(b[40:])},
		offset: le.Uint64(b[48:]),
	}
	if q.kind == dataRead {
		q.end, q.epochs.Cluster = q.epochs.Cluster, 0
	}
	if q.length == 0 || q.length > BlobMax || q.offset > BlobMax {
		return dataRequest{}, errs.E(op, errs.Invalid, "%d bytes at %d", q.length, q.offset)
	}
	return q, nil
}

// pieceHeader precedes each piece of blob data on a data connection.
type pieceHeader struct{ length, crc uint32 }

// newPieceHeader returns the header for the data b, which lies at offset off of blob id.
func newPieceHeader(id object.BlobID, off uint64, b []byte) pieceHeader {
	return pieceHeader{uint32(len(b)), updateCRC(pieceCRCSeed(id, off, len(b)), b)}
}

// pieceCRCSeed returns the CRC32C of a piece's blob id, offset and length n. The checksum of the
// piece continues from this value.
func pieceCRCSeed(id object.BlobID, off uint64, n int) uint32 {
	var b [28]byte
	copy(b[:], id[:])
	binary.LittleEndian.PutUint64(b[16:], off)
	binary.LittleEndian.PutUint32(b[24:], uint32(n))
	return checksum(b[:])
}

func (h pieceHeader) put(b []byte) {
	binary.LittleEndian.PutUint32(b, h.length)
	binary.LittleEndian.PutUint32(b[4:], h.crc)
}

func parsePieceHeader(b []byte) pieceHeader {
	return pieceHeader{binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])}
}

// check returns errs.Corrupt unless b is intact and is the data at offset off of blob id.
func (h pieceHeader) check(id object.BlobID, off uint64, b []byte) error {
	if newPieceHeader(id, off, b) != h {
		return errs.E("rpc.data", errs.Corrupt, "blob %s was corrupted in transit", id)
	}
	return nil
}

// pieceLen returns the length of the piece that begins at offset off, if left bytes remain to be
// sent.
func pieceLen(off uint64, left int) int { return min(left, pieceMax-int(off%pieceMax)) }

// appendAnswer appends a response to dst. err must be nil or a result of encode.
func appendAnswer(dst []byte, durable bool, err error) []byte {
	var failure []byte
	if err != nil {
		s, _ := grpcstatus.FromError(err)
		failure, _ = proto.Marshal(s.Proto()) // cannot fail, because clip made all strings valid UTF-8
		if len(failure) > failureMax || len(failure) == 0 {
			failure, _ = proto.Marshal(&status.Status{Code: int32(s.Code()), Message: clip(s.Message())})
		}
	}
	var h [dataAnswerLen]byte
	binary.LittleEndian.PutUint32(h[:], uint32(len(failure)))
	if durable {
		h[8] = 1
	}
	binary.LittleEndian.PutUint32(h[4:], answerSum(&h, failure))
	return append(append(dst, h[:]...), failure...)
}

// answerSum returns the CRC32C of a response, excluding the checksum field.
func answerSum(h *[dataAnswerLen]byte, failure []byte) uint32 {
	return updateCRC(updateCRC(checksum(h[:4]), h[8:]), failure)
}

// readAnswer reads a response from c. The error is either the server's, as the status that gRPC
// would return, or the reason why no valid response was read.
func readAnswer(c net.Conn, scratch *[dataAnswerLen]byte) (durable bool, err error) {
	const op = "rpc.data"
	if _, err := io.ReadFull(c, scratch[:]); err != nil {
		return false, brokenConn(err)
	}
	le := binary.LittleEndian
	n, crc := le.Uint32(scratch[:]), le.Uint32(scratch[4:])
	if n > failureMax || scratch[8] > 1 || scratch[9]|scratch[10]|scratch[11] != 0 {
		return false, errs.E(op, errs.Invalid, "malformed response")
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(c, b); err != nil {
		return false, brokenConn(err)
	}
	if answerSum(scratch, b) != crc {
		return false, errs.E(op, errs.Corrupt, "a response was corrupted in transit")
	}
	if n == 0 {
		return scratch[8] == 1, nil
	}
	var s status.Status
	if proto.Unmarshal(b, &s) != nil || s.Code == 0 {
		return false, errs.E(op, errs.Corrupt, "malformed response")
	}
	return false, grpcstatus.FromProto(&s).Err()
}

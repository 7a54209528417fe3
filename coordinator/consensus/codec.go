package consensus

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
)

// An entry of the Raft log has this layout, with big-endian numbers:
//
//	byte 0         1      2       10     18             26         30         34
//	     | version | type | index | term | appended, ns | data len | ext. len | data | extensions | CRC32C of all before |
//	     | 1       | 1    | 8     | 8    | 8            | 4        | 4        |      |            | 4                    |
//
// The appended time is in Unix nanoseconds, or 0 if it is not set. Coordinators compare the
// appended time of each term's first entry to detect diverged logs; see history.go.
const (
	codecVersion = 1
	codecHeader  = 34
	codecTrailer = 4
	// codecID identifies the entry layout in segment headers and in the log's META file. It is
	// "minikv" followed by the version.
	codecID uint64 = 0x6d696e696b760000 | codecVersion

	// entryDataBytesMax is above the size of the largest group of commands, and below raft-wal's limit
	// of 64 MiB.
	entryDataBytesMax = 32 << 20
)

// codec is a raft-wal Codec that adds a checksum to each entry, because raft-wal verifies no
// checksum when it reads.
type codec struct{}

// ID returns the number that identifies the entry layout.
func (codec) ID() uint64 { return codecID }

// Encode writes the encoding of l to w.
func (codec) Encode(l *raft.Log, w io.Writer) error {
	if len(l.Data) > entryDataBytesMax || len(l.Extensions) > entryDataBytesMax {
		return fmt.Errorf("a log entry of %d bytes is too large", len(l.Data)+len(l.Extensions))
	}
	if b, ok := w.(*bytes.Buffer); ok {
		b.Grow(codecHeader + len(l.Data) + len(l.Extensions) + codecTrailer)
	}
	var head [codecHeader]byte
	head[0], head[1] = codecVersion, byte(l.Type)
	binary.BigEndian.PutUint64(head[2:], l.Index)
	binary.BigEndian.PutUint64(head[10:], l.Term)
	if !l.AppendedAt.IsZero() {
		binary.BigEndian.PutUint64(head[18:], uint64(l.AppendedAt.UnixNano()))
	}
	binary.BigEndian.PutUint32(head[26:], uint32(len(l.Data)))
	binary.BigEndian.PutUint32(head[30:], uint32(len(l.Extensions)))
	sum := uint32(0)
	for _, part := range [][]byte{head[:], l.Data, l.Extensions} {
		sum = crc32c.Update(sum, part)
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	_, err := w.Write(binary.BigEndian.AppendUint32(nil, sum))
	return err
}

// Decode decodes an entry into l, which keeps no reference to b. It returns errs.Corrupt if the
// entry is malformed, and errs.Unsupported if it has an unknown version.
func (codec) Decode(b []byte, l *raft.Log) error {
	if err := decodeShared(b, l); err != nil {
		return err
	}
	l.Data, l.Extensions = bytes.Clone(l.Data), bytes.Clone(l.Extensions)
	return nil
}

// decodeShared is like Decode, but l refers to b.
func decodeShared(b []byte, l *raft.Log) error {
	const op = "consensus.Decode"
	if len(b) < codecHeader+codecTrailer {
		return errs.E(op, errs.Corrupt, "a log entry of %d bytes is too short", len(b))
	}
	if !checksumMatches(b) {
		return errs.E(op, errs.Corrupt, "a log entry does not match its checksum")
	}
	body := b[:len(b)-codecTrailer]
	if b[0] != codecVersion {
		return errs.E(op, errs.Unsupported, "a log entry has version %d; this program reads version %d", b[0], codecVersion)
	}
	dataLen, extLen := uint64(binary.BigEndian.Uint32(b[26:])), uint64(binary.BigEndian.Uint32(b[30:]))
	if codecHeader+dataLen+extLen != uint64(len(body)) {
		return errs.E(op, errs.Corrupt, "a log entry's lengths do not add up")
	}
	*l = raft.Log{
		Index: binary.BigEndian.Uint64(b[2:]),
		Term:  binary.BigEndian.Uint64(b[10:]),
		Type:  raft.LogType(b[1]),
	}
	if ns := int64(binary.BigEndian.Uint64(b[18:])); ns != 0 {
		l.AppendedAt = time.Unix(0, ns)
	}
	if dataLen > 0 {
		l.Data = body[codecHeader : codecHeader+dataLen]
	}
	if extLen > 0 {
		l.Extensions = body[codecHeader+dataLen:]
	}
	return nil
}

// checksumMatches verifies an encoded entry, which must have room for its checksum.
func checksumMatches(b []byte) bool {
	body := b[:len(b)-codecTrailer]
	return crc32c.Checksum(body) == binary.BigEndian.Uint32(b[len(body):])
}

package object

import (
	"encoding/binary"

	"minikv/proto/metapb"
)

// positionLen is the length of a FeedPosition in bytes.
const positionLen = 8 + VersionLen

// FeedPosition is the position of a bucket's worker that has sent all changes up to the one with
// this number and stamp. Later positions are greater in byte order.
func FeedPosition(number uint64, stamp []byte) []byte {
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, positionLen), number), stamp...)
}

// PositionNumber returns the number in a FeedPosition, or 0 for anything else.
func PositionNumber(position []byte) uint64 {
	if len(position) != positionLen {
		return 0
	}
	return binary.BigEndian.Uint64(position)
}

// PositionStamp returns the stamp in a FeedPosition, or nil for anything else.
func PositionStamp(position []byte) []byte {
	if len(position) != positionLen {
		return nil
	}
	return position[8:]
}

// WorkerLag returns how many changes a bucket's worker in an answer is behind, and the age of the
// oldest of them.
func WorkerLag(w *metapb.WorkerRow, nowMs int64) (changes uint64, seconds float64) {
	if w.OldestMs == 0 {
		return 0, 0
	}
	return w.Head - PositionNumber(w.Position), float64(max(0, nowMs-w.OldestMs)) / 1000
}

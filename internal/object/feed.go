package object

import (
	"encoding/binary"

	"minikv/proto/metapb"
)

// positionLen is the length of a FeedPosition in bytes.
const positionLen = 8 + VersionLen

// FeedPosition encodes a worker's position in a bucket's change feed: the worker has sent all
// changes up to the one with this number and stamp (position in the Raft log). Later positions are
// greater in byte order.
func FeedPosition(number uint64, stamp []byte) []byte {
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, positionLen), number), stamp...)
}

// PositionNumber returns the change number in a FeedPosition, or 0 if position is not one.
func PositionNumber(position []byte) uint64 {
	if len(position) != positionLen {
		return 0
	}
	return binary.BigEndian.Uint64(position)
}

// PositionStamp returns the stamp in a FeedPosition, or nil if position is not one.
func PositionStamp(position []byte) []byte {
	if len(position) != positionLen {
		return nil
	}
	return position[8:]
}

// WorkerLag returns how many changes a bucket's worker has yet to send, and the age of the oldest
// of them. w must come from a query's answer, because stored rows lack Head and OldestMs.
func WorkerLag(w *metapb.WorkerRow, nowMs int64) (changes uint64, seconds float64) {
	if w.OldestMs == 0 {
		return 0, 0
	}
	return w.Head - PositionNumber(w.Position), float64(max(0, nowMs-w.OldestMs)) / 1000
}

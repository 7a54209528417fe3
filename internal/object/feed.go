package object

import "encoding/binary"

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

package object

import "minikv/proto/metapb"

// DataID names the data of an object: it is the base of its only run, or the ID of its body.
type DataID [16]byte

// DataIDOf returns the DataID of a run or, if that is nil, of a body. It is zero without both.
func DataIDOf(run *metapb.Run, body []byte) (id DataID) {
	if run != nil {
		body = run.Base
	}
	copy(id[:], body)
	return id
}

// OpenReads describes the deleted data that the current and future reads of gateways may need.
type OpenReads struct {
	// Unread is a log index. Of what was deleted at or before it, reads need only Data.
	Unread uint64
	Data   map[DataID]bool
}

// OpenReadsMax is the largest size of OpenReads.Data for one gateway, whose heartbeats carry it.
const OpenReadsMax = 4096

package object

import (
	"bytes"
	"encoding/binary"
	"strings"

	"minikv/proto/metapb"
)

// Replicator is the kind of the workers that replicate buckets, and the prefix of their names.
const Replicator = "replicate"

// The names of the documents that configure a bucket's replication.
const (
	ReplicationDocument = "replication"
	RemotesDocument     = "remotes"
)

// ParkedMax is the maximum number of changes that a replication worker may park, that is, set aside
// for a later retry. At the limit, the worker's position stops at the next change that fails.
const ParkedMax = 100_000

// ReplicationPaused is the message that explains why a replication worker sends nothing after the
// store was restored from a backup.
const ReplicationPaused = "the store was restored from a backup, and the remote may have newer data: " +
	"check with minikv replicate verify, then run minikv replicate resume"

// ReplicatorOf returns the name of the worker that sends to a remote.
func ReplicatorOf(remote string) string { return Replicator + "/" + remote }

// RemoteOf returns the remote that a worker sends to, and whether it is a replication worker.
func RemoteOf(worker string) (string, bool) { return strings.CutPrefix(worker, Replicator+"/") }

// Walking reports whether a replication worker is in a walk: a full scan that compares all keys
// with the remote.
func Walking(w *metapb.WorkerRow) bool {
	walk := w.GetReplication().GetWalk()
	return walk != nil && walk.EndedMs == 0
}

// NeedsWalk reports whether a replication worker has missed changes since its last full scan began.
func NeedsWalk(w *metapb.WorkerRow) bool {
	return w.GetLostTotal()+w.GetSkipped() > w.GetReplication().GetMissed()
}

// ChangedAt returns the stamp (position in the Raft log) of the last known change to a version.
func ChangedAt(o *metapb.ObjectRow) []byte {
	if len(o.GetSince()) > 0 {
		return o.Since
	}
	return StoredAt(o)
}

// StoredAt returns the stamp (position in the Raft log) at which this store wrote or received a
// version.
func StoredAt(o *metapb.ObjectRow) []byte {
	if len(o.GetStored()) > 0 {
		return o.Stored
	}
	return o.GetVersion()
}

// LoweredReplicationDocument names the document of the store that has, in decimal, the replication
// factor from before it was lowered during an outage. It exists until an operator has raised the
// factor again, or has accepted the lower one.
const LoweredReplicationDocument = "lowered-replication"

// StampIndex returns the index of the Raft entry in a stamp, or 0 if stamp has the wrong length.
func StampIndex(stamp []byte) uint64 {
	if len(stamp) != VersionLen {
		return 0
	}
	return binary.BigEndian.Uint64(stamp)
}

// Unsent reports whether a replication worker has yet to process a version, from the change feed or
// in a full scan. It does not consider parked changes.
func Unsent(w *metapb.WorkerRow, key string, o *metapb.ObjectRow) bool {
	aheadOfFeed := bytes.Compare(ChangedAt(o), PositionStamp(w.GetPosition())) > 0
	aheadOfWalk := Walking(w) && key > w.Replication.Walk.Cursor
	return aheadOfFeed || aheadOfWalk || NeedsWalk(w)
}

// Omitted returns the number of objects that a replication worker has left out, plus those that the
// other site of its pair has left out here.
func Omitted(w *metapb.WorkerRow) uint64 {
	return w.GetReplication().GetOmitted() + w.GetReplication().GetLeftOutHere().GetCount()
}

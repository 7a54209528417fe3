package object

import (
	"bytes"
	"encoding/binary"
	"strings"

	"minikv/proto/metapb"
)

// Replicator is the kind of the workers that replicate buckets.
const Replicator = "replicate"

// The documents of a bucket that is replicated.
const (
	ReplicationDocument = "replication"
	RemotesDocument     = "remotes"
)

// ParkedMax is the number of parked changes at which a worker's position waits instead.
const ParkedMax = 100_000

// ReplicationPaused is why the worker of a restored store sends nothing.
const ReplicationPaused = "the store was restored from a backup, and the remote may have newer data: " +
	"check with minikv replicate verify, then run minikv replicate resume"

// ReplicatorOf returns the name of the worker that sends to a remote.
func ReplicatorOf(remote string) string { return Replicator + "/" + remote }

// RemoteOf returns the remote of a worker, and whether the worker replicates.
func RemoteOf(worker string) (string, bool) { return strings.CutPrefix(worker, Replicator+"/") }

// Walking reports whether a worker is comparing all keys with its remote.
func Walking(w *metapb.WorkerRow) bool {
	walk := w.GetReplication().GetWalk()
	return walk != nil && walk.EndedMs == 0
}

// NeedsWalk reports whether a worker has missed changes since its last walk began.
func NeedsWalk(w *metapb.WorkerRow) bool {
	return w.GetLostTotal()+w.GetSkipped() > w.GetReplication().GetMissed()
}

// ChangedAt returns the stamp of the last known change of a version.
func ChangedAt(o *metapb.ObjectRow) []byte {
	if len(o.GetSince()) > 0 {
		return o.Since
	}
	return StoredAt(o)
}

// StoredAt returns the stamp at which this store got a version.
func StoredAt(o *metapb.ObjectRow) []byte {
	if len(o.GetStored()) > 0 {
		return o.Stored
	}
	return o.GetVersion()
}

// StampIndex returns the index of the log entry in a stamp, or 0 for anything else.
func StampIndex(stamp []byte) uint64 {
	if len(stamp) != VersionLen {
		return 0
	}
	return binary.BigEndian.Uint64(stamp)
}

// Unsent reports whether a worker has yet to look at a version, apart from its parked changes.
func Unsent(w *metapb.WorkerRow, key string, o *metapb.ObjectRow) bool {
	return bytes.Compare(ChangedAt(o), PositionStamp(w.GetPosition())) > 0 || NeedsWalk(w) ||
		Walking(w) && key > w.Replication.Walk.Cursor
}

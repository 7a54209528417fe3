package liveness

import (
	"bytes"
	"maps"
	"math"
	"sync"
	"time"

	"minikv/internal/object"
	"minikv/proto/coordpb"
)

// These timeouts control when a new leader trusts its list of readers.
const (
	// unknownReadersWait is how long a new leader waits for the heartbeats of gateways if it has no
	// recent list of readers from the previous leader.
	unknownReadersWait = 15 * time.Second
	// readerListAgeMax is how old the previous leader's list of readers may be at the start of a term
	// to count as recent.
	readerListAgeMax = time.Minute
)

// Readers tracks the nodes that may still be reading deleted data, with the log index up to which
// each no longer needs that data. The leader sends the list to the other coordinators, because one
// of them may become the leader while a gateway is frozen or cut off.
type Readers struct {
	mu         sync.Mutex
	all        map[string]reader // by node name and data directory ID
	receivedAt time.Time         // when the last list arrived from a leader
}

type reader struct {
	*coordpb.Reader
	at     time.Time
	direct bool // this coordinator received the heartbeat itself
}

func readerKey(node string, id []byte) string { return node + "\x00" + string(id) }

// Heard records a heartbeat. refused is set if another node has the sender's name. Such a sender is
// tracked only if it is already in the list, because only a former member can still be reading.
func (r *Readers) Heard(j *coordpb.JoinRequest, refused bool, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := readerKey(j.Node, j.Info.GetId())
	_, known := r.all[key]
	switch {
	case j.Info.GetLeaving():
		delete(r.all, key)
		return
	case known:
	case refused || len(r.all) >= nodesMax:
		return
	case r.all == nil:
		r.all = map[string]reader{}
	}
	said := &coordpb.Reader{Node: j.Node, Id: bytes.Clone(j.Info.GetId()), Unread: j.Info.GetUnread(), Reads: j.Info.GetReads()}
	r.all[key] = reader{Reader: said, at: now, direct: true}
}

// Tell returns the list of readers that the leader sends to the other coordinators.
func (r *Readers) Tell(now time.Time) (all []*coordpb.Reader) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forget(now)
	namesLeft := object.OpenReadsMax // bounds the size of the reply
	for _, x := range r.all {
		told := &coordpb.Reader{Node: x.Node, Id: x.Id, Unread: x.Unread, SilentMs: now.Sub(x.at).Milliseconds()}
		if names := len(x.Reads.GetData()); names <= namesLeft {
			told.Reads = x.Reads
			namesLeft -= names
		}
		all = append(all, told)
	}
	return all
}

// Listen replaces the list with one that the leader has sent. It keeps the readers whose heartbeats
// this coordinator has recently received itself, since it may have become the leader by now.
func (r *Readers) Listen(all []*coordpb.Reader, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := make(map[string]reader, len(all))
	for _, x := range all {
		next[readerKey(x.Node, x.Id)] = reader{Reader: x, at: now.Add(-time.Duration(x.SilentMs) * time.Millisecond)}
	}
	for key, x := range r.all {
		if x.direct && now.Sub(x.at) < nodeSilent {
			next[key] = x
		}
	}
	r.all, r.receivedAt = next, now
}

// Unread returns a log index such that no node needs the data that entries up to that index have
// deleted, or 0 if none is known. age is how long this coordinator has been the leader. Nodes
// without a recent heartbeat still count, because they may still be sending data that they have
// read. A node of an older release reports no index, which makes the result 0.
func (r *Readers) Unread(now time.Time, age time.Duration) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isComplete(now, age) {
		return 0
	}
	least := uint64(math.MaxUint64)
	for _, x := range r.all {
		least = min(least, x.Unread)
	}
	return least
}

// OpenReads is like Unread, but names the data of downloads instead of waiting for them. If
// writesWait is set, a silent node holds only the data that it has named, so that the loss of one
// node does not stop the writes to a nearly full cluster.
func (r *Readers) OpenReads(now time.Time, age time.Duration, writesWait bool) object.OpenReads {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isComplete(now, age) {
		return object.OpenReads{}
	}
	reads := object.OpenReads{Unread: math.MaxUint64, Data: map[object.DataID]bool{}}
	for _, x := range r.all {
		onlyNamed := writesWait && x.Reads != nil && now.Sub(x.at) > nodeSilent
		if !onlyNamed {
			reads.Unread = min(reads.Unread, max(x.Unread, x.Reads.GetUnread()))
		}
		for _, id := range x.Reads.GetData() {
			reads.Data[object.DataIDOf(nil, id)] = true
		}
	}
	return reads
}

// isComplete reports whether the list has every node that may be reading.
func (r *Readers) isComplete(now time.Time, age time.Duration) bool {
	r.forget(now)
	wait := nodeSilent
	if now.Add(-age).Sub(r.receivedAt) > readerListAgeMax {
		wait = unknownReadersWait
	}
	return age >= wait && len(r.all) > 0 && len(r.all) < nodesMax
}

func (r *Readers) forget(now time.Time) {
	maps.DeleteFunc(r.all, func(_ string, x reader) bool { return now.Sub(x.at) > nodeForget })
}

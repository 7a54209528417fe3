package register

import (
	"bytes"
	"maps"
	"math"
	"sync"
	"time"

	"minikv/proto/coordpb"
)

// Times of knowing who reads.
const (
	// unknownReadersWait is how long into its term a leader that no other one told waits for gateways.
	unknownReadersWait = 15 * time.Second
	// readerListAgeMax is how old the word of another leader may be when a term begins.
	readerListAgeMax = time.Minute
)

// Readers are the nodes that may still read what was deleted, with what each last said of it. The
// leader tells the other coordinators, since one of them may lead while a gateway is frozen or cut
// off.
type Readers struct {
	mu         sync.Mutex
	all        map[string]reader // by name and data directory
	receivedAt time.Time         // when another leader last told of them
}

type reader struct {
	*coordpb.Reader
	at     time.Time
	direct bool // it was heard by this coordinator
}

func readerKey(node string, id []byte) string { return node + "\x00" + string(id) }

// Heard takes in a Join. refused says that the name is another one's: a node may go on reading
// then, but only if it was a member before.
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
	said := &coordpb.Reader{Node: j.Node, Id: bytes.Clone(j.Info.GetId()), Unread: j.Info.GetUnread()}
	r.all[key] = reader{Reader: said, at: now, direct: true}
}

// Tell is what other coordinators are told.
func (r *Readers) Tell(now time.Time) (all []*coordpb.Reader) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forget(now)
	for _, x := range r.all {
		all = append(all, &coordpb.Reader{Node: x.Node, Id: x.Id, Unread: x.Unread, SilentMs: now.Sub(x.at).Milliseconds()})
	}
	return all
}

// Listen takes in what the leader tells. Should this coordinator lead by now, whom it has heard
// stays.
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

// Unread is an entry up to which no node needs what was deleted, in a term that lasts for age. One
// that was silent for a while may still send what it reads; a program of before says nothing of it.
// 0: none is known.
func (r *Readers) Unread(now time.Time, age time.Duration) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forget(now)
	wait := nodeSilent
	if now.Add(-age).Sub(r.receivedAt) > readerListAgeMax {
		wait = unknownReadersWait
	}
	if age < wait || len(r.all) == 0 || len(r.all) >= nodesMax {
		return 0
	}
	least := uint64(math.MaxUint64)
	for _, x := range r.all {
		least = min(least, x.Unread)
	}
	return least
}

func (r *Readers) forget(now time.Time) {
	maps.DeleteFunc(r.all, func(_ string, x reader) bool { return now.Sub(x.at) > nodeForget })
}

package liveness

import (
	"testing"
	"time"

	"minikv/proto/coordpb"
)

// TestNewLeaderWaitsForSilentReaders checks that a new leader still counts gateways that may be
// reading although it has no heartbeat from them: one that is frozen or cut off, and one whose name
// another node has taken.
func TestNewLeaderWaitsForSilentReaders(t *testing.T) {
	says := func(name, id string, unread uint64) *coordpb.JoinRequest {
		r := joinOf(name, id)
		r.Info.Unread = unread
		return r
	}
	now := time.Unix(1000, 0)
	check := func(what string, r *Readers, age time.Duration, want uint64) {
		t.Helper()
		if got := r.Unread(now, age); got != want {
			t.Errorf("%s: %d, not %d", what, got, want)
		}
	}
	var old, next, stranger Readers
	for _, r := range []*coordpb.JoinRequest{says("frozen", "f", 7), says("lives", "l", 8), says("ends", "e", 1)} {
		old.Heard(r, false, now)
	}
	next.Listen(old.Tell(now), now)
	end := says("ends", "e", 1)
	end.Info.Leaving = true
	old.Heard(end, false, now)
	next.Listen(old.Tell(now), now)
	now = now.Add(5 * time.Second)
	for _, r := range []*Readers{&next, &stranger} {
		r.Heard(says("lives", "l", 9), false, now)
	}
	check("a new term", &next, time.Second, 0)
	check("one is not heard", &next, nodeSilent, 7)
	check("no leader told of others", &stranger, nodeSilent, 0)
	check("all others have had time", &stranger, unknownReadersWait, 9)

	next.Heard(says("frozen", "another", 9), false, now)
	check("another one has its name", &next, nodeSilent, 7)
	next.Heard(says("frozen", "f", 8), true, now)
	next.Heard(says("lives", "refused at its start", 0), true, now)
	check("it is back, and refused", &next, nodeSilent, 8)
	now = now.Add(nodeForget + 1)
	next.Heard(says("lives", "l", 12), false, now)
	check("it was silent for long", &next, time.Hour, 12)
}

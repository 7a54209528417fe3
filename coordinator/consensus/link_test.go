package consensus

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

// wire is a transport that counts, delays or fails the appends and heartbeats that a node sends.
type wire struct {
	*raft.InmemTransport
	delay    atomic.Int64 // a time.Duration
	cut      atomic.Bool
	messages atomic.Int64
}

func (w *wire) pass() error {
	w.messages.Add(1)
	time.Sleep(time.Duration(w.delay.Load()))
	if w.cut.Load() {
		return errors.New("cut")
	}
	return nil
}

func (w *wire) AppendEntries(id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) error {
	if err := w.pass(); err != nil {
		return err
	}
	return w.InmemTransport.AppendEntries(id, to, a, r)
}

func (w *wire) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := w.InmemTransport.AppendEntriesPipeline(id, to)
	return wirePipeline{p, w}, err
}

type wirePipeline struct {
	raft.AppendPipeline
	wire *wire
}

func (p wirePipeline) AppendEntries(a *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := p.wire.pass(); err != nil {
		return nil, err
	}
	return p.AppendPipeline.AppendEntries(a, r)
}

// threeWiredVoters founds a cluster of three voters, of which the first is the leader.
func threeWiredVoters(t *testing.T) (g *group, all []*Node, wires []*wire) {
	g = &group{nodes: map[raft.ServerID]*Node{}, trans: map[raft.ServerID]*raft.InmemTransport{}}
	for i := range 3 {
		w := new(wire)
		n := g.openOn(t, vfs.NewMem(), i == 0, func(tr *raft.InmemTransport) raft.Transport {
			w.InmemTransport = tr
			return w
		})
		all, wires = append(all, n), append(wires, w)
		if i == 0 {
			awaitReady(t, n)
			foundCluster(t, n)
			continue
		}
		must(t, all[0].raft.AddVoter(n.ID(), raft.ServerAddress(n.ID()), 0, 10*time.Second).Error())
	}
	return g, all, wires
}

// TestIdleLeaderSendsFewMessages also checks that the followers learn the last commit, and that an
// idle leader without a majority steps down in time.
func TestIdleLeaderSendsFewMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, all, wires := threeWiredVoters(t)
		leader := all[0]
		createBucket(t, leader, "bucket")
		time.Sleep(200 * time.Millisecond)
		for _, n := range all {
			require.Equal(t, leader.Applied(), n.Applied())
		}
		time.Sleep(idleAfter)
		before, term := wires[0].messages.Load(), leader.Status().Term
		time.Sleep(time.Minute)
		perFollower := float64(wires[0].messages.Load()-before) / 2 / 60
		require.Less(t, perFollower, 5.0, "messages a second")
		require.Equal(t, term, leader.Status().Term)

		wires[0].delay.Store(int64(10 * time.Second))
		time.Sleep(heardMax + leaseTimeout + 20*time.Millisecond)
		require.NotEqual(t, "Leader", leader.Status().State)
	})
}

// TestReturningFollowerCatchesUpAtOnce checks that Raft's backoff has not grown during the outage,
// and that a backlog of small entries needs few round trips.
func TestReturningFollowerCatchesUpAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, all, wires := threeWiredVoters(t)
		leader, away := all[0], all[2]
		wires[0].Disconnect(wires[2].LocalAddr())
		for i := range 1000 {
			_, err := leader.Propose(t.Context(), sizedCommand(fmt.Sprint(i), 10))
			require.NoError(t, err)
		}
		time.Sleep(time.Minute)
		wires[0].delay.Store(int64(100 * time.Millisecond))
		wires[0].Connect(wires[2].LocalAddr(), wires[2].InmemTransport)
		began := time.Now()
		awaitApplied(t, away, leader.Applied())
		require.Less(t, time.Since(began), 1500*time.Millisecond)
		require.Equal(t, hash(t, leader), hash(t, away))
	})
}

// TestOnlySentEntriesCount makes a request that needs many appends, and lets the follower receive
// only one of them. Raft must not take the others for stored (C1).
func TestOnlySentEntriesCount(t *testing.T) {
	var entries []*raft.Log
	for i := range uint64(appendEntriesMax) {
		entries = append(entries, &raft.Log{Index: i + 1, Term: 1, Data: make([]byte, 400<<10)})
	}
	synctest.Test(t, func(t *testing.T) {
		_, near := raft.NewInmemTransport("leader")
		_, far := raft.NewInmemTransport("follower")
		near.Connect("follower", far)
		leader, err := newSafeTransport(near, messageGuard{log: openTestLog(t, vfs.NewMem())})
		require.NoError(t, err)
		defer leader.Close()
		request := func() *raft.AppendEntriesRequest {
			return &raft.AppendEntriesRequest{Term: 1, Entries: append([]*raft.Log(nil), entries...), LeaderCommitIndex: appendEntriesMax}
		}
		accept := func() {
			rpc := <-far.Consumer()
			if a := rpc.Command.(*raft.AppendEntriesRequest); len(a.Entries) != 2 || a.LeaderCommitIndex != 2 {
				t.Errorf("%d entries with the commit index %d", len(a.Entries), a.LeaderCommitIndex)
			}
			rpc.Respond(&raft.AppendEntriesResponse{Term: 1, Success: true}, nil)
		}

		go accept()
		plain := request()
		require.NoError(t, leader.AppendEntries("first", "follower", plain, new(raft.AppendEntriesResponse)))
		require.Equal(t, entries[:2], plain.Entries)

		go accept()
		p, err := leader.AppendEntriesPipeline("second", "follower")
		require.NoError(t, err)
		failed := make(chan error)
		go func() {
			_, err := p.AppendEntries(request(), new(raft.AppendEntriesResponse))
			failed <- err
		}()
		require.Equal(t, entries[:2], (<-p.Consumer()).Request().Entries)
		unanswered := <-p.Consumer()
		require.False(t, unanswered.Response().Success)
		require.EqualValues(t, 2, unanswered.Request().PrevLogEntry)
		require.Error(t, <-failed)
	})
}

// TestDeposedLeaderExtendsNoRequest checks that a request never gets entries that another leader
// has put into the log.
func TestDeposedLeaderExtendsNoRequest(t *testing.T) {
	log := openTestLog(t, vfs.NewMem())
	appendEntries(t, log, 1, 50)
	for current, want := range map[uint64]int{1: 50, 2: appendEntriesMax} {
		require.NoError(t, log.SetUint64(keyCurrentTerm, current))
		a := &raft.AppendEntriesRequest{Term: 1}
		for i := range uint64(appendEntriesMax) {
			a.Entries = append(a.Entries, entry(i+1))
		}
		(&link{bytes: appendBytesFirst, matches: true}).extend(a, log)
		require.Len(t, a.Entries, want)
	}
}

func TestWindowFollowsTheLink(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		roundTrip, stored time.Duration
		bytes             int
		window, limit     int
	}{
		"near":                 {ms, 2 * ms, 100, appendsInFlight, appendBytesFirst},
		"near, with slow disk": {ms, 101 * ms, 100, appendsInFlight, appendBytesFirst},
		"far":                  {100 * ms, 101 * ms, 100, 22, appendBytesFirst},
		"far, with slow disk":  {100 * ms, 200 * ms, 100, 3, appendBytesFirst},
		"far and wide":         {100 * ms, 101 * ms, 2 << 20, 2, 4 << 20},
		"far and thin":         {100 * ms, 2000 * ms, 1 << 20, appendsInFlight, appendBytesMin},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := (&links{bytesMax: 4 << 20}).to("follower", 1)
			for range 3 {
				l.roundTrip.Observe(c.roundTrip)
				l.answered(&raft.AppendEntriesRequest{Entries: []*raft.Log{{Data: make([]byte, c.bytes)}}}, c.stored, true)
				time.Sleep(time.Second)
			}
			inFlight := newBacklog()
			for l.hasRoom(inFlight) {
				inFlight.add(c.bytes)
			}
			require.EqualValues(t, c.window, inFlight.count.Load(), name)
			require.Equal(t, c.limit, l.bytes, name)
		})
	}
}

// TestTransfersToAStalledFollowerDoNotStopWrites repeats a transfer to a follower that lacks
// entries and gets none. It succeeds once the follower is back.
func TestTransfersToAStalledFollowerDoNotStopWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, all, wires := threeWiredVoters(t)
		leader, away := all[0], all[2]
		wires[0].Disconnect(wires[2].LocalAddr())
		createBucket(t, leader, "missed")
		time.Sleep(time.Second)
		for i := range 10 {
			require.Error(t, leader.TransferTo(string(away.ID())))
			time.Sleep(time.Millisecond) // Raft ends a transfer just after it has reported the failure
			createBucket(t, leader, fmt.Sprint("bucket-", i))
		}
		wires[0].Connect(wires[2].LocalAddr(), wires[2].InmemTransport)
		awaitApplied(t, away, leader.Applied())
		time.Sleep(time.Second)
		require.NoError(t, leader.TransferTo(string(away.ID())))
	})
}

package consensus

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// sizedCommand returns a command for the key with approximately the given size in bytes.
func sizedCommand(key string, bytes int) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{
		Key: key, Tags: []*metapb.Pair{{Name: "t", Value: strings.Repeat("x", bytes)}},
	}}}
}

// fakeFuture is the future of an entry, which completes when the test closes ready.
type fakeFuture struct {
	ready chan struct{}
	err   error
	res   any
}

func (f *fakeFuture) Error() error  { <-f.ready; return f.err }
func (f *fakeFuture) Response() any { return f.res }

// fakeRaft records proposed entries. The result of each command is its key. While held is set, the
// test must complete the futures itself.
type fakeRaft struct {
	mu      sync.Mutex
	entries []*metapb.Entry
	bytes   []int
	futures []*fakeFuture
	err     error
	held    bool
}

func (r *fakeRaft) apply(b []byte) applyFuture {
	e, err := meta.DecodeEntry(b)
	if err == nil {
		err = meta.CheckEntry(e)
	}
	if err != nil {
		panic(err)
	}
	out := entryResult{}
	for _, c := range e.Commands {
		out.results = append(out.results, &metapb.Result{Message: c.GetPutTags().GetKey()})
	}
	f := &fakeFuture{ready: make(chan struct{}), res: out, err: r.err}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.entries, r.bytes, r.futures = append(r.entries, e), append(r.bytes, len(b)), append(r.futures, f)
	if !r.held {
		close(f.ready)
	}
	return f
}

func always() bool { return true }

// TestCommandsAreBatchedWhileTwoEntriesAreInFlight checks that the third command waits, and shares
// its entry with all commands that arrive during that wait.
func TestCommandsAreBatchedWhileTwoEntriesAreInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRaft{held: true}
		p := newProposer(r.apply, always, time.Now, nil)
		var wg sync.WaitGroup
		propose := func(key string) {
			wg.Go(func() {
				got, err := p.propose(t.Context(), sizedCommand(key, 10))
				if err != nil || got.Message != key {
					t.Errorf("%s: %v, %v", key, got, err)
				}
			})
			synctest.Wait()
		}
		for i := range 10 {
			propose(fmt.Sprint("k", i))
		}
		if len(r.entries) != groupsInFlight {
			t.Fatalf("%d entries are on their way", len(r.entries))
		}
		r.mu.Lock()
		r.held = false
		r.mu.Unlock()
		close(r.futures[0].ready)
		synctest.Wait()
		if len(r.entries) != 3 || len(r.entries[2].Commands) != 8 {
			t.Fatalf("%d entries, the last of %d commands", len(r.entries), len(r.entries[len(r.entries)-1].Commands))
		}
		close(r.futures[1].ready)
		wg.Wait()
		p.close(time.Second)
	})
}

// TestCommandsProposedTogether checks that the commands of proposeTogether get one entry, which no
// other command shares.
func TestCommandsProposedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRaft{held: true}
		p := newProposer(r.apply, always, time.Now, always)
		var wg sync.WaitGroup
		for _, keys := range []string{"a", "b", "cde", "f"} {
			wg.Go(func() {
				var commands []*metapb.Command
				for _, key := range keys {
					commands = append(commands, sizedCommand(string(key), 10))
				}
				results, err := make([]*metapb.Result, 1), error(nil)
				if len(commands) == 1 {
					results[0], err = p.propose(t.Context(), commands[0])
				} else {
					results, err = p.proposeTogether(t.Context(), commands)
				}
				got := ""
				for _, result := range results {
					got += result.GetMessage()
				}
				if err != nil || got != keys {
					t.Errorf("%s: %q, %v", keys, got, err)
				}
			})
			synctest.Wait()
		}
		r.mu.Lock()
		r.held = false
		r.mu.Unlock()
		close(r.futures[0].ready)
		wg.Wait()
		if len(r.entries) != 4 || len(r.entries[2].Commands) != 3 {
			t.Errorf("the entries are %v", r.entries)
		}
		p.close(time.Second)
	})
}

// TestSingleMemberHasOneEntryInFlight checks that only one entry is in flight until the group gets
// more members.
func TestSingleMemberHasOneEntryInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRaft{held: true}
		var together atomic.Bool
		p := newProposer(r.apply, always, time.Now, func() bool { return !together.Load() })
		var wg sync.WaitGroup
		for i := range 10 {
			wg.Go(func() {
				if _, err := p.propose(t.Context(), sizedCommand(fmt.Sprint("k", i), 10)); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		if len(r.entries) != 1 {
			t.Fatalf("%d entries are on their way", len(r.entries))
		}
		together.Store(true) // run has already called alone for the group that is waiting
		close(r.futures[0].ready)
		synctest.Wait()
		wg.Go(func() { _, _ = p.propose(t.Context(), sizedCommand("more", 10)) })
		synctest.Wait()
		if len(r.entries) != 3 || len(r.entries[1].Commands) != 9 {
			t.Fatalf("%d entries, the last of %d commands", len(r.entries), len(r.entries[len(r.entries)-1].Commands))
		}
		close(r.futures[1].ready)
		close(r.futures[2].ready)
		wg.Wait()
		p.close(time.Second)
	})
}

// TestGroupsAreBounded checks the limits on a group's commands and bytes. A large command gets its
// own entry, and a command above commandBytesMax is refused.
func TestGroupsAreBounded(t *testing.T) {
	for _, x := range []struct {
		name             string
		commands, bytes  int
		commandsMax, max int
	}{
		{"commands", 2000, 10, groupCommandsMax, groupBytesMax},
		{"bytes", 100, 20 << 10, 12, groupBytesMax},
		{"large", 5, 1 << 20, 1, 1<<20 + 1<<10},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &fakeRaft{held: true}
				p := newProposer(r.apply, always, time.Now, nil)
				var wg sync.WaitGroup
				for i := range x.commands {
					wg.Go(func() {
						if _, err := p.propose(t.Context(), sizedCommand(fmt.Sprint(i), x.bytes)); err != nil {
							t.Error(err)
						}
					})
				}
				synctest.Wait()
				for done := 0; done < len(r.futures); done++ {
					close(r.futures[done].ready)
					synctest.Wait()
				}
				wg.Wait()
				p.close(time.Second)
				largest, total := 0, 0
				for i, e := range r.entries {
					largest, total = max(largest, len(e.Commands)), total+len(e.Commands)
					if r.bytes[i] > x.max {
						t.Fatalf("an entry has %d bytes", r.bytes[i])
					}
				}
				if total != x.commands || largest != x.commandsMax {
					t.Fatalf("%d commands in all, at most %d in an entry, expected %d and %d", total, largest, x.commands, x.commandsMax)
				}
			})
		})
	}
	p := newProposer(new(fakeRaft).apply, always, time.Now, nil)
	defer p.close(time.Second)
	if _, err := p.propose(t.Context(), sizedCommand("k", commandBytesMax)); !errs.Is(err, errs.LimitExceeded) {
		t.Fatalf("a command above the limit: %v", err)
	}
}

// TestUnknownCommandsAreNotProposed uses fields and operations of a newer release, which arrive as
// unknown fields of the command or of a nested message. Such a command would stop every replica, so
// it must be refused before it enters the log, whichever format level it declares.
func TestUnknownCommandsAreNotProposed(t *testing.T) {
	r := &fakeRaft{}
	p := newProposer(r.apply, always, time.Now, nil)
	defer p.close(time.Second)
	unknown := []byte{0xF8, 0x7F, 1} // field 2047, varint 1
	field, operation, within := sizedCommand("k", 1), new(metapb.Command), sizedCommand("k", 1)
	field.ProtoReflect().SetUnknown(unknown)
	operation.ProtoReflect().SetUnknown(unknown)
	within.GetPutTags().ProtoReflect().SetUnknown(unknown)
	raise := &metapb.Command{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: meta.Level + 1}}}
	for name, c := range map[string]*metapb.Command{"field": field, "operation": operation, "field within": within, "level": raise} {
		for _, c.Level = range []uint32{0, 1, meta.Level} {
			if _, err := p.propose(t.Context(), c); !errs.Is(err, errs.Unsupported) {
				t.Errorf("unknown %s, level %d: %v", name, c.Level, err)
			}
		}
	}
	if len(r.entries) > 0 {
		t.Errorf("%d entries", len(r.entries))
	}
}

// TestStampsFollowTheClock checks that timestamps do not run backwards after a small correction of
// the clock, but do follow a correction of a year. It also checks that the level and the seed are
// filled in.
func TestStampsFollowTheClock(t *testing.T) {
	var now atomic.Int64
	r := new(fakeRaft)
	p := newProposer(r.apply, always, func() time.Time { return time.UnixMilli(now.Load()) }, nil)
	defer p.close(time.Second)
	for _, ms := range []int64{100, 50, 200, 150, 365 * 86400_000, 300} {
		now.Store(ms)
		c := sizedCommand("k", 1)
		c.TimeMs = 7 // the proposer must override the client's timestamp
		if _, err := p.propose(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	for i, want := range []int64{100, 100, 200, 200, 365 * 86400_000, 300} {
		c := r.entries[i].Commands[0]
		if c.TimeMs != want || c.Level != 1 || len(c.Seed) != seedBytes {
			t.Errorf("entry %d: time %d, level %d, seed of %d bytes", i, c.TimeMs, c.Level, len(c.Seed))
		}
	}
}

// TestFailuresAreClassified checks which of Raft's errors mean that a command was not proposed, and
// which leave its result indeterminate (C5, I3).
func TestFailuresAreClassified(t *testing.T) {
	for err, want := range map[error]errs.Kind{
		raft.ErrNotLeader:                    errs.NotLeader,
		raft.ErrEnqueueTimeout:               errs.NotProposed,
		raft.ErrLeadershipTransferInProgress: errs.NotProposed,
		raft.ErrLeadershipLost:               errs.IndeterminateResult,
		raft.ErrRaftShutdown:                 errs.IndeterminateResult,
		raft.ErrAbortedByRestore:             errs.IndeterminateResult,
		errors.New("disk on fire"):           errs.IndeterminateResult,
	} {
		p := newProposer((&fakeRaft{err: err}).apply, always, time.Now, nil)
		if _, got := p.propose(t.Context(), sizedCommand("k", 1)); !errs.Is(got, want) {
			t.Errorf("%v is %v, expected %v", err, errs.KindOf(got), want)
		}
		p.close(time.Second)
	}
	p := newProposer(new(fakeRaft).apply, func() bool { return false }, time.Now, nil)
	defer p.close(time.Second)
	if _, err := p.propose(t.Context(), sizedCommand("k", 1)); !errs.Is(err, errs.NotLeader) {
		t.Errorf("not leading: %v", err)
	}
}

// TestCommandCanceledInQueueIsNotProposed checks that a caller that cancels while its command is
// queued gets errs.NotProposed, and one that cancels later gets errs.IndeterminateResult.
func TestCommandCanceledInQueueIsNotProposed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRaft{held: true}
		p := newProposer(r.apply, always, time.Now, nil)
		ctx, cancel := context.WithCancel(t.Context())
		errors := make(chan error, 10)
		for range 5 {
			go func() {
				_, err := p.propose(ctx, sizedCommand("k", 1))
				errors <- err
			}()
			// The first two commands fill the slots, the third waits for a slot, and the rest are queued.
			synctest.Wait()
		}
		cancel()
		synctest.Wait()
		count := map[errs.Kind]int{}
		for range 5 {
			count[errs.KindOf(<-errors)]++
		}
		if count[errs.IndeterminateResult] != 2 || count[errs.NotProposed] != 3 {
			t.Errorf("%v", count)
		}
		for _, f := range r.futures {
			close(f.ready)
		}
		synctest.Wait()
		if len(r.entries) != 2 {
			t.Errorf("%d entries: what was withdrawn was proposed", len(r.entries))
		}
		p.close(time.Second)
	})
}

// TestCloseAbandonsEntriesAfterGracePeriod checks that close does not wait forever for entries that
// Raft never completes.
func TestCloseAbandonsEntriesAfterGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRaft{held: true}
		p := newProposer(r.apply, always, time.Now, nil)
		kinds := make(chan errs.Kind, 8)
		for range 6 {
			go func() {
				_, err := p.propose(t.Context(), sizedCommand("k", 1))
				kinds <- errs.KindOf(err)
			}()
			synctest.Wait()
		}
		start := time.Now()
		p.close(time.Second)
		if took := time.Since(start); took != time.Second {
			t.Errorf("close took %v", took)
		}
		count := map[errs.Kind]int{}
		for range 6 {
			count[<-kinds]++
		}
		if count[errs.IndeterminateResult] != 2 || count[errs.NotProposed] != 4 {
			t.Errorf("%v", count)
		}
		if _, err := p.propose(t.Context(), sizedCommand("k", 1)); !errs.Is(err, errs.NotProposed) {
			t.Errorf("after closing: %v", err)
		}
		for _, f := range r.futures { // lets the remaining goroutines end, as synctest requires
			close(f.ready)
		}
	})
}

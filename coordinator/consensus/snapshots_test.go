package consensus

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

const testDir = "/node"

func foundCommand() *metapb.Command {
	shard := &metapb.ShardRow{Epoch: 1, Members: []uint32{1}}
	return &metapb.Command{Op: &metapb.Command_CreateCluster{CreateCluster: &metapb.CreateCluster{
		Id: make([]byte, 16), Fsync: "always", Pool: &metapb.PoolRow{Shards: 1, Replication: 1, BlobSize: 1 << 20},
		Volumes: []*metapb.VolumeRow{{Number: 1, Id: make([]byte, 16)}}, Shards: []*metapb.ShardRow{shard},
	}}}
}

func foundCluster(t testing.TB, n *Node) {
	t.Helper()
	r, err := n.Propose(t.Context(), foundCommand())
	must(t, err)
	if r.Failed {
		t.Fatal(r)
	}
}

func createBucket(t testing.TB, n *Node, name string) {
	t.Helper()
	r, err := n.Propose(t.Context(), &metapb.Command{Op: &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{Name: name, Owner: "o"}}})
	must(t, err)
	if r.Failed {
		t.Fatal(r)
	}
}

func hash(t testing.TB, n *Node) [32]byte {
	t.Helper()
	h, err := n.Hash()
	must(t, err)
	return h
}

// leaderWithSnapshot runs and closes a node with some buckets. It returns the node's files, its
// snapshot's metadata and tar stream, and the hash of its state.
func leaderWithSnapshot(t testing.TB) (fs *vfs.Mem, meta *raft.SnapshotMeta, stream []byte, h [32]byte) {
	t.Helper()
	fs = vfs.NewMem()
	n := openNode(t, testOptions(t, fs, testDir))
	awaitReady(t, n)
	foundCluster(t, n)
	for i := range 30 {
		createBucket(t, n, fmt.Sprintf("bucket-%02d", i))
	}
	must(t, n.Snapshot(t.Context()))
	metas, err := n.snaps.List()
	must(t, err)
	meta, r, err := n.snaps.Open(metas[0].ID)
	must(t, err)
	stream, err = io.ReadAll(r)
	must(t, err)
	must(t, r.Close())
	if int64(len(stream)) != meta.Size {
		t.Fatalf("the stream has %d bytes, its description says %d", len(stream), meta.Size)
	}
	h = hash(t, n)
	must(t, n.Close())
	return fs, meta, stream, h
}

// TestARestartNeedsNoRestore checks that the state counts as covering the snapshot, although the
// snapshot's index includes Raft entries that never reach the state machine.
func TestARestartNeedsNoRestore(t *testing.T) {
	fs, _, _, h := leaderWithSnapshot(t)
	n := openNode(t, testOptions(t, fs.CrashClone(vfs.Survival{}), testDir))
	if n.state.number != 1 {
		t.Fatalf("the state was replaced: it is number %d", n.state.number)
	}
	awaitReady(t, n)
	if hash(t, n) != h {
		t.Fatal("the state differs")
	}
}

// TestCrashDuringSnapshotRestoreLosesNothing crashes a follower at every file operation between
// storing a leader's snapshot and switching to the restored state (I1).
func TestCrashDuringSnapshotRestoreLosesNothing(t *testing.T) {
	_, meta, stream, h := leaderWithSnapshot(t)
	mem := vfs.NewMem()
	var mu sync.Mutex
	var cuts []*vfs.Mem
	complete := false // set once the sink is closed
	inject := vfs.NewInject(mem, vfs.Hooks{After: func(op vfs.Op, _ error) {
		mu.Lock()
		defer mu.Unlock()
		if complete && op.Kind.Changes() {
			cuts = append(cuts, mem.CrashClone(vfs.Survival{Percent: 50, Torn: true, Seed: uint64(len(cuts))}))
		}
	}})
	o := testOptions(t, inject, testDir)
	o.Bootstrap = false
	n := openNode(t, o)
	k, err := n.snaps.Create(1, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	must(t, err)
	_, err = io.Copy(k, bytes.NewReader(stream))
	must(t, err)
	must(t, k.Close())
	mu.Lock()
	complete = true
	mu.Unlock()
	_, r, err := n.snaps.Open(k.ID())
	must(t, err)
	must(t, n.fsm.Restore(r))
	if hash(t, n) != h || n.fsm.applied.Load() < meta.Index-2 {
		t.Fatalf("the restored state differs, or stands at %d", n.fsm.applied.Load())
	}
	mu.Lock()
	complete = false
	mu.Unlock()
	if len(cuts) < 20 {
		t.Fatalf("only %d cuts", len(cuts))
	}
	for i, fs := range cuts {
		o := testOptions(t, fs, testDir)
		o.Bootstrap = false
		n, err := Open(o)
		if err != nil {
			t.Fatalf("cut %d: %v", i, err)
		}
		if hash(t, n) != h {
			t.Fatalf("cut %d: the state differs", i)
		}
		names, err := fs.List(fs.PathJoin(testDir, stateDir))
		must(t, err)
		if len(names) != 2 {
			t.Fatalf("cut %d: what is left is %v", i, names)
		}
		must(t, n.Close())
	}
}

// TestLogOlderThanSnapshotIsDropped checks that a start drops a log that ends before the newest
// snapshot, so that the next entry can be appended.
func TestLogOlderThanSnapshotIsDropped(t *testing.T) {
	_, meta, stream, h := leaderWithSnapshot(t)
	fs := vfs.NewMem()
	o := testOptions(t, fs, testDir)
	n := openNode(t, o)
	awaitReady(t, n)
	id := n.ID()
	must(t, n.Close())
	snaps, err := openSnapshots(fs, fs.PathJoin(testDir, snapshotDir))
	must(t, err)
	config := raft.Configuration{Servers: []raft.Server{{ID: id, Address: raft.ServerAddress(id)}}}
	k, err := snaps.Create(1, meta.Index, meta.Term, config, 1, nil)
	must(t, err)
	_, err = k.Write(stream)
	must(t, err)
	must(t, k.Close())
	n = openNode(t, o)
	awaitReady(t, n)
	if hash(t, n) != h {
		t.Fatal("the state differs")
	}
	createBucket(t, n, "another")
	if s := n.Status(); s.AppliedIndex <= meta.Index {
		t.Fatalf("%+v", s)
	}
}

// TestALostLogIsNoticed checks that a database without a log or a snapshot is not mistaken for a
// new node.
func TestALostLogIsNoticed(t *testing.T) {
	fs, _, _, _ := leaderWithSnapshot(t)
	for _, dir := range []string{logDir, snapshotDir} {
		must(t, fs.RemoveAll(fs.PathJoin(testDir, dir)))
	}
	if _, err := Open(testOptions(t, fs, testDir)); !errs.Is(err, errs.Corrupt) {
		t.Fatalf("%v", err)
	}
}

// TestDamagedStreamsAreRefused checks that a sink refuses a tar stream that is truncated, has a
// flipped bit, or names a file outside its directory.
func TestDamagedStreamsAreRefused(t *testing.T) {
	_, meta, stream, _ := leaderWithSnapshot(t)
	// The flipped bit must be in a file. The padding between files is neither checked nor extracted.
	inFile := bytes.Index(stream, []byte("[Version]")) // the start of Pebble's OPTIONS
	for name, damage := range map[string]func([]byte) []byte{
		"cut":     func(b []byte) []byte { return b[:len(b)/2] },
		"no sum":  func(b []byte) []byte { return b[:len(b)-4*tarBlock] },
		"flipped": func(b []byte) []byte { b[inFile] ^= 1; return b },
		"foreign": func(b []byte) []byte { copy(b, "../../etc/passwd\x00"); return b },
		"empty":   func(b []byte) []byte { return nil },
	} {
		fs := vfs.NewMem()
		s, err := openSnapshots(fs, "/snaps")
		must(t, err)
		k, err := s.Create(1, meta.Index, meta.Term, meta.Configuration, 1, nil)
		must(t, err)
		_, werr := k.Write(damage(bytes.Clone(stream)))
		if cerr := k.Close(); werr == nil && cerr == nil {
			t.Errorf("%s: taken", name)
		}
		if names, _ := fs.List("/snaps"); len(names) != 0 {
			t.Errorf("%s: left behind: %v", name, names)
		}
	}
}

// TestRetention checks that the store keeps the two newest snapshots, and any that are being read.
func TestRetention(t *testing.T) {
	fs := vfs.NewMem()
	o := testOptions(t, fs, testDir)
	n := openNode(t, o)
	awaitReady(t, n)
	foundCluster(t, n)
	var reader io.ReadCloser
	for i := range 5 {
		createBucket(t, n, fmt.Sprintf("bucket-%d", i))
		must(t, n.Snapshot(t.Context()))
		if i == 0 {
			ids, err := n.snaps.ids()
			must(t, err)
			_, reader, err = n.snaps.Open(ids[0])
			must(t, err)
		}
	}
	ids, err := n.snaps.ids()
	must(t, err)
	if len(ids) != 3 {
		t.Fatalf("%d snapshots while one is read", len(ids))
	}
	if _, err := io.Copy(io.Discard, reader); err != nil {
		t.Fatalf("the snapshot being read: %v", err)
	}
	must(t, reader.Close())
	after, err := n.snaps.ids()
	must(t, err)
	if !slices.Equal(after, ids[:2]) {
		t.Fatalf("%v stayed of %v", after, ids)
	}
	must(t, fs.MkdirAll(fs.PathJoin(testDir, snapshotDir, "x"+tmpSuffix, "db"), 0o700))
	must(t, n.Close())
	openNode(t, o)
	if all, _ := fs.List(fs.PathJoin(testDir, snapshotDir)); len(all) != 2 {
		t.Fatalf("temporary folders outlived the start: %v", all)
	}
}

// TestLogSizeTriggersSnapshot checks that a snapshot is taken after SnapshotEveryBytes of log, and
// that the number of trailing entries stays within its bounds.
func TestLogSizeTriggersSnapshot(t *testing.T) {
	fs := vfs.NewMem()
	o := testOptions(t, fs, testDir)
	o.SnapshotEveryBytes = 64 << 10
	n := openNode(t, o)
	awaitReady(t, n)
	foundCluster(t, n)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for i := 0; n.newestSnapshot() == 0; i++ {
		must(t, ctx.Err())
		createBucket(t, n, fmt.Sprintf("bucket-%06d", i))
	}
	if got := n.raft.ReloadableConfig().TrailingLogs; got < trailingEntriesMin || got > trailingEntriesMax {
		t.Fatalf("%d trailing entries", got)
	}
}

// TestSnapshotTriggerCountsBytesAcrossRestarts checks that a node eventually takes a snapshot even
// if no single run writes enough. It also checks that the applied state survives a clean stop.
func TestSnapshotTriggerCountsBytesAcrossRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := testOptions(t, vfs.NewMem(), testDir)
		o.SnapshotEveryBytes = 64 << 10
		for life := range 10 {
			n := openNode(t, o)
			applied := n.Applied()
			awaitReady(t, n)
			if life == 0 {
				foundCluster(t, n)
			} else if last := n.log.bytesAtOpen; last > 0 && applied == 0 {
				t.Fatalf("%d bytes of log are applied again", last)
			}
			for n.log.appended.Load() < 20<<10 {
				createBucket(t, n, fmt.Sprintf("bucket-%d-%06d", life, n.log.appended.Load()))
			}
			if n.log.bytesAtOpen+n.log.appended.Load() >= o.SnapshotEveryBytes {
				for begin := time.Now(); n.newestSnapshot() == 0; time.Sleep(time.Millisecond) {
					if time.Since(begin) > time.Minute {
						t.Fatal("no snapshot")
					}
				}
				return
			}
			must(t, n.Close())
		}
		t.Fatal("the bytes of earlier lives do not count")
	})
}

// TestAnUnknownLevelStopsEverything checks that nothing is applied, proposed or read after an entry
// whose format level this release does not know.
func TestAnUnknownLevelStopsEverything(t *testing.T) {
	o := testOptions(t, vfs.NewMem(), testDir)
	var f fatals
	o.Fatal = f.add
	n := openNode(t, o)
	awaitReady(t, n)
	foundCluster(t, n)
	before := hash(t, n)
	fut := n.raft.Apply([]byte{0x08, 0x63}, time.Minute) // an entry with format level 99
	must(t, fut.Error())
	if r := fut.Response().(entryResult); !errs.Is(r.err, errs.Unsupported) || f.n.Load() == 0 {
		t.Fatalf("%v, %d fatal", r.err, f.n.Load())
	}
	if _, err := n.Propose(t.Context(), sizedCommand("k", 1)); !errs.Is(err, errs.NotProposed) {
		t.Fatalf("a proposal after it: %v", err)
	}
	if _, err := n.Read(t.Context(), &metapb.Query{Q: &metapb.Query_Layout{}}); !errs.Is(err, errs.Unavailable) {
		t.Fatalf("a read after it: %v", err)
	}
	fut = n.raft.Apply([]byte{0x08, 0x01}, time.Minute)
	must(t, fut.Error())
	if r := fut.Response().(entryResult); r.err == nil {
		t.Fatal("a later entry was applied")
	}
	if hash(t, n) != before {
		t.Fatal("the state changed")
	}
}

// TestBootstrapSurvivesACrashAtEveryOperation checks that a node starts after a crash at any file
// operation of its very first start.
func TestBootstrapSurvivesACrashAtEveryOperation(t *testing.T) {
	mem := vfs.NewMem()
	var mu sync.Mutex
	var cuts []*vfs.Mem
	o := testOptions(t, vfs.NewInject(mem, vfs.Hooks{After: func(op vfs.Op, _ error) {
		if !op.Kind.Changes() {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		cuts = append(cuts, mem.CrashClone(vfs.Survival{Percent: []int{0, 50, 100}[len(cuts)%3], Seed: uint64(len(cuts))}))
	}}), testDir)
	o.ElectionTimeout = 5 * time.Millisecond
	n := openNode(t, o)
	awaitReady(t, n)
	must(t, n.Close())
	t.Logf("%d cuts", len(cuts))
	for i, fs := range cuts {
		o := testOptions(t, fs, testDir)
		o.ElectionTimeout = 5 * time.Millisecond
		n, err := Open(o)
		if err != nil {
			t.Fatalf("cut %d: %v", i, err)
		}
		awaitReady(t, n)
		must(t, n.Close())
	}
}

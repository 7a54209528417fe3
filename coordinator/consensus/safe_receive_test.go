package consensus

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// scriptedFollower is a voter that receives only the messages that a test sends it on behalf of
// leaders and candidates.
type scriptedFollower struct {
	t *testing.T
	*Node
	trans *raft.InmemTransport
}

func openScriptedFollower(t *testing.T, fs vfs.FS) *scriptedFollower {
	p := &scriptedFollower{t: t}
	o := testOptions(t, fs, testDir)
	o.Bootstrap, o.ElectionTimeout = false, time.Hour // the node never starts an election itself
	o.Transport = func(id raft.ServerID) (raft.Transport, error) {
		_, p.trans = raft.NewInmemTransport("voter")
		return p.trans, nil
	}
	p.Node = openNode(t, o)
	if !p.Formed() {
		must(t, p.Form([]Member{{ID: string(p.ID()), Address: "voter", Voter: true}, {ID: "a", Address: "a", Voter: true}, {ID: "b", Address: "b", Voter: true}}))
	}
	return p
}

func (p *scriptedFollower) leader(name string) (*raft.InmemTransport, raft.RPCHeader) {
	_, tr := raft.NewInmemTransport(raft.ServerAddress(name))
	tr.Connect("voter", p.trans)
	return tr, raft.RPCHeader{ProtocolVersion: 3, ID: []byte(name), Addr: []byte(name)}
}

// sendEntries sends the entries from after+1 to last, all with the term lastTerm, and reports
// whether the follower accepted them.
func (p *scriptedFollower) sendEntries(leader string, term, after, afterTerm, last, lastTerm, commit uint64) bool {
	p.t.Helper()
	tr, head := p.leader(leader)
	m := &raft.AppendEntriesRequest{RPCHeader: head, Term: term, PrevLogEntry: after, PrevLogTerm: afterTerm, LeaderCommitIndex: commit}
	for i := after + 1; i <= last; i++ {
		m.Entries = append(m.Entries, &raft.Log{Index: i, Term: lastTerm, Type: raft.LogNoop})
	}
	var r raft.AppendEntriesResponse
	must(p.t, tr.AppendEntries("", "voter", m, &r))
	return r.Success
}

func (p *scriptedFollower) sendSnapshot(leader string, term uint64, meta *raft.SnapshotMeta, stream []byte) bool {
	p.t.Helper()
	tr, head := p.leader(leader)
	var r raft.InstallSnapshotResponse
	err := tr.InstallSnapshot("", "voter", &raft.InstallSnapshotRequest{
		RPCHeader: head, SnapshotVersion: 1, Term: term, LastLogIndex: meta.Index, LastLogTerm: meta.Term, Size: meta.Size,
		Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
	}, &r, bytes.NewReader(stream))
	return err == nil && r.Success
}

// TestFollowerClampsCommitIndexOfOlderLeader sends a request as an older release would, with a
// commit index beyond the request's last entry. The follower's later entries may never have been
// committed, so it must not commit them.
func TestFollowerClampsCommitIndexOfOlderLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openScriptedFollower(t, vfs.NewMem())
		if !p.sendEntries("a", 2, 1, 1, 5, 2, 0) || !p.sendEntries("b", 3, 3, 2, 3, 2, 5) {
			t.Fatal("entries were refused")
		}
		if at := p.raft.CommitIndex(); at != 3 {
			t.Fatalf("entry %d is taken for committed, the message ends at 3", at)
		}
	})
}

// TestRedundantSnapshotKeepsLaterEntries sends a snapshot of entries that the follower already has,
// as happens after a delay or a lost response. The follower must keep its later entries, because it
// has acknowledged them.
func TestRedundantSnapshotKeepsLaterEntries(t *testing.T) {
	_, meta, stream, _ := leaderWithSnapshot(t)
	synctest.Test(t, func(t *testing.T) {
		p := openScriptedFollower(t, vfs.NewMem())
		if !p.sendEntries("a", meta.Term, 1, 1, meta.Index+10, meta.Term, 0) {
			t.Fatal("the entries were refused")
		}
		if !p.sendSnapshot("a", meta.Term, meta, stream) {
			t.Error("the leader is not told that the follower has it all")
		}
		if last, err := p.log.LastIndex(); err != nil || last != meta.Index+10 {
			t.Fatalf("the log ends at entry %d, not at %d: %v", last, meta.Index+10, err)
		}
	})
}

// TestSnapshotReplacesConflictingLog sends a snapshot to a follower that has an old leader's entry
// at the snapshot's last index. The follower must accept new entries afterwards, even after a crash
// at any step.
func TestSnapshotReplacesConflictingLog(t *testing.T) {
	_, meta, stream, _ := leaderWithSnapshot(t)
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		fs := vfs.NewInject(mem, vfs.Hooks{})
		p := openScriptedFollower(t, fs)
		if !p.sendEntries("a", 1, 1, 1, meta.Index+10, 1, 0) {
			t.Fatal("the entries were refused")
		}
		var disks []*vfs.Mem
		fs.SetHooks(vfs.Hooks{After: func(op vfs.Op, _ error) {
			if op.Kind == vfs.OpRename {
				disks = append(disks, mem.CrashClone(vfs.Survival{Percent: 100}))
			}
		}})
		if !p.sendSnapshot("b", meta.Term+1, meta, stream) {
			t.Fatal("the snapshot was refused")
		}
		fs.SetHooks(vfs.Hooks{})
		follows := func(p *scriptedFollower) bool {
			return p.sendEntries("b", meta.Term+1, meta.Index, meta.Term, meta.Index+3, meta.Term+1, meta.Index+3)
		}
		if !follows(p) {
			t.Error("what comes after the snapshot is refused")
		}
		must(t, p.Close())
		for i, disk := range disks {
			p := openScriptedFollower(t, disk)
			if !follows(p) && (!p.sendSnapshot("b", meta.Term+1, meta, stream) || !follows(p)) {
				t.Errorf("after a crash at step %d of %d what comes after the snapshot is refused", i+1, len(disks))
			}
			must(t, p.Close())
		}
	})
}

// TestASnapshotThatIsNotRestoredCoversNothing makes the disk full while the state is being
// replaced. The snapshot is then stored but not restored, and the follower must not treat it as
// redundant when the leader sends it again.
func TestASnapshotThatIsNotRestoredCoversNothing(t *testing.T) {
	_, meta, stream, h := leaderWithSnapshot(t)
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{})
		p := openScriptedFollower(t, fs)
		onState := func(op vfs.Op) bool { return op.Kind == vfs.OpWrite && strings.Contains(op.Path, "/"+stateDir+"/") }
		fs.SetHooks(vfs.Hooks{Before: vfs.FailFrom(1, onState, errs.E("test", errs.StorageFull, "no room"))})
		if p.sendSnapshot("a", meta.Term, meta, stream) {
			t.Fatal("nothing is tested: the state was restored")
		}
		fs.SetHooks(vfs.Hooks{})
		if !p.sendSnapshot("a", meta.Term, meta, stream) || hash(t, p.Node) != h {
			t.Fatal("the snapshot is there, the state is not")
		}
	})
}

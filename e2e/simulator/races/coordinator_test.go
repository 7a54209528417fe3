package races

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"minikv/coordinator"
	"minikv/coordinator/kv"
	"minikv/e2e/harness"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// simCoord is a coordinator with an in-memory disk, which can crash and restart.
type simCoord struct {
	s    *sim
	name string

	mu                sync.Mutex // guards the fields below
	fs                *vfs.Mem
	coord             *coordinator.Coordinator // nil while the coordinator is down
	trans             *simTransport
	changesUntilCrash int // disk modifications until the crash; 0 means no crash
}

func (c *simCoord) current() *coordinator.Coordinator {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.coord
}

func (c *simCoord) open() {
	s := c.s
	life := s.lifeOf(c.name)
	alive := func() bool { return s.lifeOf(c.name) == life }
	c.mu.Lock()
	disk := vfs.NewInject(c.fs, vfs.Hooks{Before: c.countDownToCrash})
	c.mu.Unlock()
	cfg := coordinator.Config{
		FS: disk, Dir: "/coordinator", Log: zap.NewNop(), Clock: newClock(),
		Fatal: func(err error) {
			if alive() {
				s.t.Errorf("%s: %v", c.name, err)
			}
		},
		Pool:         coordinator.Pool{Shards: simShards, Replication: simNodes, BlobSize: uint32(s.blob)},
		BallastBytes: -1, Space: func() (uint64, uint64, error) { return 1 << 40, 1 << 40, nil },
		KV: kv.Options{CacheBytes: 1 << 20, MemTableBytes: 256 << 10}, QueueDelay: time.Second, EpochInterval: 10 * time.Second, Day: s.day,
		DownAfter: 1000 * time.Hour, OutAfter: 2000 * time.Hour, Blobs: simBlobs{s, c.name}, SoftDelete: s.softDelete,
		ScrubRegularly: true,
	}
	for _, v := range s.vols {
		cfg.Volumes = append(cfg.Volumes, &metapb.VolumeRow{Number: v.number, Id: []byte(v.name), Node: v.name})
	}
	if s.coded != nil {
		s.coded.configure(s, c.name, &cfg)
	}
	cfg.Raft.SegmentBytes, cfg.Raft.SnapshotEveryBytes, cfg.Raft.TrailingEntries = 64<<10, s.snapshotBytes, s.trailing
	cfg.Raft.Transport, cfg.Raft.Confirmer = c.transport, simConfirmer{s, c.name}
	cfg.Raft.Witness = &simWitness{agreementChecker: s.agreement, name: fmt.Sprint(c.name, " in life ", life/2), alive: alive, storing: s.stall}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	coord, err := coordinator.Open(ctx, cfg)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !alive():
		if err == nil {
			s.wg.Go(func() { _ = coord.Close() })
		}
	case err != nil:
		s.t.Errorf("open %s: %v", c.name, err)
	default:
		c.coord = coord
	}
}

// countDownToCrash is a file system hook that crashes the coordinator before the disk modification
// that crashAfter has chosen.
func (c *simCoord) countDownToCrash(op vfs.Op) vfs.Fault {
	if !op.Kind.Changes() {
		return vfs.Fault{}
	}
	c.mu.Lock()
	now := c.changesUntilCrash == 1
	c.changesUntilCrash = max(0, c.changesUntilCrash-1)
	c.mu.Unlock()
	if now {
		c.crash()
	}
	return vfs.Fault{}
}

func (c *simCoord) crashAfter(changes int) {
	c.mu.Lock()
	c.changesUntilCrash = changes
	c.mu.Unlock()
}

// crash simulates a power cut. The disk keeps its synced data and a random part of the rest.
func (c *simCoord) crash() {
	if !c.s.markDown(c.name) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	old, fs := c.coord, c.fs
	c.fs, c.coord, c.changesUntilCrash = fs.CrashClone(c.s.survival()), nil, 0
	if old != nil {
		c.s.wg.Go(func() { _ = old.Close() })
	}
}

func (c *simCoord) restart() {
	c.s.markUp(c.name)
	c.open()
}

// transport creates the coordinator's Raft transport and connects it to those of the other
// coordinators.
func (c *simCoord) transport(raft.ServerID) (raft.Transport, error) {
	_, mem := raft.NewInmemTransportWithTimeout(raft.ServerAddress(c.name), simTimeout)
	tr := &simTransport{mem, c.s, c.name, c.s.lifeOf(c.name)}
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	for _, o := range c.s.coords {
		if other := o.trans; other != nil && o != c {
			mem.Connect(other.LocalAddr(), other.InmemTransport)
			other.Connect(mem.LocalAddr(), mem)
		}
	}
	c.trans = tr
	return tr, nil
}

// simTransport is Raft's in-memory transport, extended to delay and lose messages.
type simTransport struct {
	*raft.InmemTransport
	s    *sim
	from string
	life int // the sender's life number; see sim.life
}

var _ raft.WithPreVote = (*simTransport)(nil)

// call is like sim.call, but also drops the messages of a sender or receiver that has crashed. The
// goroutines of a crashed coordinator keep running for a while, and their messages must not be
// taken for those of its restarted successor. Raft is not safe if two processes have the same name
// and one lacks what the other has stored. A call to a coordinator that is down fails immediately.
func (t *simTransport) call(to raft.ServerAddress, do func() error) error {
	s, c := t.s, t.s.coords[string(to)]
	if s.lifeOf(t.from) != t.life {
		return s.timeOut(context.Background())
	}
	if s.lifeOf(c.name)%2 == 1 {
		harness.Pause(context.Background(), time.Millisecond)
		return errLost
	}
	_, err := s.call(context.Background(), t.from, c.name, func() error {
		s.mu.Lock()
		closed := s.life[t.from] != t.life || c.trans == nil || c.trans.life != s.life[c.name]
		s.mu.Unlock()
		if closed {
			return errLost
		}
		return do()
	})
	return err
}

func (t *simTransport) SetHeartbeatHandler(func(raft.RPC)) {}

func (t *simTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t *simTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest,
	r *raft.AppendEntriesResponse) error {
	err := t.call(to, func() error { return t.InmemTransport.AppendEntries(id, to, a, r) })
	if err == nil && len(a.Entries) > 0 && t.s.shouldDropAppendResponse(t.from, string(to)) {
		return t.s.timeOut(context.Background())
	}
	return err
}

func (t *simTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, a *raft.RequestVoteRequest, r *raft.RequestVoteResponse) error {
	return t.call(to, func() error { return t.InmemTransport.RequestVote(id, to, a, r) })
}

func (t *simTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, a *raft.RequestPreVoteRequest,
	r *raft.RequestPreVoteResponse) error {
	return t.call(to, func() error { return t.InmemTransport.RequestPreVote(id, to, a, r) })
}

// InstallSnapshot implements raft.Transport. Half of the time, it drops the response to the next
// AppendEntries call that carries entries. Sometimes it also drops its own response.
func (t *simTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, a *raft.InstallSnapshotRequest,
	r *raft.InstallSnapshotResponse, data io.Reader) error {
	err := t.call(to, func() error { return t.InmemTransport.InstallSnapshot(id, to, a, r, data) })
	if t.s.random(2) == 0 {
		t.s.dropNextAppendResponse(t.from, string(to))
	}
	if err == nil && t.s.random(8) == 0 {
		return t.s.timeOut(context.Background())
	}
	return err
}

func (t *simTransport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, a *raft.TimeoutNowRequest, r *raft.TimeoutNowResponse) error {
	return t.call(to, func() error { return t.InmemTransport.TimeoutNow(id, to, a, r) })
}

// simConfirmer asks another coordinator to confirm the leader's term, for linearizable reads.
type simConfirmer struct {
	s    *sim
	from string
}

func (x simConfirmer) Confirm(ctx context.Context, to raft.Server, term uint64) error {
	_, err := x.s.call(ctx, x.from, string(to.Address), func() error {
		c := x.s.coords[string(to.Address)].current()
		if c == nil {
			return errLost
		}
		return c.Confirm(string(to.ID), term)
	})
	return err
}

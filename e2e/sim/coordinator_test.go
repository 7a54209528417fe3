package sim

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

// simCoord is a coordinator.
type simCoord struct {
	s    *sim
	name string

	mu                sync.Mutex // guards what follows
	fs                *vfs.Mem
	coord             *coordinator.Coordinator // nil: down
	trans             *simTransport
	changesUntilCrash int // changes of the disk until it crashes; 0: it does not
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
		FS: disk, Dir: "/coordinator", Log: zap.NewNop(),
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

// countDownToCrash crashes the coordinator before a certain change of its disk.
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

// crash leaves what the disk kept.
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

// transport joins the coordinator to the others.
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

// simTransport is Raft's in memory, with messages that may be lost.
type simTransport struct {
	*raft.InmemTransport
	s    *sim
	from string
	life int // of the sender
}

var _ raft.WithPreVote = (*simTransport)(nil)

// call is sim.call for a sender and a receiver that may have crashed. Their goroutines go on for a
// while, and what they say must not pass for messages of the lives that follow: two under one name,
// one of which has forgotten what the other stored, are no Raft group. A process that is down
// refuses at once.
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

// InstallSnapshot is raft.Transport's. The answer to what is sent next is lost half of the time,
// and sometimes this one's.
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

// simConfirmer asks another coordinator for its term.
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

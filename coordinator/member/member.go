package member

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/consensus"
	"minikv/coordinator/meta"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/pace"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Group is this node's coordinator as one of the Raft group.
type Group interface {
	ID() string
	Formed() bool
	Form(voters []consensus.Member) error
	Members() ([]consensus.Member, error)
	Promote(m consensus.Member) error
	Readdress(id, addr string) error
	Leads() error // nil: it does
}

// Others are the coordinators, asked one by one.
type Others interface {
	Addresses() []string // all that are known by now
	StatusOf(ctx context.Context, addr string) (*coordpb.StatusReply, error)
	Mistaken(addr string) // another node than the one meant answers there
}

// Volume is that of this node.
type Volume interface {
	ID() object.BlobID
	Told() *coordpb.NodeVolume // what the leader is told of it
	Number() uint32            // 0: it is no member yet
	TakePart(number uint32)    // it serves under the number from then on; called again and again
	Evict(ctx context.Context, p Placement) (forgotten int, err error)
}

// Layout is the cluster's layout as this node knows it.
type Layout interface {
	Known() *metapb.Layout // the newest that was read; nil: none yet
	Found(l *metapb.Layout)
	Refresh(ctx context.Context) error
}

// Parts of the node.
type Parts struct {
	Group  Group  // nil: the node has no coordinator
	Volume Volume // nil: the node has no volume
	Leader *Leader
	Others Others // nil: the process is alone
	Layout Layout
	Status func() *coordpb.StatusReply // of Group, as others are told
	Info   func() *coordpb.NodeInfo    // what the node tells of itself
	Heard  func(*coordpb.JoinReply)    // gets each answer of the leader
	Fatal  func(error)                 // ends the process

	// Volumes, if not nil, returns the node's current volumes, in place of Volume. Equal values are
	// the same open volume.
	Volumes func() []Volume

	// Dial checks whether a coordinator that does not answer listens; nil: through the operating
	// system.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// HeartbeatEvery is the time between two heartbeats to the leader; 0: one second.
	HeartbeatEvery time.Duration
}

func (p *Parts) volumes() []Volume {
	switch {
	case p.Volumes != nil:
		return p.Volumes()
	case p.Volume != nil:
		return []Volume{p.Volume}
	}
	return nil
}

// Node is this one among the others.
type Node struct {
	Parts
	cfg   *config.Config
	ports *Ports
	log   *zap.Logger

	ctx    context.Context // ends with Stop
	cancel context.CancelFunc
	wg     sync.WaitGroup

	name         *nameState
	nameTaken    atomic.Bool // the leader says that another node of the name lives
	waiting      *Waiting
	clock        clockSkew
	compared     atomic.Pointer[Comparison] // as this node last found as leader
	statusErrors statusErrors
}

// New makes the node; Enter begins its life. waiting is told what the node waits for.
func New(cfg *config.Config, ports *Ports, parts Parts, waiting *Waiting, log *zap.Logger) *Node {
	n := &Node{Parts: parts, cfg: cfg, ports: ports, log: log, name: newNameState(), waiting: waiting}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.HeartbeatEvery = cmp.Or(n.HeartbeatEvery, defaultHeartbeatEvery)
	if n.Dial == nil {
		n.Dial = new(net.Dialer).DialContext
	}
	return n
}

// Enter forms or joins the cluster, and waits until it is founded and the node takes part. What the
// node does for the cluster goes on until Stop.
func (n *Node) Enter(ctx context.Context) error {
	if err := n.refuseSeparateStore(ctx); err != nil {
		return err
	}
	if n.Group != nil {
		n.wg.Go(n.form)
		n.wg.Go(n.promote)
		n.wg.Go(n.compare)
	}
	n.wg.Go(n.sendHeartbeats)
	n.wg.Go(n.watchPeers)
	n.wg.Go(n.evictAll)
	waitCtx, stopWaiting := context.WithCancel(ctx)
	defer stopWaiting()
	n.wg.Go(func() { n.watchBlockers(waitCtx) })
	layout, err := n.awaitLayout(ctx)
	if err != nil {
		return err
	}
	stopWaiting()
	if was := layout.GetCluster().GetFsync(); was != n.cfg.Fsync && n.Others != nil {
		return errs.E("fsync", errs.Invalid, "%q; the cluster was created with %q, which is the only value allowed", n.cfg.Fsync, was)
	}
	for _, v := range n.volumes() {
		id := v.ID()
		for _, row := range layout.GetVolumes() {
			if bytes.Equal(row.Id, id[:]) && row.State != meta.VolumeRemoved {
				v.TakePart(row.Number)
			}
		}
	}
	return n.awaitName(ctx)
}

// Stop ends what the node does for the cluster. It is safe to call again.
func (n *Node) Stop() {
	n.cancel()
	n.wg.Wait()
}

const awaitEvery = 100 * time.Millisecond

// pause is false when ctx or the node's life ends first.
func (n *Node) pause(ctx context.Context, d time.Duration) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.ctx, cancel)()
	return pace.Sleep(ctx, d) == nil
}

func (n *Node) awaitLayout(ctx context.Context) (*metapb.Layout, error) {
	for logged := false; ; logged = true {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		l, err := n.Leader.Layout(attempt)
		cancel()
		if err == nil && len(l.GetCluster().GetId()) > 0 {
			n.Layout.Found(l)
			return l, nil
		}
		if !logged {
			n.log.Info("waiting for the cluster", zap.Strings("coordinators", n.cfg.Coordinators()))
		}
		select {
		case err := <-n.name.refused:
			return nil, err
		default:
		}
		if !n.pause(ctx, awaitEvery) {
			return nil, errs.E("cluster", errs.Unavailable, "stopped before the cluster was initialized")
		}
	}
}

// awaitName waits until the leader has taken this node for a member. A leader that says nothing of
// the name for a while does not keep it from serving; one that says that another node of the name
// lives does.
func (n *Node) awaitName(ctx context.Context) error {
	for began := time.Now(); ; {
		select {
		case <-n.name.accepted:
			return nil
		case err := <-n.name.refused:
			return err
		default:
		}
		if time.Since(began) > nameGrace && !n.nameTaken.Load() {
			return nil
		}
		if !n.pause(ctx, awaitEvery) {
			return errs.E("cluster", errs.Unavailable, "stopped before the node joined the cluster")
		}
	}
}

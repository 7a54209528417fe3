package membership

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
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
	"minikv/internal/throttle"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Group is this node's coordinator in its role as a member of the Raft group.
type Group interface {
	ID() string
	Formed() bool
	Form(voters []consensus.Member) error
	Members() ([]consensus.Member, error)
	Admit(id, addr string) error
	Promote(m consensus.Member) error
	Readdress(id, addr string) error
	Leads() error // returns nil if this coordinator is the leader
}

// Others sends requests to individual coordinators.
type Others interface {
	Addresses() []string // returns the addresses of all coordinators known so far
	StatusOf(ctx context.Context, addr string) (*coordpb.StatusReply, error)
	Mistaken(addr string) // called when an unexpected node responds at addr
}

// Volume is a volume of this node.
type Volume interface {
	ID() object.BlobID
	Told() *coordpb.NodeVolume // returns the volume's report for the heartbeat
	Number() uint32            // returns 0 if the volume is not a member yet
	TakePart(number uint32)    // makes the volume serve under number; called repeatedly
	Evict(ctx context.Context, p Placement) (forgotten int, err error)
}

// Layout is this node's cached copy of the cluster's layout.
type Layout interface {
	Known() *metapb.Layout // returns the newest layout read so far, or nil
	Found(l *metapb.Layout)
	Refresh(ctx context.Context) error
}

// Parts holds the components of the process that a Node uses.
type Parts struct {
	Group  Group  // nil if the node has no coordinator
	Volume Volume // nil if the node has no volume
	Leader *Leader
	Others Others // nil if the process is not part of a cluster
	Layout Layout
	Status func() *coordpb.StatusReply // returns the status of this node's coordinator
	Info   func() *coordpb.NodeInfo    // returns the node's description for the heartbeat
	Heard  func(*coordpb.JoinReply)    // called with each of the leader's replies to a heartbeat
	Fatal  func(error)                 // ends the process

	// Volumes, if not nil, returns the node's current volumes, in place of Volume. Equal values are
	// the same open volume.
	Volumes func() []Volume

	// Dial is used to check whether a coordinator that does not respond is listening. The default is a
	// net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Reaches, if not nil, reports whether the named coordinator is known to respond at an address,
	// which saves a request. The name may be empty.
	Reaches func(address, name string) bool
	// HeartbeatEvery is the interval between heartbeats to the leader. The default is one second.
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

// Node manages this process's membership in the cluster.
type Node struct {
	Parts
	cfg   *config.Config
	ports *Ports
	log   *zap.Logger

	ctx    context.Context // canceled by Stop
	cancel context.CancelFunc
	wg     sync.WaitGroup

	name      *nameState
	nameTaken atomic.Bool // the leader reports a running node with the same name or data
	// migrationProblem says why the leader has refused to raise the store to the floor, or is nil.
	migrationProblem atomic.Pointer[string]
	waiting          *Waiting
	clock            clockSkew
	compared         atomic.Pointer[Comparison] // the latest comparison, while this node is the leader
	statusErrors     statusErrors

	heartbeatRequests chan chan<- struct{} // each is closed after the heartbeat
	refreshMu         throttle.Mutex       // guards refreshedAt
	refreshedAt       time.Time
}

// New creates a Node, which does nothing until Enter is called. The node records in waiting why it
// cannot serve yet.
func New(cfg *config.Config, ports *Ports, parts Parts, waiting *Waiting, log *zap.Logger) *Node {
	n := &Node{Parts: parts, cfg: cfg, ports: ports, log: log, name: newNameState(), waiting: waiting}
	n.heartbeatRequests = make(chan chan<- struct{})
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.HeartbeatEvery = cmp.Or(n.HeartbeatEvery, defaultHeartbeatEvery)
	if n.Dial == nil {
		n.Dial = new(net.Dialer).DialContext
	}
	return n
}

// Enter forms or joins the cluster, and waits until the cluster is initialized and the leader has
// accepted the node. The node's background work, such as heartbeats, continues until Stop.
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

// Stop ends the node's background work and waits for it. It is safe to call more than once.
func (n *Node) Stop() {
	n.cancel()
	n.wg.Wait()
}

const awaitEvery = 100 * time.Millisecond

// pause sleeps for d. It returns false if ctx ends or the node stops first.
func (n *Node) pause(ctx context.Context, d time.Duration) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.ctx, cancel)()
	return throttle.Sleep(ctx, n.alignIfAlone(d)) == nil
}

// alignIfAlone aligns the pauses of a single process. The nodes of a cluster should not all call
// the leader at the same moment.
func (n *Node) alignIfAlone(d time.Duration) time.Duration {
	if n.Others != nil {
		return d
	}
	return throttle.Align(d)
}

func (n *Node) awaitLayout(ctx context.Context) (*metapb.Layout, error) {
	for logged := false; ; logged = true {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		l, err := n.migratedLayout(attempt)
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

// migratedLayout returns the layout, unless the store is below the floor. A leader of this release
// migrates it by itself, but one of the previous release has to be asked.
func (n *Node) migratedLayout(ctx context.Context) (*metapb.Layout, error) {
	l, err := n.Leader.Layout(ctx)
	level := l.GetCluster().GetLevel()
	if err != nil || level == 0 || level >= object.LevelFloor {
		return l, err
	}
	raise := &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: object.LevelFloor}}
	if _, err = n.Leader.Propose(ctx, &metapb.Command{Op: raise}); err == nil {
		return nil, errs.E("", errs.Unavailable, "the store has just been migrated")
	}
	n.migrationProblem.Store(new(fmt.Sprintf("the store has format level %d, and its leader does not migrate it to level %d (%s): "+
		"stop all nodes and start them with this version, or upgrade the others to 0.6.0 first and remove dead members",
		level, object.LevelFloor, errs.Plain(err))))
	n.pause(ctx, time.Second) // The leader asks all coordinators for each attempt.
	return nil, err
}

// awaitName waits until the leader has accepted this node's name. If the leader has not replied
// after nameGrace, the node serves anyway. If the leader reports that a running node has the same
// name, the node does not serve.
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

package membership

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/consensus"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// fakeCluster fakes everything around the node under test: its own parts, the other coordinators
// and the leader.
type fakeCluster struct {
	mu        sync.Mutex // guards the fields below
	own       string     // address of the node under test
	statuses  map[string]*coordpb.StatusReply
	formed    []consensus.Member // the voters that the node under test passed to Form
	members   []consensus.Member
	leads     bool
	promoted  []string
	nodes     []*coordpb.KnownNode
	layout    *metapb.Layout // the leader's layout
	known     *metapb.Layout // the node's cached layout
	joined    []*coordpb.JoinRequest
	reply     *coordpb.JoinReply // the reply to Join; nil if there is no leader
	number    uint32
	evictions []int // the results of successive calls of Evict; later calls return 0
	evicted   int   // the number of calls of Evict
	fatal     error
}

// emptyStatus returns the status of a coordinator that belongs to no group yet.
func emptyStatus(name string) *coordpb.StatusReply {
	return &coordpb.StatusReply{Node: name, Incarnation: name + name, Servers: []*coordpb.Server{{Incarnation: name + name, RaftAddress: name + ":2"}}}
}

// newNode returns a node with the given name and every role, whose cluster setting lists the nodes
// a, b and c.
func newNode(t *testing.T, name string) (*Node, *fakeCluster) {
	t.Helper()
	w := &fakeCluster{own: name + ":1", statuses: map[string]*coordpb.StatusReply{}, reply: &coordpb.JoinReply{}}
	cfg := &config.Config{Node: name, Fsync: "always", CollectInterval: time.Minute}
	for _, p := range []string{"a", "b", "c"} {
		cfg.Cluster = append(cfg.Cluster, config.Peer{Name: p, Address: p + ":1"})
		w.statuses[p+":1"] = emptyStatus(p)
	}
	leader := NewLeader(w)
	leader.Own(w)
	n := New(cfg, &Ports{RPCAddress: w.own, RaftAddress: name + ":2"}, Parts{
		Group: w, Volume: fakeVolume{w}, Leader: leader, Others: w, Layout: fakeLayout{w},
		Status: func() *coordpb.StatusReply { s, _ := w.StatusOf(t.Context(), w.own); return s },
		Info:   func() *coordpb.NodeInfo { return &coordpb.NodeInfo{} },
		Heard:  func(*coordpb.JoinReply) {},
		Fatal:  func(err error) { w.do(func() { w.fatal = err }) },
	}, new(Waiting), zap.NewNop())
	t.Cleanup(n.Stop)
	return n, w
}

func (w *fakeCluster) do(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// found initializes the fake cluster with one volume, number 7, which belongs to the node under
// test.
func (w *fakeCluster) found() {
	w.do(func() {
		w.layout = &metapb.Layout{Cluster: &metapb.ClusterRow{Id: []byte("cluster"), Fsync: "always", LayoutIndex: 1},
			Volumes: []*metapb.VolumeRow{{Number: 7, Id: make([]byte, 16)}}, Shards: []*metapb.ShardRow{{Members: []uint32{7}}}}
	})
}

func (w *fakeCluster) ID() string { return w.own[:1] + w.own[:1] }

func (w *fakeCluster) Formed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.formed != nil
}

func (w *fakeCluster) Form(voters []consensus.Member) error {
	w.do(func() { w.formed = voters })
	return nil
}

func (w *fakeCluster) Members() ([]consensus.Member, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.members), nil
}

func (w *fakeCluster) Admit(id, addr string) error {
	w.do(func() { w.members = append(w.members, consensus.Member{ID: id, Address: addr}) })
	return nil
}

func (w *fakeCluster) Promote(m consensus.Member) error {
	w.do(func() {
		w.promoted = append(w.promoted, m.ID)
		i := slices.IndexFunc(w.members, func(x consensus.Member) bool { return x.ID == m.ID })
		w.members[i].Voter = true
	})
	return nil
}

func (w *fakeCluster) Readdress(id, addr string) error {
	w.do(func() {
		i := slices.IndexFunc(w.members, func(x consensus.Member) bool { return x.ID == id })
		w.members[i].Address = addr
	})
	return nil
}

func (w *fakeCluster) Leads() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.leads {
		return nil
	}
	return errs.E("test", errs.NotLeader, "another one leads")
}

func (w *fakeCluster) Addresses() []string { return []string{"a:1", "b:1", "c:1"} }
func (w *fakeCluster) Mistaken(string)     {}

func (w *fakeCluster) StatusOf(_ context.Context, addr string) (*coordpb.StatusReply, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s := w.statuses[addr]; s != nil {
		return s, nil
	}
	return nil, errs.E("test", errs.AccessDenied, "another secret")
}

func (w *fakeCluster) Join(_ context.Context, r *coordpb.JoinRequest) (*coordpb.JoinReply, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.joined = append(w.joined, r)
	if w.reply == nil {
		return nil, errs.E("test", errs.Unavailable, "nobody leads")
	}
	return w.reply, nil
}

func (w *fakeCluster) Read(_ context.Context, q *metapb.Query) (*metapb.Answer, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, ok := q.Q.(*metapb.Query_Layout); ok {
		return &metapb.Answer{A: &metapb.Answer_Layout{Layout: w.layout}}, nil
	}
	return &metapb.Answer{}, nil
}

func (w *fakeCluster) Propose(context.Context, *metapb.Command) (*metapb.Result, error) {
	return nil, nil
}
func (w *fakeCluster) RunStates(context.Context, []object.RunBase) (*metapb.RunStatesAnswer, error) {
	return nil, nil
}
func (w *fakeCluster) Report(context.Context, *coordpb.ReportRequest) (*coordpb.ReportReply, error) {
	return nil, nil
}
func (w *fakeCluster) Nodes(context.Context) (*coordpb.NodesReply, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return &coordpb.NodesReply{Nodes: w.nodes}, nil
}

type fakeVolume struct{ *fakeCluster }

func (fakeVolume) ID() (id object.BlobID) { return id }

func (v fakeVolume) Told() *coordpb.NodeVolume { return &coordpb.NodeVolume{Number: v.Number()} }

func (v fakeVolume) Number() uint32 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.number
}

func (v fakeVolume) TakePart(number uint32) { v.do(func() { v.number = number }) }

func (v fakeVolume) Evict(context.Context, Placement) (forgotten int, err error) {
	v.do(func() {
		v.evicted++
		if len(v.evictions) > 0 {
			forgotten, v.evictions = v.evictions[0], v.evictions[1:]
		}
	})
	return forgotten, nil
}

type fakeLayout struct{ *fakeCluster }

func (l fakeLayout) Known() *metapb.Layout {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.known
}

func (l fakeLayout) Found(x *metapb.Layout) { l.do(func() { l.known = x }) }

func (l fakeLayout) Refresh(context.Context) error {
	l.do(func() { l.known = l.layout })
	return nil
}

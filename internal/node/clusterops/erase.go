package clusterops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

// The steps that a node can be asked to run during an erasure, which physically removes purged data
// from its files.
const (
	EraseProbe    = "probe"    // do nothing, to show that the node responds
	EraseCatchUp  = "catch-up" // wait until the coordinator has applied EraseCall.Index
	EraseMetadata = "metadata"
	EraseVolumes  = "volumes"
)

// EraseCall asks a node to run one step of an erasure. EraseCall and Erased are sent between nodes
// of different releases, so fields may only be added.
type EraseCall struct {
	Step string `json:"step"`
	// Index is the Raft entry after which the purged rows are gone. It is 0 if the node has no
	// coordinator that is a member of the Raft group.
	Index uint64 `json:"index"`
}

// Erased is a node's result for one step of an erasure.
type Erased struct {
	Coordinator string   `json:"coordinator,omitempty"` // ID of the coordinator whose files were rewritten
	Volumes     []uint32 `json:"volumes,omitempty"`     // volumes that were processed, successfully or not
	// Left describes what could not be erased.
	Left      []string `json:"left,omitempty"`
	Undecided int      `json:"undecided,omitempty"` // number of blobs kept for failed or running writes
}

// Erasers runs the steps of an erasure on the nodes that have a coordinator or volumes.
type Erasers interface {
	// EraseAt runs a step on the node with the given RPC address. An empty address means this node.
	EraseAt(ctx context.Context, address string, call EraseCall) (Erased, error)
	// IsHere reports whether an RPC address is that of this node.
	IsHere(address string) bool
	// RootID returns root's canonical ID, which owns root's buckets, or "" if this node does not know
	// it.
	RootID() string
}

// A step may take hours, so it has no timeout. Periodic probes detect a node that hangs instead.
const (
	eraseProbeEvery = 5 * time.Second
	eraseProbeMax   = 10 * time.Second
)

// eraseNode is a node with a coordinator or volumes.
type eraseNode struct {
	name, address string // address is empty for this node
	coordinator   string
	volumes       []uint32
	down          bool
}

// erasure is one run of ops.UndoErase.
type erasure struct {
	Parts
	index uint64

	mu     sync.Mutex // guards answer
	answer ops.UndoEraseAnswer
}

func eraseOp(p Parts) ops.Handler {
	return ops.Handle(ops.UndoErase, func(ctx context.Context, q *ops.UndoEraseRequest, progress ops.Progress) (*ops.UndoEraseAnswer, error) {
		e := &erasure{Parts: p}
		err := e.run(ctx, q, progress)
		slices.Sort(e.answer.Left)
		e.answer.Left = slices.Compact(e.answer.Left)
		return &e.answer, err
	})
}

func (e *erasure) run(ctx context.Context, q *ops.UndoEraseRequest, progress ops.Progress) error {
	c := e.Coordinator
	scope := meta.Scope{Bucket: q.Bucket, Prefix: q.Prefix, Exact: q.Exact}
	l, err := c.Layout(ctx)
	if err != nil {
		return err
	}
	if e.answer.Paused = l.GetCluster().GetKeep(); e.answer.Paused {
		e.answer.Left = []string{"the store was restored from a backup, and deletes nothing until you run minikv resume --yes"}
		return nil
	}
	if q.DryRun {
		e.answer.Shared, err = c.Sharers(ctx, scope, e.Erasers.RootID())
		return err
	}
	step := eraseStepAnnouncer(ctx, progress)
	if err := step("waiting for reads, and deleting the data"); err != nil {
		return err
	}
	f, err := c.Forget(ctx, scope)
	if err != nil {
		return err
	}
	e.index = f.Index
	e.answer.Left = f.Left
	e.answer.Existing = f.Existing
	e.answer.Hidden = f.Hidden
	nodes, err := e.nodes(ctx)
	if err != nil {
		return err
	}
	// All followers catch up first, so that none needs a snapshot when the leader truncates its log.
	e.runStepOnAll(ctx, nodes, EraseCatchUp)
	if err := e.eraseMetadata(ctx, nodes, step); err != nil {
		return err
	}
	if err := step("rewriting the segments of the volumes"); err != nil {
		return err
	}
	e.runStepOnAll(ctx, nodes, EraseVolumes)
	return ctx.Err()
}

// nodes returns the nodes that have a coordinator or volumes, beginning with this node.
func (e *erasure) nodes(ctx context.Context) ([]*eraseNode, error) {
	members, err := e.Coordinator.Members()
	if err != nil {
		return nil, err
	}
	l, err := e.Coordinator.Layout(ctx)
	if err != nil {
		return nil, err
	}
	self, _ := e.View.Self()
	nodes := []*eraseNode{{name: self}}
	at := func(address string) *eraseNode {
		if e.Erasers.IsHere(address) {
			return nodes[0]
		}
		if i := slices.IndexFunc(nodes, func(n *eraseNode) bool { return n.address == address }); i >= 0 {
			return nodes[i]
		}
		nodes = append(nodes, &eraseNode{name: nodeAt(e.Config, address), address: address})
		return nodes[len(nodes)-1]
	}
	for _, m := range members {
		if m.ID == e.Coordinator.ID() {
			nodes[0].coordinator = m.ID
		} else if n := at(m.At()); n.coordinator == "" && n != nodes[0] {
			n.coordinator = m.ID
		} else {
			e.addLeftover(n, "the former coordinator %s is still a member: see minikv raft list", m.ID)
		}
	}
	for _, v := range l.GetVolumes() {
		if v.State != meta.VolumeRemoved {
			n := at(v.Address)
			n.name, n.volumes = cmp.Or(v.Node, n.name), append(n.volumes, v.Number)
		}
	}
	return nodes, nil
}

// eraseStepAnnouncer returns a function that announces the next step of an erasure. If it returns
// an error, the step must not run.
func eraseStepAnnouncer(ctx context.Context, progress ops.Progress) func(string, ...any) error {
	return func(format string, args ...any) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return progress(ops.UndoEraseEvent{Step: fmt.Sprintf(format, args...)})
	}
}

// eraseMetadata has the coordinators rewrite their metadata files, one at a time. The leader goes
// first, so that it has no old snapshot left that it could send to the others.
func (e *erasure) eraseMetadata(ctx context.Context, nodes []*eraseNode, step func(string, ...any) error) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() { e.Coordinator.KeepAppending(ctx) })
	for _, n := range nodes {
		if n.coordinator == "" || n.down {
			continue
		}
		if err := step("rewriting the metadata%s", e.nodeSuffix(n)); err != nil {
			return err
		}
		e.runStep(ctx, n, EraseMetadata)
	}
	return nil
}

func (e *erasure) runStepOnAll(ctx context.Context, nodes []*eraseNode, step string) {
	var wg sync.WaitGroup
	for _, n := range nodes {
		if !n.down {
			wg.Go(func() { e.runStep(ctx, n, step) })
		}
	}
	wg.Wait()
}

// runStep runs a step on one node, and adds the outcome to the answer. Only coordinators and
// volumes that the node confirms count as erased.
func (e *erasure) runStep(ctx context.Context, n *eraseNode, step string) {
	call := EraseCall{Step: step}
	if n.coordinator != "" {
		call.Index = e.index
	}
	result, err := e.callWithProbes(ctx, n, call)
	switch {
	case err != nil:
		n.down = step == EraseCatchUp
		e.addLeftover(n, "%s: %s", map[string]string{
			EraseCatchUp: "nothing is erased", EraseMetadata: "the metadata is not erased", EraseVolumes: "the volumes are not erased",
		}[step], errs.Plain(err))
	case step == EraseMetadata && result.Coordinator != n.coordinator:
		e.addLeftover(n, "the coordinator %s is not there", n.coordinator)
	case step == EraseVolumes:
		for _, v := range n.volumes {
			if !slices.Contains(result.Volumes, v) {
				e.addLeftover(n, "volume %d is not reachable", v)
			}
		}
	}
	for _, text := range result.Left {
		e.addLeftover(n, "%s", text)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.answer.Undecided += result.Undecided
	if result.Coordinator != "" {
		e.answer.Coordinators++
	}
	e.answer.Volumes += len(result.Volumes)
}

// callWithProbes sends a call to a node, and cancels it if the node stops responding to probes.
func (e *erasure) callWithProbes(ctx context.Context, n *eraseNode, call EraseCall) (Erased, error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := errs.E("", errs.Unavailable, "the node does not answer at %s", n.address)
	wg.Go(func() {
		for n.address != "" && throttle.Sleep(ctx, eraseProbeEvery) == nil {
			short, stop := context.WithTimeout(ctx, eraseProbeMax)
			if _, err := e.Erasers.EraseAt(short, n.address, EraseCall{Step: EraseProbe}); err != nil {
				cancel(silent)
			}
			stop()
		}
	})
	did, err := e.Erasers.EraseAt(ctx, n.address, call)
	downFromStart := n.address != "" && call.Step == EraseCatchUp && errs.Is(err, errs.Unavailable)
	if err != nil && (context.Cause(ctx) == silent || downFromStart) {
		err = silent
	}
	return did, err
}

// nodeSuffix returns " on NODE" for a progress message, or "" for a single process.
func (e *erasure) nodeSuffix(n *eraseNode) string {
	if e.Remote == nil {
		return ""
	}
	return " on " + n.name
}

// addLeftover records in the answer that something on a node could not be erased.
func (e *erasure) addLeftover(n *eraseNode, format string, args ...any) {
	text := strings.ToValidUTF8(fmt.Sprintf(format, args...), "?")
	if e.Remote != nil {
		text = n.name + ": " + text
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.answer.Left = append(e.answer.Left, text)
}

package monitor

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/internal/errs"
	"minikv/internal/ops"
)

// Cluster finds and calls the other nodes.
type Cluster interface {
	// Peers returns all nodes, sorted by name, including this one and those that are down. A cached
	// list may be returned if it is not older than maxAge.
	Peers(ctx context.Context, maxAge time.Duration) []Peer
	// Ask calls Monitor.Answer on another node.
	Ask(ctx context.Context, node, name string, request []byte) ([]byte, error)
}

// Peer is a node of the cluster.
type Peer struct {
	Name    string
	Gateway bool // the node has the gateway role, or its roles are unknown
}

// askTimeout is how long a node may take to respond before it is reported as missing.
const askTimeout = 5 * time.Second

// selection specifies the nodes that an operation applies to. The zero value selects all.
type selection struct {
	node     string // if not empty, only the node with this name
	gateways bool   // if set, only nodes with the gateway role
}

func (o *operations) peers(ctx context.Context, maxAge time.Duration) []Peer {
	if o.cluster == nil {
		return []Peer{{Name: o.Node, Gateway: true}}
	}
	return o.cluster.Peers(ctx, maxAge)
}

func (s selection) filter(peers []Peer) (names []string) {
	for _, p := range peers {
		if (s.node == "" || p.Name == s.node) && (p.Gateway || !s.gateways) {
			names = append(names, p.Name)
		}
	}
	return names
}

// allNodes returns the names of all nodes.
func (o *operations) allNodes(ctx context.Context) []string {
	return selection{}.filter(o.peers(ctx, 0))
}

// selectNodes returns the names of the selected nodes, or an error if there are none.
func (o *operations) selectNodes(ctx context.Context, op string, s selection) ([]string, error) {
	peers := o.peers(ctx, 0)
	if names := s.filter(peers); len(names) > 0 {
		return names, nil
	}
	kind := "node"
	if s.gateways {
		kind = "gateway"
	}
	if s.node == "" {
		return nil, errs.E(op, errs.Unavailable, "the cluster has no %s", kind)
	}
	known := selection{gateways: s.gateways}.filter(peers)
	return nil, errs.E(op, errs.NoSuchKey, "there is no %s %.64q; known: %s", kind, s.node, strings.Join(known, ", "))
}

// ask calls one node.
func (c nodeCall[Q, A]) ask(ctx context.Context, o *operations, node string, q *Q) (*A, error) {
	request, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var answer []byte
	if node == o.Node {
		answer, err = o.Answer(ctx, c.name, request)
	} else {
		answer, err = o.cluster.Ask(ctx, node, c.name, request)
	}
	if err != nil {
		return nil, err
	}
	a := new(A)
	return a, json.Unmarshal(answer, a)
}

// reply is the response of one node to a nodeCall.
type reply[A any] struct {
	node   string
	answer *A
}

// askEach calls the nodes in parallel. Both results keep the order of nodes, and missing is never
// nil.
func (c nodeCall[Q, A]) askEach(ctx context.Context, o *operations, nodes []string, q *Q) (replies []reply[A], missing []ops.MissingNode) {
	replies, failures := make([]reply[A], len(nodes)), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() {
			if a, err := c.ask(ctx, o, node, q); err == nil {
				replies[i] = reply[A]{node, a}
			} else {
				failures[i] = err
			}
		})
	}
	wg.Wait()
	missing = []ops.MissingNode{}
	for i, err := range failures {
		if err != nil {
			missing = append(missing, ops.MissingNode{Node: nodes[i], Reason: failureReason(err)})
		}
	}
	return slices.DeleteFunc(replies, func(r reply[A]) bool { return r.answer == nil }), missing
}

// failureReason returns a message that explains why a call failed.
func failureReason(err error) string {
	if errs.Is(err, errs.Timeout) {
		return "it did not answer in time"
	}
	if m := errs.Message(err); m != errs.KindOf(err).String() {
		return m
	}
	return err.Error()
}

package rpc

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

const (
	pollWait   = 20 * time.Second // a poll without a call returns after this time
	pollGapMax = 2 * time.Second  // a gateway that has not polled for longer is not connected
	// relayForget is how long a silent gateway is listed. It equals the time for which the leader
	// remembers a silent node.
	relayForget  = 10 * time.Minute
	relayedMax   = 1024 // maximum number of gateways that a Relay tracks
	relayedCalls = 64   // concurrent calls that a gateway serves for one coordinator
)

// Relay forwards calls to nodes that have only the gateway role. Other nodes need not be able to
// connect to such a gateway, so it polls every coordinator for its calls. Safe for concurrent use.
type Relay struct {
	closed <-chan struct{}

	mu       sync.Mutex
	gateways map[string]*relayedGateway
	waiting  map[relayKey]chan *coordpb.NodeAnswer
}

// relayedGateway is the state of one gateway that polls for calls.
type relayedGateway struct {
	calls chan *coordpb.NodeCall
	polls int       // number of polls that are waiting
	seen  time.Time // when the last poll ended
}

type relayKey struct {
	node string
	id   uint64
}

// NewRelay returns a Relay whose polls end with ctx, so that they do not delay a shutdown.
func NewRelay(ctx context.Context) *Relay {
	return &Relay{closed: ctx.Done(), gateways: map[string]*relayedGateway{}, waiting: map[relayKey]chan *coordpb.NodeAnswer{}}
}

func (g *relayedGateway) sinceLastPoll() time.Duration {
	if g.polls > 0 {
		return 0
	}
	return time.Since(g.seen)
}

// Gateways returns the gateways that have polled recently, with the time since they last did.
func (r *Relay) Gateways() (all []*coordpb.KnownNode) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.gateways, func(_ string, g *relayedGateway) bool { return g.sinceLastPoll() > relayForget })
	for _, name := range slices.Sorted(maps.Keys(r.gateways)) {
		all = append(all, &coordpb.KnownNode{Node: name, SilentMs: r.gateways[name].sinceLastPoll().Milliseconds()})
	}
	return all
}

// ErrNotConnected is returned for a relayed call if the gateway is not polling for calls.
var ErrNotConnected = errs.E("rpc.Relay", errs.NoSuchKey, "it is not connected to a coordinator")

// forward passes c to the next poll of the gateway that c names, and waits for the gateway's
// response.
func (r *Relay) forward(ctx context.Context, c *coordpb.NodeCall) (*coordpb.NodeAnswer, error) {
	key, answer := relayKey{c.Node, rand.Uint64() | 1}, make(chan *coordpb.NodeAnswer, 1)
	r.mu.Lock()
	g := r.gateways[c.Node]
	if g == nil || g.sinceLastPoll() > pollGapMax {
		r.mu.Unlock()
		return nil, ErrNotConnected
	}
	r.waiting[key] = answer
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.waiting, key)
	}()

	calls, gap := g.calls, time.After(pollGapMax)
	for {
		select {
		case calls <- &coordpb.NodeCall{Id: key.id, Name: c.Name, Body: c.Body}:
			calls, gap = nil, nil
		case a := <-answer:
			if a.Error != "" {
				return nil, errs.E("rpc.Relay", errs.Kind(a.ErrorKind), "%s", a.Error)
			}
			return a, nil
		case <-gap:
			return nil, ErrNotConnected
		case <-r.closed:
			return nil, ErrNotConnected
		case <-ctx.Done():
			return nil, errs.Wrap("rpc.Relay", ctx.Err())
		}
	}
}

var errNoRelay = errs.E("rpc.Relay", errs.NoSuchKey, "this node does not relay calls")

// poll waits for the next call that is addressed to the polling gateway. It returns an empty call
// if none arrives within pollWait.
func (n *LocalNode) poll(ctx context.Context, _ *coordpb.PollRequest) (*coordpb.NodeCall, error) {
	r := n.Relay
	if r == nil {
		return nil, errNoRelay
	}
	caller, _ := Caller(ctx)
	r.mu.Lock()
	g := r.gateways[caller.Node]
	if g == nil && len(r.gateways) >= relayedMax {
		r.mu.Unlock()
		return nil, errs.E("rpc.Poll", errs.LimitExceeded, "this coordinator already relays calls to %d gateways", relayedMax)
	}
	if g == nil {
		g = &relayedGateway{calls: make(chan *coordpb.NodeCall)}
		r.gateways[caller.Node] = g
	}
	g.polls++
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		g.polls, g.seen = g.polls-1, time.Now()
	}()
	select {
	case c := <-g.calls:
		return c, nil
	case <-time.After(pollWait):
		return new(coordpb.NodeCall), nil
	case <-r.closed:
		return nil, errNoRelay
	case <-ctx.Done():
		return nil, errs.Wrap("rpc.Poll", ctx.Err())
	}
}

func (n *LocalNode) answer(ctx context.Context, a *coordpb.NodeAnswer) (*coordpb.AnswerReply, error) {
	r := n.Relay
	if r == nil {
		return nil, errNoRelay
	}
	caller, _ := Caller(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case r.waiting[relayKey{caller.Node, a.Id}] <- a:
	default: // the caller has stopped waiting, or the response is a duplicate
	}
	return new(coordpb.AnswerReply), nil
}

// ServeRelayed serves the calls that the coordinator at addr relays to this gateway, until a poll
// fails or ctx ends.
func (p *Pool) ServeRelayed(ctx context.Context, addr string, handler NodeHandler) error {
	peer, err := p.nodePeer(addr)
	if err != nil {
		return err
	}
	var calls errgroup.Group
	calls.SetLimit(relayedCalls)
	defer func() { _ = calls.Wait() }() // the goroutines always return nil
	for {
		c := new(coordpb.NodeCall)
		if _, err := peer.unary(ctx, methodPoll, new(coordpb.PollRequest), c); err != nil {
			return err
		}
		if c.Id == 0 {
			continue
		}
		calls.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, timeoutOf(methodAsk))
			defer cancel()
			body, err := handler(ctx, c.Name, c.Body)
			a := &coordpb.NodeAnswer{Id: c.Id, Body: body}
			if err != nil {
				a.ErrorKind, a.Error = uint32(errs.KindOf(err)), clip(errs.Plain(err))
			}
			_, _ = peer.unary(ctx, methodAnswer, a, new(coordpb.AnswerReply)) // if the response is lost, the caller times out
			return nil
		})
	}
}

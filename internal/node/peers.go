package node

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"minikv/coordinator/meta"
	"minikv/internal/cluster/rpc"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/telemetry/monitor"
	"minikv/internal/throttle"
	"minikv/proto/coordpb"
)

const (
	// peersEvery is the time between background refreshes of the list of nodes, which ensure that
	// there is a list when the leader is lost.
	peersEvery   = 15 * time.Second
	peersTimeout = 2 * time.Second // for fetching the list of nodes from the leader
	relayRetry   = time.Second     // delay before a gateway retries a failed poll of a coordinator
)

// peers finds and calls all nodes of the cluster, and keeps working without a leader. Nodes with
// only the gateway role are not called directly. They poll the coordinators, which relay calls to
// them.
type peers struct {
	b    *backend
	list atomic.Pointer[peerList] // nil before the first refresh
}

var _ monitor.Cluster = (*peers)(nil)

type peerList struct {
	at     time.Time
	byName map[string]peer
}

type peer struct {
	address string   // host:port of the node's RPC server
	roles   []string // nil if the node's roles are unknown
	version string   // empty if the node's release is unknown
	heard   bool     // the leader has received a heartbeat within the last 2 s
	relays  []relay  // the coordinators that the node polls for calls
}

type relay struct {
	address  string
	silentMs int64
}

func gatewayOnly(roles []string) bool { return slices.Equal(roles, []string{config.RoleGateway}) }

// Peers implements monitor.Cluster.
func (p *peers) Peers(ctx context.Context, maxAge time.Duration) (all []monitor.Peer) {
	list := p.list.Load()
	if list == nil || time.Since(list.at) >= maxAge {
		list = p.refresh(ctx)
	}
	for _, name := range slices.Sorted(maps.Keys(list.byName)) {
		roles := list.byName[name].roles
		all = append(all, monitor.Peer{Name: name, Gateway: roles == nil || slices.Contains(roles, config.RoleGateway)})
	}
	return all
}

// refresh rebuilds the list of nodes from the leader's list, the volumes in the layout, the members
// of the Raft group and the gateways that poll the coordinators. If there is no leader, the
// previous list stands in for the leader's.
func (p *peers) refresh(ctx context.Context) *peerList {
	b := p.b
	var coordinators []*coordpb.StatusReply
	var wg sync.WaitGroup
	wg.Go(func() { coordinators = b.Coordinators(ctx) })
	short, cancel := context.WithTimeout(ctx, peersTimeout)
	known, err := b.Nodes(short)
	cancel()
	wg.Wait()

	all := map[string]peer{}
	if before := p.list.Load(); before != nil && err != nil {
		for name, n := range before.byName {
			if name != n.address {
				all[name] = peer{address: n.address, roles: n.roles, version: n.version}
			}
		}
	}
	for _, k := range known.GetNodes() {
		all[k.Node] = peer{address: k.Address, roles: k.Info.GetRoles(), version: k.Info.GetVersion(), heard: k.SilentMs < 2000}
	}
	all[b.cfg.Node] = peer{address: b.ports.RPCAddress, roles: b.cfg.Roles}
	add := func(name, address string) {
		if _, ok := all[name]; !ok && name != "" {
			all[name] = peer{address: address}
		}
	}
	for _, v := range b.lastLayout().GetVolumes() {
		if v.State != meta.VolumeRemoved {
			add(v.Node, v.Address)
		}
	}
	members := b.cfg.Coordinators()
	if len(coordinators) > 0 {
		members = nil
	}
	for _, s := range coordinators {
		for _, m := range s.Servers {
			members = append(members, m.Address)
			if m.Incarnation == s.Incarnation {
				add(s.Node, m.Address)
			}
		}
	}
	for _, s := range coordinators {
		for _, g := range s.Relayed {
			n := all[g.Node]
			if n.roles == nil && n.address == "" {
				n.roles = []string{config.RoleGateway}
			}
			n.relays = append(n.relays, relay{all[s.Node].address, g.SilentMs})
			slices.SortStableFunc(n.relays, func(a, b relay) int { return cmp.Compare(a.silentMs, b.silentMs) })
			all[g.Node] = n
		}
	}
	// Add the coordinators that did not respond and whose names are still unknown, under their
	// configured name or else their address.
	for _, address := range members {
		if !slices.ContainsFunc(slices.Collect(maps.Values(all)), func(n peer) bool { return n.address == address && !gatewayOnly(n.roles) }) {
			name := address
			if i := slices.IndexFunc(b.cfg.Cluster, func(f config.Peer) bool { return f.Address == address }); i >= 0 {
				name = b.cfg.Cluster[i].Name
			}
			add(name, address)
		}
	}
	list := &peerList{time.Now(), all}
	if ctx.Err() == nil {
		p.list.Store(list)
	}
	return list
}

// Ask implements monitor.Cluster.
func (p *peers) Ask(ctx context.Context, node, name string, request []byte) ([]byte, error) {
	var n peer
	if list := p.list.Load(); list != nil {
		n = list.byName[node]
	}
	call := &coordpb.NodeCall{Node: node, Name: name, Body: request}
	if node == n.address {
		call.Node = "" // the node is listed under its address, so its name is unknown
	}
	version := cmp.Or(n.version, "unknown")
	if n.address != "" && !gatewayOnly(n.roles) {
		answer, err := p.b.pool.AskNode(ctx, n.address, call)
		switch {
		case errs.Is(err, errs.Unsupported):
			err = errs.E(name, errs.Unsupported, "its version of minikv (%s) does not support this operation; upgrade it", version)
		case errs.Is(err, errs.Unavailable):
			err = errs.E(name, errs.Unavailable, "it does not answer at %s", n.address)
		}
		return answer, err
	}
	call.Relayed = true
	for _, r := range n.relays {
		answer, err := p.b.pool.AskNode(ctx, r.address, call)
		if !errs.Is(err, errs.Unavailable) && !errs.Is(err, errs.NoSuchKey) { // on these two errors, another coordinator may reach the gateway
			return answer, err
		}
	}
	if n.heard && len(n.relays) == 0 {
		return nil, errs.E(name, errs.Unsupported, "it is not connected for this operation; its version of minikv (%s) or that of the coordinators "+
			"may be too old", version)
	}
	return nil, rpc.ErrNotConnected
}

// maintain refreshes the list until ctx ends. On a node with only the gateway role, it also polls
// all coordinators for calls.
func (p *peers) maintain(ctx context.Context) {
	var polls sync.WaitGroup
	defer polls.Wait()
	polling := map[string]context.CancelFunc{}
	for last := (time.Time{}); ; {
		if gatewayOnly(p.b.cfg.Roles) {
			addresses := p.b.remote.Addresses()
			for address, stop := range polling {
				if !slices.Contains(addresses, address) {
					stop()
					delete(polling, address)
				}
			}
			for _, address := range addresses {
				if polling[address] == nil {
					ctx, stop := context.WithCancel(ctx)
					polling[address] = stop
					polls.Go(func() { p.poll(ctx, address) })
				}
			}
		}
		if throttle.Sleep(ctx, relayRetry) != nil {
			return
		}
		if time.Since(last) >= peersEvery && p.b.Known() != nil {
			last = p.refresh(ctx).at
		}
	}
}

// poll serves the calls that one coordinator relays to this gateway. It checks the coordinator's
// status first, because an older release would log each poll as a refused call.
func (p *peers) poll(ctx context.Context, address string) {
	for {
		if s, err := p.b.remote.StatusOf(ctx, address); err == nil && s.Relays {
			_ = p.b.pool.ServeRelayed(ctx, address, p.b.info.monitor.Answer) // during a failure, callers report this node as missing
		}
		if throttle.Sleep(ctx, relayRetry) != nil {
			return
		}
	}
}

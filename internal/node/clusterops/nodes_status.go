package clusterops

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"minikv/coordinator/liveness"
	"minikv/internal/config"
	"minikv/internal/ops"
	"minikv/proto/coordpb"
)

func seconds(ms int64) float64 {
	return (time.Duration(ms) * time.Millisecond).Round(100 * time.Millisecond).Seconds()
}

// knownNode converts the leader's record of a node to the node's entry in a status.
func knownNode(k *coordpb.KnownNode) ops.StatusNode {
	n := ops.StatusNode{
		Node: k.Node, Zone: k.Zone, Address: k.Address, S3: k.Info.GetS3(), REST: k.Info.GetRest(), Roles: slices.Clone(k.Info.GetRoles()),
		Version: k.Info.GetVersion(), Up: k.SilentMs < liveness.NodeUp.Milliseconds(),
		Silent: seconds(k.SilentMs), Uptime: seconds(k.Info.GetUptimeMs()),
		Certificates: statusCertificates(k.Info.GetCertificates()), Keyring: k.Info.GetRing(),
		MetadataCopiesWanted: int(k.Info.GetMetadataCopiesWanted()), MetadataCopyLacking: k.Info.GetMetadataCopyLacking(),
	}
	if k.AheadMs >= 1000 || k.AheadMs <= -1000 {
		n.ClockAhead = seconds(k.AheadMs)
	}
	if len(k.Replaced) > 0 {
		n.Notes = append(n.Notes, fmt.Sprintf("restarted %s ago with a different data directory: id %s, previously %s",
			(time.Duration(k.ReplacedMs)*time.Millisecond).Round(time.Second), shortID(k.Info.GetId()), shortID(k.Replaced)))
	}
	if k.Rival != "" {
		n.Notes = append(n.Notes, fmt.Sprintf("another node, at %s, uses the same name", k.Rival))
	}
	if u := k.Info.GetUnresolved(); u > 0 {
		n.Notes = append(n.Notes, fmt.Sprintf("the outcome of %d commands is not known yet", u))
	}
	return n
}

func shortID(id []byte) string { return hex.EncodeToString(id[:min(4, len(id))]) }

// nodeList merges the information about nodes from several sources. Its keys are node names.
type nodeList map[string]*ops.StatusNode

func (l nodeList) get(name string) *ops.StatusNode {
	if l[name] == nil {
		l[name] = &ops.StatusNode{Node: name}
	}
	return l[name]
}

// addRole records that a node has a role, as learned from a source other than the leader's list of
// heartbeats.
func (l nodeList) addRole(name, address, role, version string, up bool) {
	n := l.get(name)
	if !slices.Contains(n.Roles, role) {
		n.Roles = append(n.Roles, role)
	}
	n.Up = n.Up || up
	n.Address, n.Version = cmp.Or(n.Address, address), cmp.Or(n.Version, version)
}

func (l nodeList) sorted() []ops.StatusNode {
	all := make([]ops.StatusNode, 0, len(l))
	for _, n := range l {
		slices.Sort(n.Roles)
		all = append(all, *n)
	}
	slices.SortFunc(all, func(a, b ops.StatusNode) int { return strings.Compare(a.Node, b.Node) })
	return all
}

// statusNodes returns the nodes that send heartbeats to the leader, the nodes of all coordinators
// and volumes, and this node.
func statusNodes(a *ops.StatusAnswer, v View, known *coordpb.NodesReply) []ops.StatusNode {
	list := nodeList{}
	for _, k := range known.GetNodes() {
		n := knownNode(k)
		list[k.Node] = &n
	}
	self, roles := v.Self()
	for _, role := range roles {
		list.addRole(self, "", role, a.Version, true)
	}
	for _, c := range a.Coordinators {
		list.addRole(c.Node, c.Address, config.RoleCoordinator, c.Version, c.Up)
	}
	for _, vol := range a.Volumes {
		list.addRole(vol.Node, vol.Address, config.RoleVolume, "", vol.Up)
	}
	return list.sorted()
}

func statusDifferences(known *coordpb.NodesReply) (all []ops.StatusDifference) {
	for _, d := range known.GetDifferences() {
		x := ops.StatusDifference{Setting: d.Setting}
		for _, g := range d.Groups {
			x.Groups = append(x.Groups, g.Nodes)
		}
		all = append(all, x)
	}
	return all
}

// statusInDoubt adds up the writes whose outcome is still unknown: the in-doubt blobs of the
// volumes, the leader's pending proposals and the gateways' unresolved commands.
func statusInDoubt(a *ops.StatusAnswer, coordinators []*coordpb.StatusReply, known *coordpb.NodesReply) (d ops.StatusInDoubt) {
	for _, v := range a.Volumes {
		d.Blobs += v.InDoubt
		if v.InDoubt > 0 && (d.Epoch == 0 || v.InDoubtEpoch < d.Epoch) {
			d.Epoch = v.InDoubtEpoch
		}
	}
	if d.Epoch > 0 && a.Epoch > d.Epoch {
		d.Epochs = a.Epoch - d.Epoch
	}
	for _, c := range coordinators {
		if c.Ready && c.Term >= a.Term {
			d.Queued = c.ProposalsQueued
			d.InFlight = c.ProposalsInFlight
			d.Unknown = c.ProposalsUnknown
		}
	}
	for _, n := range known.GetNodes() {
		d.Unresolved += n.Info.GetUnresolved()
	}
	return d
}

func statusCopies(known *coordpb.NodesReply) (all []ops.StatusCopies) {
	for _, x := range known.GetCopies() {
		all = append(all, ops.StatusCopies{First: x.First, Second: x.Second})
	}
	return all
}

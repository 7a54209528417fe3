package liveness

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/coordpb"
)

// These are the timeouts and limits of the node registry.
const (
	// nodeSilent is how long a node counts as live after its last heartbeat. Nodes send one each
	// second.
	nodeSilent = 3 * time.Second
	nodeForget = 10 * time.Minute // a node without a heartbeat for this long is forgotten
	// how long a conflict between two nodes is still reported
	rivalForget = time.Minute
	nodesMax    = 1024 // the maximum number of nodes that are remembered
)

// NodeUp is the maximum age of a node's last heartbeat for the node to be shown as up.
const NodeUp = 5 * time.Second

// These constants limit the size of a heartbeat.
const (
	infoTextMax     = 256 // in bytes
	infoRolesMax    = 8
	infoSettingsMax = 64
)

// Nodes holds the nodes that have sent the leader heartbeats, by name. It is not persisted, because
// a new leader receives heartbeats from all running nodes within a second or two.
type Nodes struct {
	mu     sync.Mutex
	byName map[string]*nodeRecord
	logged map[string]string // the differing settings, as Changes last returned them

	formerMembers map[string]struct{}  // see FormerMembers
	tooOld        map[string]time.Time // the last heartbeats that were refused for their format level
}

type nodeRecord struct {
	zone, address string
	level         uint32 // the highest format level that the node's release supports
	info          *coordpb.NodeInfo
	at            time.Time
	replaced      []byte // the ID of the node that previously had this name
	replacedAt    time.Time
	rival         string // the address of another node that claimed this name
	rivalAt       time.Time
	clock         nodeClock
}

// These constants limit the disks in a heartbeat: their number, and the encoded size of each, which
// is mostly its path.
const (
	infoDisksMax = 256
	infoDiskMax  = 8 << 10
)

// Check returns errs.Invalid if a heartbeat is too large to be kept in memory.
func Check(r *coordpb.JoinRequest) error {
	const op = "coordinator.Join"
	i := r.Info
	texts := []string{r.Node, r.Zone, r.Address, i.GetVersion(), i.GetS3(), i.GetRest(), i.GetCoordinator()}
	for _, s := range append(texts, i.GetRoles()...) {
		if len(s) > infoTextMax {
			return errs.E(op, errs.Invalid, "the heartbeat of node %.64q is larger than %d bytes", r.Node, infoTextMax)
		}
	}
	if len(i.GetRoles()) > infoRolesMax || len(i.GetSettings()) > infoSettingsMax || len(i.GetId()) > 16 || len(i.GetStart()) > 16 {
		return errs.E(op, errs.Invalid, "the heartbeat of node %s is too large", r.Node)
	}
	if proto.Size(i.GetReads()) > (object.OpenReadsMax+1)*(len(object.DataID{})+2) {
		return errs.E(op, errs.Invalid, "the heartbeat of node %s names too many reads", r.Node)
	}
	for n, d := range i.GetDisks() {
		if n >= infoDisksMax || proto.Size(d) > infoDiskMax {
			return errs.E(op, errs.Invalid, "the disks in the heartbeat of node %s are too many or too large", r.Node)
		}
	}
	for _, s := range i.GetSettings() {
		if len(s.Setting) > infoTextMax || len(s.Mac) > 32 {
			return errs.E(op, errs.Invalid, "a setting in the heartbeat of node %s is too large", r.Node)
		}
	}
	return nil
}

// Heard records a heartbeat. If another live node has the same name, the sender is refused and
// taken explains why. An established node, which the metadata or the Raft group knows, is never
// refused.
//
// repeated reports whether the same sender was already refused within rivalForget. replacedID is
// the ID of the node whose name the sender takes over, or nil.
func (n *Nodes) Heard(r *coordpb.JoinRequest, established bool, now time.Time) (taken string, repeated bool, replacedID []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.byName == nil {
		n.byName = map[string]*nodeRecord{}
	}
	n.noteMembership(r)
	was := n.byName[r.Node]
	if r.Info.GetLeaving() {
		if was != nil && !differentDirectories(was.info, r.Info) {
			delete(n.byName, r.Node)
		}
		return "", false, nil
	}
	if was != nil && differentDirectories(was.info, r.Info) {
		silent := now.Sub(was.at)
		if silent < nodeSilent && !established && !isSuccessor(was, r) {
			repeated = was.rival == r.Address && now.Sub(was.rivalAt) < rivalForget
			was.rival, was.rivalAt = r.Address, now
			return fmt.Sprintf("another node named %s, at %s and with a different data directory, is running", r.Node, was.address), repeated, nil
		}
		replacedID = was.info.GetId()
	}
	next := &nodeRecord{zone: r.Zone, address: r.Address, level: r.Level, info: r.Info, at: now, clock: clockFromHeartbeat(was, r.Info, now)}
	switch {
	case replacedID != nil:
		next.replaced, next.replacedAt = replacedID, now
		if now.Sub(was.at) < nodeSilent { // the other node is still live, so report it as a rival
			next.rival, next.rivalAt = was.address, now
		}
	case was != nil:
		next.replaced, next.replacedAt = was.replaced, was.replacedAt
		next.rival, next.rivalAt = was.rival, was.rivalAt
	default:
		n.forget(now)
		if len(n.byName) >= nodesMax {
			return "", false, nil
		}
	}
	n.byName[r.Node] = next
	return "", false, replacedID
}

// differentDirectories reports whether two heartbeats come from different data directories. It
// returns false if either comes from an older release, which sends no directory ID.
func differentDirectories(a, b *coordpb.NodeInfo) bool {
	return len(a.GetId()) > 0 && len(b.GetId()) > 0 && !bytes.Equal(a.Id, b.Id)
}

// isSuccessor reports whether the sender of r has the address of the node was, which therefore must
// be gone. That holds only for nodes with a coordinator or a volume, because gateways may all
// report the same address.
func isSuccessor(was *nodeRecord, r *coordpb.JoinRequest) bool {
	return was.address == r.Address && (len(r.Volumes) > 0 || r.Info.GetCoordinator() != "")
}

// forget drops the nodes that have sent no heartbeat for nodeForget.
func (n *Nodes) forget(now time.Time) {
	maps.DeleteFunc(n.byName, func(_ string, h *nodeRecord) bool { return now.Sub(h.at) > nodeForget })
}

// All returns the known nodes, sorted by name.
func (n *Nodes) All(now time.Time) []*coordpb.KnownNode {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.forget(now)
	clocks := n.clocks(now)
	out := make([]*coordpb.KnownNode, 0, len(n.byName))
	for name, h := range n.byName {
		k := &coordpb.KnownNode{
			Node: name, Zone: h.zone, Address: h.address, Info: h.info, SilentMs: now.Sub(h.at).Milliseconds(), Replaced: h.replaced,
			AheadMs: clocks.ahead(h.clock).Milliseconds(),
		}
		if len(h.replaced) > 0 {
			k.ReplacedMs = now.Sub(h.replacedAt).Milliseconds()
		}
		if h.rival != "" && now.Sub(h.rivalAt) < rivalForget {
			k.Rival = h.rival
		}
		out = append(out, k)
	}
	slices.SortFunc(out, func(a, b *coordpb.KnownNode) int { return strings.Compare(a.Node, b.Node) })
	return out
}

// Differences returns the settings for which live nodes have different values.
func (n *Nodes) Differences(now time.Time) []*coordpb.Difference {
	n.mu.Lock()
	defer n.mu.Unlock()
	values := map[string]map[string][]string{} // node names, by setting and value
	for name, h := range n.byName {
		if now.Sub(h.at) >= nodeSilent {
			continue
		}
		for _, s := range h.info.GetSettings() {
			if values[s.Setting] == nil {
				values[s.Setting] = map[string][]string{}
			}
			values[s.Setting][string(s.Mac)] = append(values[s.Setting][string(s.Mac)], name)
		}
	}
	var out []*coordpb.Difference
	for _, setting := range slices.Sorted(maps.Keys(values)) {
		if len(values[setting]) < 2 {
			continue
		}
		d := &coordpb.Difference{Setting: setting}
		for _, names := range values[setting] {
			slices.Sort(names)
			d.Groups = append(d.Groups, &coordpb.NodeGroup{Nodes: names})
		}
		slices.SortFunc(d.Groups, func(a, b *coordpb.NodeGroup) int {
			return cmp.Or(len(b.Nodes)-len(a.Nodes), strings.Compare(a.Nodes[0], b.Nodes[0]))
		})
		out = append(out, d)
	}
	return out
}

// Older names a node that is up and does not support a format level, or returns "".
func (n *Nodes) Older(level uint32, now time.Time) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(n.byName)) {
		if h := n.byName[name]; h.level < level && now.Sub(h.at) < NodeUp {
			return fmt.Sprintf("the node %s, at %s,", name, h.address)
		}
	}
	return ""
}

// Changes compares the current differences with those of the previous call, for logging. It returns
// the differences that are new or have changed, and the names of the settings that no longer
// differ.
func (n *Nodes) Changes(current []*coordpb.Difference) (begun []*coordpb.Difference, over []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	was := n.logged
	n.logged = map[string]string{}
	for _, d := range current {
		text := strings.Join(GroupTexts(d), " | ")
		n.logged[d.Setting] = text
		if was[d.Setting] != text {
			begun = append(begun, d)
		}
	}
	for setting := range was {
		if n.logged[setting] == "" {
			over = append(over, setting)
		}
	}
	slices.Sort(over)
	return begun, over
}

// GroupTexts returns each group of nodes in d as a comma-separated list.
func GroupTexts(d *coordpb.Difference) (all []string) {
	for _, g := range d.Groups {
		all = append(all, strings.Join(g.Nodes, ","))
	}
	return all
}

// DifferencesOf returns the differences that involve the given node.
func DifferencesOf(all []*coordpb.Difference, node string) (own []*coordpb.Difference) {
	for _, d := range all {
		if slices.ContainsFunc(d.Groups, func(g *coordpb.NodeGroup) bool { return slices.Contains(g.Nodes, node) }) {
			own = append(own, d)
		}
	}
	return own
}

// RefusedAsOld records that a node's heartbeat was refused, because it lacks the store's level.
func (n *Nodes) RefusedAsOld(name string, now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.tooOld == nil {
		n.tooOld = map[string]time.Time{}
	}
	n.tooOld[name] = now
}

// TooOld returns the sorted names of the nodes for which RefusedAsOld is still being called.
func (n *Nodes) TooOld(now time.Time) []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.tooOld, func(_ string, at time.Time) bool { return now.Sub(at) >= NodeUp })
	return slices.Sorted(maps.Keys(n.tooOld))
}

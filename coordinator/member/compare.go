package member

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/internal/ops"
	"minikv/internal/telemetry"
	"minikv/proto/coordpb"
)

// compareEvery is the time between two looks of the leader at what coordinators say of their
// metadata. They make a digest with each epoch.
const compareEvery = 10 * time.Second

// Comparison of coordinators: the digests of their metadata as they were after one entry.
type Comparison struct {
	index uint64
	same  []string // nodes that agree: the largest group, of several the leader's
	other []string // nodes that differ from those
	// incarnations of all that were compared; true: it differs
	differs map[string]bool
}

// Compare takes the entry of which most coordinators have a digest, the newest of several. Those of
// older versions have none. nil: nothing was compared, or nobody can tell who is right.
func Compare(replies []*coordpb.StatusReply) *Comparison {
	group := Newest(replies)
	byIndex := map[uint64][]*coordpb.StatusReply{}
	var best uint64
	for _, r := range replies {
		if !slices.ContainsFunc(group.GetServers(), func(s *coordpb.Server) bool { return s.Incarnation == r.Incarnation }) {
			continue
		}
		for _, d := range r.Digests {
			byIndex[d.Index] = append(byIndex[d.Index], r)
		}
	}
	for index, all := range byIndex {
		if n := len(byIndex[best]); len(all) > n || len(all) == n && index > best {
			best = index
		}
	}
	all := byIndex[best]
	if len(all) < 2 {
		return nil
	}
	var most *Comparison
	decisive := false // no other group of them is as large, or the leader is of this one
	for _, reference := range all {
		c := &Comparison{index: best, differs: map[string]bool{}}
		leads := false
		for _, r := range all {
			differs := !bytes.Equal(digestOf(r, best), digestOf(reference, best))
			c.differs[r.Incarnation] = differs
			if differs {
				c.other = append(c.other, r.Node)
				continue
			}
			c.same = append(c.same, r.Node)
			leads = leads || r.Incarnation == group.Incarnation && r.Ready
		}
		if most == nil || len(c.same) > len(most.same) || len(c.same) == len(most.same) && leads {
			most, decisive = c, leads || 2*len(c.same) > len(all)
		}
	}
	if !decisive {
		return nil
	}
	return most
}

func digestOf(r *coordpb.StatusReply, index uint64) []byte {
	for _, d := range r.Digests {
		if d.Index == index {
			return d.Hash
		}
	}
	return nil
}

// remedy says how a coordinator that differs gets the metadata of the others.
func (c *Comparison) remedy(node string, leads bool) string {
	first := ""
	if leads {
		first = fmt.Sprintf("run minikv raft transfer %s, then ", c.same[0])
	}
	return fmt.Sprintf("%sstop %s, move the directory coordinator out of its data directory, and start it again: it then copies the leader's metadata", first, node)
}

// Describe notes in a status who was compared.
func (c *Comparison) Describe(all []ops.StatusCoordinator) {
	for i := range all {
		s := &all[i]
		s.Metadata = "not compared"
		if c == nil {
			continue
		}
		if differs, compared := c.differs[s.Incarnation]; compared {
			s.Metadata, s.ComparedIndex = "same", c.index
			if differs {
				s.Metadata, s.Remedy = "differs", c.remedy(s.Node, s.State == "leader")
			}
		}
	}
}

// compare compares coordinators while this one leads, and says once of each that it differs.
func (n *Node) compare() {
	logged := map[string]bool{}
	for n.pause(n.ctx, compareEvery) {
		if n.Group.Leads() != nil {
			n.compared.Store(nil)
			clear(logged)
			continue
		}
		replies := n.Coordinators(n.ctx)
		found := Compare(replies)
		n.compared.Store(found)
		if found == nil {
			continue
		}
		for _, r := range replies {
			if differs := found.differs[r.Incarnation]; differs && !logged[r.Incarnation] {
				n.log.Error("the metadata of a coordinator differs from that of the others", zap.String("coordinator", r.Node),
					zap.Strings("others", found.same), zap.Uint64("entry", found.index), zap.String("do", found.remedy(r.Node, r.Node == n.cfg.Node)))
			}
			logged[r.Incarnation] = found.differs[r.Incarnation]
		}
	}
}

func (c *Comparison) samples() (out []telemetry.Sample) {
	if c == nil {
		return nil
	}
	for value, nodes := range [][]string{c.same, c.other} {
		for _, node := range nodes {
			out = append(out, telemetry.CoordinatorMetadataDiffers.Sample(float64(value), node))
		}
	}
	return out
}

// Newest is the reply that knows the group best: the leader's, else that of the highest term.
func Newest(replies []*coordpb.StatusReply) (best *coordpb.StatusReply) {
	for _, r := range replies {
		if best == nil || r.Ready && !best.Ready || r.Ready == best.Ready && (r.Term > best.Term || r.Term == best.Term && r.CommitIndex > best.CommitIndex) {
			best = r
		}
	}
	return best
}

// Samples are the numbers for metrics.
func (n *Node) Samples() []telemetry.Sample {
	return append(n.compared.Load().samples(), n.clock.sample())
}

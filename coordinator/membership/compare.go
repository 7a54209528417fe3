package membership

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

// compareEvery is the interval at which the leader compares the coordinators' digests of their
// metadata. Coordinators compute a new digest in each epoch.
const compareEvery = 10 * time.Second

// Comparison is the result of comparing the coordinators' digests of their metadata after one log
// entry.
type Comparison struct {
	index uint64
	// same lists the largest group of nodes with equal digests. In a tie, it is the leader's group.
	same  []string
	other []string // the nodes whose digest differs from that of same
	// differs has the incarnation of every compared coordinator, and whether its digest differs.
	differs map[string]bool
}

// Compare compares the digests of the entry for which the most coordinators have one, preferring
// the newest entry in a tie. Coordinators of older releases have no digests. It returns nil if
// fewer than two digests can be compared, or if it is unclear which digest is correct.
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
		if n := len(byIndex[best]); len(all) > n || (len(all) == n && index > best) {
			best = index
		}
	}
	all := byIndex[best]
	if len(all) < 2 {
		return nil
	}
	var most *Comparison
	decisive := false // the chosen group is a majority, or includes the leader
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
			if r.Incarnation == group.Incarnation && r.Ready {
				leads = true
			}
		}
		// The largest group of equal digests wins, and the leader's group wins a tie.
		if most == nil || len(c.same) > len(most.same) || (len(c.same) == len(most.same) && leads) {
			most = c
			decisive = leads || 2*len(c.same) > len(all)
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

// remedy returns instructions for replacing a diverged coordinator's metadata with that of the
// other coordinators.
func (c *Comparison) remedy(node string, leads bool) string {
	first := ""
	if leads {
		first = fmt.Sprintf("run minikv raft transfer %s, then ", c.same[0])
	}
	return fmt.Sprintf("%sstop %s, move the directory coordinator out of its data directory, and start it again: it then copies the leader's metadata. "+
		"minikv metadata diff compares that directory with the one of another stopped coordinator", first, node)
}

// Describe adds the result of the comparison to the status of each coordinator. c may be nil.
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

// compare periodically compares the coordinators' digests while this node is the leader, and logs
// each diverged coordinator once.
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

// Newest returns the reply with the most recent view of the Raft group: the leader's, or else the
// one with the highest term and commit index.
func Newest(replies []*coordpb.StatusReply) (best *coordpb.StatusReply) {
	for _, r := range replies {
		if best == nil || hasNewerView(r, best) {
			best = r
		}
	}
	return best
}

func hasNewerView(a, b *coordpb.StatusReply) bool {
	if a.Ready != b.Ready {
		return a.Ready
	}
	if a.Term != b.Term {
		return a.Term > b.Term
	}
	return a.CommitIndex > b.CommitIndex
}

// Samples returns the node's metrics: diverged coordinators and clock skew.
func (n *Node) Samples() []telemetry.Sample {
	return append(n.compared.Load().samples(), n.clock.sample())
}

package leadership

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// scene describes a cluster that a leads. By default it has the voters and gateways a, b and c, and
// all round trips and syncs take 1 ms. Each letter is a node, and times are in milliseconds.
type scene struct {
	voters, gateways, witnesses, unfit string
	far                                map[string]int // the round trips of a node, or between two
	sync                               map[string]int // 0 is unknown
	cut                                []string       // pairs of a caller and its peer
	unsettled                          bool
	latest                             Handover
}

func (s scene) cluster() Cluster {
	c := Cluster{Leader: "a", Latest: s.latest}
	c.RoundTrip = func(a, b string) time.Duration {
		if a == "" || b == "" {
			return 0
		}
		return time.Duration(cmp.Or(s.far[a+b], s.far[b+a], s.far[a], s.far[b], 1)) * time.Millisecond
	}
	c.Cut = func(from, to string) bool { return slices.Contains(s.cut, from+to) }
	c.Gateways = strings.Split(cmp.Or(s.gateways, "abc"), "")
	for _, node := range strings.Split(cmp.Or(s.voters, "abc"), "") {
		sync, listed := s.sync[node]
		if !listed {
			sync = 1
		}
		c.Voters = append(c.Voters, Voter{
			Node: node, Witness: strings.Contains(s.witnesses, node), Fit: !strings.Contains(s.unfit, node),
			Sync: time.Duration(sync) * time.Millisecond, SyncSettled: !s.unsettled,
		})
	}
	return c
}

type ms = map[string]int

func TestChoose(t *testing.T) {
	for _, c := range []struct {
		name   string
		scene  scene
		to     string
		reason Reason
	}{
		{"equal nodes", scene{}, "", ""},
		{"a single voter", scene{voters: "a", sync: ms{"a": 400}}, "", ""},
		{"far leader", scene{far: ms{"a": 150}}, "b", Slow},
		{"far follower", scene{far: ms{"c": 150}}, "", ""},
		{"three distant homes", scene{far: ms{"a": 40, "b": 40, "c": 40}}, "", ""},
		{"far leader that has the gateways", scene{gateways: "a", far: ms{"a": 150}}, "", ""},
		{"slow disk", scene{sync: ms{"a": 400}}, "b", Slow},
		{"the fastest of two", scene{sync: ms{"a": 400}, far: ms{"ab": 30}}, "c", Slow},
		{"all disks are slow", scene{sync: ms{"a": 400, "b": 400, "c": 400}}, "", ""},
		{"every majority has a slow disk", scene{sync: ms{"a": 400, "b": 400}}, "", ""},
		{"less than 20 ms to save", scene{sync: ms{"a": 19}}, "", ""},
		{"less than half to save", scene{sync: ms{"a": 100, "b": 40, "c": 40}}, "", ""},
		{"too few slow syncs", scene{sync: ms{"a": 400}, unsettled: true}, "", ""},
		{"unknown disks", scene{sync: ms{"a": 400, "b": 0, "c": 0}}, "", ""},
		{"the first choice is unfit", scene{sync: ms{"a": 400}, unfit: "b"}, "c", Slow},
		{"nobody is fit", scene{sync: ms{"a": 400}, unfit: "bc"}, "", ""},
		{"the faster voters are cut off from each other", scene{sync: ms{"a": 400}, cut: []string{"bc", "cb"}}, "", ""},
		{"a faster voter that fewer gateways reach", scene{gateways: "abcg", sync: ms{"a": 400}, cut: []string{"gb", "gc"}}, "", ""},
		{"cut link", scene{cut: []string{"ab", "ba"}}, "c", Unreachable},
		{"reach before speed", scene{cut: []string{"ab", "ba"}, sync: ms{"c": 400}}, "c", Unreachable},
		{"closed firewall", scene{cut: []string{"ba", "ca"}}, "b", Unreachable},
		{"cut link between followers", scene{cut: []string{"bc", "cb"}}, "", ""},
		{"a gateway that reaches nobody", scene{gateways: "g", cut: []string{"ga", "gb", "gc"}}, "", ""},
		{"the reachable voter has no majority", scene{gateways: "g", cut: []string{"ga", "gc", "ba", "bc"}}, "", ""},
		{"witness", scene{gateways: "bc", witnesses: "a"}, "b", Witness},
		{"only witnesses", scene{gateways: "g", witnesses: "abc"}, "", ""},
		{"witness that is much faster", scene{gateways: "c", witnesses: "ab", sync: ms{"c": 400}}, "", ""},
		{"a witness comes last", scene{gateways: "ac", witnesses: "b", sync: ms{"a": 400, "c": 9}}, "c", Slow},
		{"a witness is better than an outage", scene{gateways: "ac", witnesses: "b", cut: []string{"ac", "ca"}}, "b", Unreachable},
		{"five voters on two sites", scene{voters: "abcde", gateways: "abcde", far: ms{"a": 80, "b": 80, "ab": 1}}, "c", Slow},
	} {
		t.Run(c.name, func(t *testing.T) {
			cluster := c.scene.cluster()
			choice := Choose(cluster)
			require.Equal(t, c.to, choice.To.Node)
			require.Equal(t, c.reason, choice.Reason)
			if c.to != "" {
				cluster.Leader = c.to
				require.Zero(t, Choose(cluster), "the new leader stays")
			}
		})
	}
}

func TestWatchWaitsAndPauses(t *testing.T) {
	began := time.Now()
	slow, cut := scene{sync: ms{"a": 400}}, scene{cut: []string{"ba"}}
	witness := scene{gateways: "bc", witnesses: "a"}
	always := func(s scene) func(int) scene { return func(int) scene { return s } }
	worsening := func(second int) scene {
		if second < 10 {
			return scene{}
		}
		return slow
	}
	flapping := func(second int) scene {
		if second%25 == 0 {
			return scene{}
		}
		return slow
	}
	const never = 600
	for _, c := range []struct {
		name   string
		before Reason // of a handover at second 0
		at     func(second int) scene
		due    int
	}{
		{"slow", "", always(slow), 30},
		{"unreachable", "", always(cut), 8},
		{"witness", "", always(witness), 8},
		{"slow with interruptions", "", flapping, never},
		{"slow after a handover", Slow, worsening, 300},
		{"slow by an operator's choice", Operator, always(slow), 300},
		{"slower than the operator knew", Operator, worsening, 40},
		{"witness by an operator's choice", Operator, always(witness), 300},
		{"unreachable after an operator's choice", Operator, always(cut), 8},
		{"unreachable again", Unreachable, always(cut), 60},
	} {
		t.Run(c.name, func(t *testing.T) {
			var w Watch
			second := 0
			for ; second < never; second++ {
				s := c.at(second)
				if c.before != "" {
					s.latest = Handover{1, c.before, began}
				}
				if w.Due(s.cluster(), began.Add(time.Duration(second)*time.Second)) {
					break
				}
			}
			require.Equal(t, c.due, second)
		})
	}
}

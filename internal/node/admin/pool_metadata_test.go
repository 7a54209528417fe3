package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

// votersIn returns a voter for each letter of zones. "-" has no zone, and "?" has not reported.
func votersIn(zones string) (voters []voter) {
	for i, zone := range zones {
		voters = append(voters, voter{node: fmt.Sprint("n", i), zone: strings.Trim(string(zone), "-?"), known: zone != '?', disks: 1})
	}
	return voters
}

// I38: the zones that a store survives depend on where its voters are.
func TestSurvivedZonesCountTheVoters(t *testing.T) {
	for _, c := range []struct {
		all, up                      string
		whole, present, acknowledged int
		note                         string
	}{
		{"abc", "abc", 2, 2, 1, ""},
		{"ab-", "ab-", 2, 2, 1, ""},
		{"---", "--", 2, 1, 1, ""},
		{"abc", "ab", 2, 0, 1, ""},
		{"aabbc", "aabbc", 2, 2, 1, ""},
		{"aab", "aab", 0, 0, 0, "does not survive the loss of zone a"},
		{"abccc", "abccc", 0, 0, 0, "does not survive the loss of zone c"},
		{"aabb", "aabb", 0, 0, 0, "does not survive the loss of zone a"},
		{"a", "a", 0, 0, 0, "does not survive the loss of zone a"},
		{"ab?", "ab", 0, 0, 0, "has not reported its zone"},
	} {
		t.Run(c.all+" "+c.up, func(t *testing.T) {
			objects := ops.PoolSurvival{Disks: 2, Nodes: 2, Zones: 2}
			a := &ops.PoolListAnswer{Pools: []ops.Pool{{Whole: objects, Present: objects, Acknowledged: objects}}}
			limitByVoters(a, nil, votersIn(c.all), votersIn(c.up))
			p := a.Pools[0]
			require.Equal(t, []int{c.whole, c.present, c.acknowledged}, []int{p.Whole.Zones, p.Present.Zones, p.Acknowledged.Zones})
			require.Contains(t, strings.Join(a.Notes, "\n"), c.note)
			require.Equal(t, c.note == "", len(a.Notes) == 0, "%q", a.Notes)
		})
	}
}

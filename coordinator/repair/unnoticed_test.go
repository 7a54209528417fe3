package repair

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// interrupted is metadata that calls interrupt once, just before its call number at.
type interrupted struct {
	*cluster
	calls, at int
	interrupt func()
}

func (m *interrupted) count() {
	if m.calls++; m.calls == m.at {
		m.interrupt()
	}
}

func (m *interrupted) Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	m.count()
	return m.cluster.Read(ctx, q)
}

func (m *interrupted) Propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	m.count()
	return m.cluster.Propose(ctx, cmd)
}

// TestRepairDuringAComparisonIsNoFinding repairs a replica and clears its missing row at each step
// of each kind of comparison. Only another replica, which never had a row, may be reported.
func TestRepairDuringAComparisonIsNoFinding(t *testing.T) {
	comparisons := map[string]func(*Comparer, context.Context) error{
		"restart": (*Comparer).compareStarted, "lists": (*Comparer).Round, "walk": (*Comparer).walk,
	}
	for name, compare := range comparisons {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for step := 1; ; step++ {
					c := newCluster(3, 3)
					repaired, lost := replica{c.put(1, 9).Blob(2), 2}, replica{c.put(2, 9).Blob(2), 2}
					c.lose(repaired.blob, 2, object.Missing, true)
					c.lose(lost.blob, 2, object.Missing, false)
					m := &interrupted{cluster: c, at: step, interrupt: func() {
						c.held[repaired] = object.Good
						delete(c.missing, repaired)
					}}
					x := c.comparer()
					x.Metadata = m
					x.Booted(2, []byte("a"), time.Second)

					must(t, compare(x, t.Context()))
					require.EqualValues(t, 1, x.Stats().Found, "step %d", step)
					if m.calls < step {
						return
					}
					require.Equal(t, []replica{lost}, c.missingReplicas(), "step %d", step)
				}
			})
		})
	}
}

func TestLossesAreFoundAmongManyMissingRows(t *testing.T) {
	c := newCluster(3, 3)
	var suspects, want []Finding
	for n := range 3 * pageRows {
		f := Finding{c.put(n, 9).Blob(2), 2, object.Missing}
		hasRow := n%100 != 0
		c.lose(f.Blob, 1, object.Missing, true)
		c.lose(f.Blob, 2, object.Missing, hasRow)
		suspects = append(suspects, f)
		if !hasRow {
			want = append(want, f)
		}
	}
	got, err := withoutMissingRow(t.Context(), c, suspects)
	must(t, err)
	require.ElementsMatch(t, want, got)
}

func TestRestartedVolumeIsComparedAgainIfItsSecondCheckFails(t *testing.T) {
	c := newCluster(3, 3)
	lost := replica{c.put(1, 9).Blob(2), 2}
	c.lose(lost.blob, 2, object.Missing, false)
	x := c.comparer()
	x.Booted(2, []byte("a"), time.Second)

	c.failCheck = 2
	require.Error(t, x.compareStarted(t.Context()))
	must(t, x.compareStarted(t.Context()))
	require.Equal(t, []replica{lost}, c.missingReplicas())
}

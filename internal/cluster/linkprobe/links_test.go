package linkprobe

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

func TestFloorRisesOnlyAfterAWindowWithoutLoad(t *testing.T) {
	var f floor
	now := time.Now()
	add := func(d time.Duration, loaded bool, times int) time.Duration {
		for range times {
			now = now.Add(probeEvery)
			f.add(d, loaded, now)
		}
		return f.Value()
	}
	require.Equal(t, 9*time.Millisecond, add(9*time.Millisecond, true, 1))
	require.False(t, f.settled())
	require.Equal(t, 2*time.Millisecond, add(2*time.Millisecond, true, 1))
	require.Equal(t, 2*time.Millisecond, add(time.Second, true, 100))
	require.Equal(t, 2*time.Millisecond, add(time.Second, false, floorSlots-1))
	require.Equal(t, time.Second, add(time.Second, false, 1))
	require.True(t, f.settled())
}

func TestBacklogOutlastsATransferOnASlowLink(t *testing.T) {
	b, now := backlog{rate: slowLinkRate}, time.Now()
	b.add(64<<10, now)
	require.False(t, b.loaded(now))
	b.add(4<<20, now)
	require.True(t, b.loaded(now.Add(30*time.Second)))
	b.add(1<<62, now)
	require.False(t, b.loaded(now.Add(backlogMax)))
}

func TestLagIsALowerBoundThatStaysClose(t *testing.T) {
	var c commitMarks
	now := time.Now()
	const entries = 10000
	for index := range uint64(entries) {
		now = now.Add(sampleEvery)
		c = c.add(index+1, now)
	}
	require.Len(t, c, commitMarksMax)
	require.Zero(t, c.lag(entries, now))
	for _, lacking := range []uint64{1, 5, 20, 400, entries} {
		exact := time.Duration(lacking-1) * sampleEvery
		lag := c.lag(entries-lacking, now)
		require.LessOrEqual(t, lag, exact)
		require.GreaterOrEqual(t, lag, exact*2/3)
	}
}

// group has the coordinators a, b and old, of which old reports nothing, and the volume node v. The
// address of a node is its name in angle brackets.
type group struct {
	mu       sync.Mutex
	monitors map[string]*Monitor // of the nodes that run
	cut      map[[2]string]bool
}

func (g *group) change(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

func (g *group) call(from, address string) (*Monitor, error) {
	time.Sleep(10 * time.Millisecond)
	g.mu.Lock()
	defer g.mu.Unlock()
	to := address[1 : len(address)-1]
	if g.cut[[2]string{from, to}] || (g.monitors[to] == nil && to != "old") {
		return nil, errs.E("call", errs.Unavailable, "connection refused")
	}
	return g.monitors[to], nil
}

func (g *group) start(t *testing.T, node string) (m *Monitor, stop func()) {
	m = New(Config{
		Node: node, Address: "<" + node + ">", Gateway: node != "v",
		Coordinators: func() []string { return []string{"<a>", "<b>", "<old>"} },
		Volumes:      func() map[string]string { return map[string]string{"<a>": "a", "<v>": "v"} },
		Sample:       func() Sample { return Sample{} },
		Ping: func(_ context.Context, address, _ string) error {
			_, err := g.call(node, address)
			return err
		},
		Probe: func(_ context.Context, address string, r *coordpb.StatusRequest) (*coordpb.StatusReply, error) {
			to, err := g.call(node, address)
			if to == nil {
				return &coordpb.StatusReply{Node: "old", Incarnation: "old"}, err
			}
			reply := to.Answer(r)
			reply.Node, reply.Incarnation = to.cfg.Node, to.cfg.Node
			return reply, nil
		},
	})
	g.change(func() { g.monitors[node] = m })
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { m.Run(ctx) })
	t.Cleanup(running.Wait)
	return m, func() {
		cancel()
		g.change(func() { delete(g.monitors, node) })
	}
}

func brokenLinks(p *Picture) (all []string) {
	for _, l := range p.Links() {
		if l.Broken {
			all = append(all, l.From+">"+l.To)
		}
	}
	return all
}

func TestOnlyALinkToARunningNodeIsBroken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &group{monitors: map[string]*Monitor{}, cut: map[[2]string]bool{}}
		a, _ := g.start(t, "a")
		_, stopB := g.start(t, "b")
		v, _ := g.start(t, "v")
		requireNoneBroken := func() {
			for range 100 {
				time.Sleep(300 * time.Millisecond)
				require.Empty(t, brokenLinks(a.Picture()))
			}
		}
		requireNoneBroken()
		require.Equal(t, 10*time.Millisecond, a.Picture().RoundTrip("old", "b"))
		require.True(t, a.Reaches("<b>", "b"))
		require.False(t, a.Reaches("<b>", "c"))

		stopB()
		requireNoneBroken()
		require.False(t, a.Reaches("<b>", "b"))
		g.start(t, "b")
		requireNoneBroken()

		g.change(func() { g.cut[[2]string{"b", "v"}], g.cut[[2]string{"v", "a"}] = true, true })
		time.Sleep(15 * time.Second)
		require.Equal(t, []string{"b>v", "v>a"}, brokenLinks(a.Picture()), "b passes on the view of v")
		require.Equal(t, []string{"b>v", "v>a"}, brokenLinks(v.Survey(t.Context())))
	})
}

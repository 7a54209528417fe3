//go:build e2e && long

package storage

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// TestStagingInAnUpgradedStore checks that an upgraded store stages objects only after the operator
// has both raised the format level and set staging.mode to on. A gateway of release 2790657 must be
// able to read objects while they are staged and after they have moved.
func TestStagingInAnUpgradedStore(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: 1, Volumes: 3, Gateways: 2, Release: true, ReleaseCommit: harness.SecondRelease,
		Args: []string{"--shards", "24"}})
	g, old := f.Gateways()[0], f.Gateways()[1]
	s := newSmallObjects(t, g)
	restart := func(n *harness.Node, release bool, flags ...string) {
		require.NoError(t, n.Stop())
		n.SetRelease(release)
		n.Set(flags...)
		n.Run()
	}
	// batch sends a REST batch with more values than a volume of the older release accepts in one
	// call.
	batch := func(n *harness.Node) {
		put := `{"op":"put","key":"k","value":"` + strings.Repeat("v", 600) + `"},`
		harness.RESTAsRoot(t, n, http.MethodPost, "/batch", "["+strings.Repeat(put, 300)+`{"op":"get","key":"k"}]`)
		require.Contains(t, harness.RESTAsRoot(t, n, http.MethodPost, "/batch", `[{"op":"get","key":"k"}]`), strings.Repeat("v", 600))
	}
	nothingInline := func(n *harness.Node) ops.StatusAnswer {
		s.mustPut(n, 100, 1000)
		st, _ := harness.StatusOf(t, n)
		require.False(t, st.Staging)
		require.Zero(t, st.Counts.InlineObjects)
		return st
	}
	restart(g, false, "--staging.mode", "on")
	batch(g)
	for _, n := range append(f.Volumes(), f.Coordinators()[0], old) {
		restart(n, false)
	}
	awaitMoved(t, g)
	st := nothingInline(g)
	require.Less(t, st.Level, uint32(11))
	require.Contains(t, strings.Join(st.Notes, "\n"), "staging.mode on has no effect")

	harness.Eventually(t, time.Minute, "format raise", func() error {
		if r := g.Ask(t, "format", "raise"); r.Code != 0 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	restart(old, false)
	nothingInline(old)

	restart(g, false)
	restart(old, true)
	for _, v := range f.Volumes() {
		v.Kill()
	}
	staged := newSmallObjects(t, g)
	staged.mustPut(g, 100, 1000)
	staged.check(old)
	for _, v := range f.Volumes() {
		v.Run()
	}
	require.EqualValues(t, 1, awaitMoved(t, g).InlineObjects)
	staged.check(old)
	s.check(old)
	batch(old)
}

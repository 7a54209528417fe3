//go:build e2e && long

package storage

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// TestStagingInAnUpgradedStore checks that an upgraded store stages objects only after the operator
// has both raised the format level and set staging.mode to on.
func TestStagingInAnUpgradedStore(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.SecondRelease})
	s := newSmallObjects(t, n)
	restart := func(mode string) {
		n.SetRelease(false)
		n.Set("--staging.mode", mode)
		n.Restart()
	}
	nothingInline := func() ops.StatusAnswer {
		s.mustPut(n, 100, 1000)
		st, _ := harness.StatusOf(t, n)
		require.False(t, st.Staging)
		require.Zero(t, st.Counts.InlineObjects)
		return st
	}
	restart("on")
	require.Contains(t, strings.Join(nothingInline().Notes, "\n"), "staging.mode on has no effect")

	restart("auto")
	operator.MustRun(t, n, "format", "raise")
	n.Restart()
	nothingInline()

	restart("on")
	staged := newSmallObjects(t, n)
	staged.mustPut(n, 100, 1000)
	require.EqualValues(t, 1, awaitMoved(t, n).InlineObjects)
	staged.check(n)
	s.check(n)
}

// Release 0.3.0 could not rebuild a store that had lost two of four disks.
func TestUpgradeFinishesTheRebuildOfTwoDisks(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.ThirdRelease, Disks: 4, Args: []string{"--shards", "16"}})
	load := disktest.NewLoad(t, n)
	load.Write(20)
	harness.StatusShows(t, n, "no object is staged", func(st ops.StatusAnswer) bool {
		return st.Health == ops.Healthy && st.Counts.StagedObjects == 0
	})
	require.NoError(t, n.Stop())
	disktest.Unplug(t, n.Disks[2])
	disktest.Unplug(t, n.Disks[3])
	operator.StartAsAdvised(t, n)
	for _, disk := range []int{3, 4} {
		operator.AwaitAdvice(t, n, fmt.Sprint("--replace ", disk))
		operator.MustRun(t, n, "disk", "add", n.Disks[disk-1], "--replace", fmt.Sprint(disk))
	}
	require.NoError(t, n.Stop())
	n.SetRelease(false)
	operator.StartAsAdvised(t, n)
	operator.ApplyRemedies(t, n, nil)
	load.CheckAll()
	load.Write(5)
	operator.AwaitHealthy(t, n)
	operator.AwaitIntact(t, n, "--deep")
}

//go:build e2e && long

package storage

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

func TestStagingInAnUpgradedStore(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.SecondRelease})
	s := newSmallObjects(t, n)
	s.mustPut(n, 100, 1000)
	n.SetRelease(false)
	n.Restart()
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

//go:build e2e && long

package moves

import (
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// These are the highest format levels of the last release and of harness.ThirdRelease.
const (
	releaseLevel      = 19
	thirdReleaseLevel = 14
)

// switchNodes stops the nodes and starts them again on the same data. They run the last release if
// release is true, and the binary under test otherwise.
func switchNodes(t *testing.T, release bool, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		require.NoError(t, n.Stop())
		n.SetRelease(release)
	}
	runAll(t, nodes...)
}

func runAll(t *testing.T, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		require.NoError(t, n.Launch())
	}
	for _, n := range nodes {
		n.WaitReady()
	}
}

// useReleaseFeatures exercises the features that already exist in the last release and that change
// the metadata.
func useReleaseFeatures(t *testing.T, n *harness.Node, load *diskLoad) {
	t.Helper()
	load.write(10)
	mustRun(t, n, "snapshot", "add", load.bucket, "before")
	_, err := load.client.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: &load.bucket, Key: new("copy"), CopySource: new(load.bucket + "/2")})
	require.NoError(t, err)
	for _, key := range []string{"2", "3"} {
		_, err = load.client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &load.bucket, Key: &key})
		require.NoError(t, err)
	}
	for _, args := range [][]string{
		{"undo", "restore", load.bucket, "--to", "before", "--yes"},
		{"snapshot", "rm", load.bucket, "before"},
		{"undo", "set", load.bucket, "7d"},
		{"undo", "purge", load.bucket, "--yes"},
		{"storage", "set", load.bucket, "--compress", "on"},
		{"quota", "set", load.bucket, "1GiB"},
		{"user", "add", "ann", "--policy", "readonly"},
		{"keyring", "rotate"},
		{"clock", "accept", "--yes"},
		{"convert", "start", "--no-backup", "--yes", "--wait"},
		{"compact"},
	} {
		mustRun(t, n, args...)
	}
	load.write(5)
	awaitIntact(t, n, "--deep", "--repair")
	mustRun(t, n, "repair")
}

func awaitIntact(t *testing.T, n *harness.Node, flags ...string) {
	t.Helper()
	harness.Eventually(t, 3*time.Minute, "a sound store", func() error {
		if a, problems, _ := harness.Verify(t, n, flags...); !a.Sound {
			harness.Pause(t.Context(), 500*time.Millisecond)
			return fmt.Errorf("%v %+v", problems, a)
		}
		return nil
	})
}

// requireDowngrade checks that the format level has not risen. It then switches the nodes to their
// release, which must serve all objects and accept new ones.
func requireDowngrade(t *testing.T, level int, load *diskLoad, nodes ...*harness.Node) {
	t.Helper()
	st, _ := harness.StatusOf(t, nodes[0])
	require.EqualValues(t, level, st.Level)
	switchNodes(t, true, nodes...)
	load.checkAll()
	load.write(5)
	awaitHealthy(t, nodes[0])
	awaitIntact(t, nodes[0], "--deep")
}

// TestTheLastReleaseOpensAnOperatedStore checks that an upgrade can be rolled back. Starts,
// elections and the operations that the last release also supports must neither raise the format
// level nor write a file that the last release cannot open.
//
//ci:part promise
func TestTheLastReleaseOpensAnOperatedStore(t *testing.T) {
	t.Run("one disk", func(t *testing.T) {
		t.Parallel()
		n := harness.Start(t, harness.Options{Release: true})
		load := newDiskLoad(t, n)
		load.write(10)
		switchNodes(t, false, n)
		useReleaseFeatures(t, n, load)
		n.Kill()
		n.Run()
		requireDowngrade(t, releaseLevel, load, n)
	})
	t.Run("four disks", func(t *testing.T) {
		t.Parallel()
		n := harness.Start(t, harness.Options{Release: true, Disks: 4, Args: []string{"--shards", "16"}})
		load := newDiskLoad(t, n)
		load.write(10)
		switchNodes(t, false, n)
		useReleaseFeatures(t, n, load)
		backup := takeBackup(t, n)

		n.Kill()
		unplug(t, n.Disks[1])
		n.Run()
		awaitAdvice(t, n, "--replace 2")
		mustRun(t, n, "disk", "add", n.Disks[1], "--replace", "2")
		awaitDisks(t, n, "the old disk is gone", func(all []ops.Disk) bool { return len(all) == 4 })
		awaitHealthy(t, n)

		restoreDisks(t, n, backup, n.Disks)
		awaitHealthy(t, n)
		mustRun(t, n, "resume")
		requireDowngrade(t, releaseLevel, load, n)
	})
	t.Run("two of four disks that release 599c349 could not rebuild", func(t *testing.T) {
		t.Parallel()
		n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.ThirdRelease, Disks: 4, Args: []string{"--shards", "16"}})
		load := newDiskLoad(t, n)
		load.write(20)
		harness.StatusShows(t, n, "no object is staged", func(st ops.StatusAnswer) bool {
			return st.Health == ops.Healthy && st.Counts.StagedObjects == 0
		})
		require.NoError(t, n.Stop())
		unplug(t, n.Disks[2])
		unplug(t, n.Disks[3])
		startAsAdvised(t, n)
		for _, disk := range []int{3, 4} {
			awaitAdvice(t, n, fmt.Sprint("--replace ", disk))
			mustRun(t, n, "disk", "add", n.Disks[disk-1], "--replace", fmt.Sprint(disk))
		}
		require.NoError(t, n.Stop())
		n.SetRelease(false)
		startAsAdvised(t, n)
		applyRemedies(t, n, nil)
		requireDowngrade(t, thirdReleaseLevel, load, n)
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		c := harness.StartReleaseCluster(t, 3, "--shards", "16", "--code", "2+1")
		n := c.Nodes[0]
		load := newDiskLoad(t, n)
		load.write(10)
		switchNodes(t, false, c.Nodes...)
		leader, _ := c.Roles()
		leader.Kill()
		leader.Run()
		awaitHealthy(t, n)
		mustRun(t, n, "raft", "transfer")
		mustRun(t, n, "rebalance", "start")
		useReleaseFeatures(t, n, load)
		requireDowngrade(t, releaseLevel, load, c.Nodes...)
	})
}

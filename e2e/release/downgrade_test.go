//go:build e2e && long

package release

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// useReleaseFeatures exercises the features that already exist in the last release and that change
// the metadata.
func useReleaseFeatures(t *testing.T, n *harness.Node, load *disktest.Load) {
	t.Helper()
	load.Write(10)
	operator.MustRun(t, n, "snapshot", "add", load.Bucket, "before")
	_, err := load.Client.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: &load.Bucket, Key: new("copy"), CopySource: new(load.Bucket + "/2")})
	require.NoError(t, err)
	for _, key := range []string{"2", "3"} {
		_, err = load.Client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &load.Bucket, Key: &key})
		require.NoError(t, err)
	}
	for _, args := range [][]string{
		{"undo", "restore", load.Bucket, "--to", "before", "--yes"},
		{"snapshot", "rm", load.Bucket, "before"},
		{"undo", "set", load.Bucket, "7d"},
		{"undo", "purge", load.Bucket, "--yes"},
		{"storage", "set", load.Bucket, "--compress", "on"},
		{"quota", "set", load.Bucket, "1GiB"},
		{"user", "add", "ann", "--policy", "readonly"},
		{"keyring", "rotate"},
		{"clock", "accept", "--yes"},
		{"convert", "start", "--no-backup", "--yes", "--wait"},
		{"compact"},
	} {
		operator.MustRun(t, n, args...)
	}
	load.Write(5)
	operator.AwaitIntact(t, n, "--deep", "--repair")
	operator.MustRun(t, n, "repair")
}

// requireDowngrade checks that the format level has not risen. It then switches the nodes to the
// last release, which must serve all objects and accept new ones.
func requireDowngrade(t *testing.T, load *disktest.Load, nodes ...*harness.Node) {
	t.Helper()
	st, _ := harness.StatusOf(t, nodes[0])
	require.EqualValues(t, harness.ReleaseLevel, st.Level)
	operator.SwitchRelease(t, true, nodes...)
	load.CheckAll()
	load.Write(5)
	operator.AwaitHealthy(t, nodes[0])
	operator.AwaitIntact(t, nodes[0], "--deep")
}

// TestTheLastReleaseOpensAnOperatedStore checks that an upgrade can be rolled back. Starts,
// elections and the operations that the last release also supports must neither raise the format
// level nor write a file that the last release cannot open.
func TestTheLastReleaseOpensAnOperatedStore(t *testing.T) {
	t.Run("one disk", func(t *testing.T) {
		t.Parallel()
		n := harness.Start(t, harness.Options{Release: true})
		load := disktest.NewLoad(t, n)
		load.Write(10)
		operator.SwitchRelease(t, false, n)
		useReleaseFeatures(t, n, load)
		n.Kill()
		n.Run()
		requireDowngrade(t, load, n)
	})
	t.Run("four disks", func(t *testing.T) {
		t.Parallel()
		n := harness.Start(t, harness.Options{Release: true, Disks: 4, Args: []string{"--shards", "16"}})
		load := disktest.NewLoad(t, n)
		load.Write(10)
		operator.SwitchRelease(t, false, n)
		useReleaseFeatures(t, n, load)
		backup := operator.TakeBackup(t, n)

		n.Kill()
		disktest.Unplug(t, n.Disks[1])
		n.Run()
		operator.AwaitAdvice(t, n, "--replace 2")
		operator.MustRun(t, n, "disk", "add", n.Disks[1], "--replace", "2")
		operator.AwaitDisks(t, n, "the old disk is gone", func(all []ops.Disk) bool { return len(all) == 4 })
		operator.AwaitHealthy(t, n)

		operator.RestoreDisks(t, n, backup, n.Disks)
		operator.AwaitHealthy(t, n)
		operator.MustRun(t, n, "resume", "--yes")
		requireDowngrade(t, load, n)
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		c := harness.StartReleaseCluster(t, 3, "--shards", "16", "--code", "2+1")
		n := c.Nodes[0]
		load := disktest.NewLoad(t, n)
		load.Write(10)
		operator.SwitchRelease(t, false, c.Nodes...)
		leader, _ := c.Roles()
		leader.Kill()
		leader.Run()
		operator.AwaitHealthy(t, n)
		operator.MustRun(t, n, "raft", "transfer")
		operator.MustRun(t, n, "rebalance", "start")
		useReleaseFeatures(t, n, load)
		requireDowngrade(t, load, c.Nodes...)
	})
}

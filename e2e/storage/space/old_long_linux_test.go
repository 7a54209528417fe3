//go:build e2e && long

package space

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

const (
	diskSize  = "4g"
	diskBytes = 4 << 30
)

func startOneDisk(t *testing.T) *harness.Node {
	return harness.Start(t, harness.Options{Data: smallDisk(t, diskSize)})
}

func startFourDisks(t *testing.T) *harness.Node {
	o := harness.Options{Data: filepath.Dir(smallDisk(t, diskSize))} // these directories must exist
	for range 3 {
		o.Args = append(o.Args, "--data", filepath.Dir(smallDisk(t, diskSize)))
	}
	return harness.Start(t, o)
}

func startCluster(t *testing.T) *harness.Node {
	f := harness.StartFleet(t, harness.Plan{Nodes: 3, Args: []string{harness.StableLeader}, Change: func(_ string, o *harness.Options) { o.Data = smallDisk(t, diskSize) }})
	return f.Nodes["n1"]
}

// TestOldStore checks the documented marks: no overwrite is refused, also beside a slow download.
func TestOldStore(t *testing.T) {
	for name, x := range map[string]struct {
		start   func(*testing.T) *harness.Node
		percent int64 // of one disk
		sizes   []int
	}{
		"one disk":      {startOneDisk, 90, mixedSizes},
		"worst padding": {startOneDisk, 90, []int{64<<10 + 1}},
		"small objects": {startOneDisk, 85, []int{4000, 60_000}},
		"2+2":           {startFourDisks, 2 * 90, mixedSizes[1:]},
		"cluster":       {startCluster, 90, mixedSizes},
	} {
		t.Run(name, func(t *testing.T) {
			n := x.start(t)
			live := diskBytes / 100 * x.percent
			c := fill(t, n, live-filmBytes, x.sizes)
			finish := slowDownload(t, n)
			require.NoError(t, c.overwrite(t.Context(), live))
			finish()
			c.check()
		})
	}
}

// TestBackupOfBusyFullStore checks that writes are never refused for a backup, which finishes if it
// is faster than they are, and otherwise says why it has failed.
func TestBackupOfBusyFullStore(t *testing.T) {
	for name, x := range map[string]struct {
		writeRate int64
		finishes  bool
	}{"faster": {40 * mib, true}, "slower": {0, false}} {
		t.Run(name, func(t *testing.T) {
			repo, password := t.TempDir(), filepath.Join(t.TempDir(), "password")
			require.NoError(t, os.WriteFile(password, []byte("a passphrase that is long enough"), 0o600))
			n := harness.Start(t, harness.Options{Data: smallDisk(t, "300m"), Args: []string{
				"--backup.to", repo, "--backup.password-file", password, "--backup.every", "off", "--backup.limit", "60MiB",
			}})
			require.Zero(t, n.CLI(t, "repo", "init").Code)
			c := fill(t, n, 230*mib, []int{mib})
			c.rate = x.writeRate
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			written := make(chan error, 1)
			go func() { written <- c.overwrite(ctx, math.MaxInt64) }()
			ran := n.CLI(t, "repo", "backup")
			stop()
			require.NoError(t, <-written)
			require.Equal(t, x.finishes, ran.Code == 0, "%s%s", ran.Out, ran.Err)
			if !x.finishes {
				require.Contains(t, ran.Err, "clients write faster than the backup copies")
				return
			}
			ran = harness.Command(t, nil, "repo", "verify", "--deep", "--repo", repo, "--password-file", password)
			require.Zero(t, ran.Code, "%s%s", ran.Out, ran.Err)
		})
	}
}

// TestFullClusterLosesItsLeader checks that the other nodes go on freeing space, although the dead
// node neither reports its reads nor confirms deletes.
func TestFullClusterLosesItsLeader(t *testing.T) {
	f := harness.StartFleet(t, harness.Plan{Nodes: 3, Change: func(_ string, o *harness.Options) { o.Data = smallDisk(t, "600m") }})
	leader, survivor := f.Leader(), f.Nodes["n1"]
	if survivor == leader {
		survivor = f.Nodes["n2"]
	}
	c := fill(t, survivor, 480*mib, []int{mib})
	leader.Kill()
	c.client = survivor.AWS(singleAttempt, harness.Retries) // a 503 is retried, but not a 507
	require.NoError(t, c.overwrite(t.Context(), 600*mib))
	leader.Run()
	c.check()
}

//go:build e2e

package space

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// keysPerMiB is the number of objects with which growMetadata adds one MiB.
const keysPerMiB = 700

// growMetadata writes incompressible inline objects to the bucket minikv. Each number in the range
// stands for about one MiB of them.
func growMetadata(t *testing.T, n *harness.Node, from, to int) {
	t.Helper()
	for page := from; page < to; page++ {
		puts := make([]string, keysPerMiB)
		for i := range puts {
			noise := harness.Noise(uint64(page*keysPerMiB+i), 1200)
			puts[i] = fmt.Sprintf(`{"op":"put","key":"%03d/%03d/%s","value_base64":"%s"}`,
				page, i, base64.RawURLEncoding.EncodeToString(noise[:700]), base64.StdEncoding.EncodeToString(noise[700:]))
		}
		harness.Eventually(t, 2*time.Minute, "a batch", func() error {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.REST+"/batch", strings.NewReader("["+strings.Join(puts, ",")+"]"))
			require.NoError(t, err)
			req.SetBasicAuth(harness.RootUser, harness.RootPassword)
			resp, err := n.HTTPClient().Do(req)
			require.NoError(t, err)
			require.NoError(t, resp.Body.Close())
			if resp.StatusCode != http.StatusOK {
				return fmt.Errorf("status %s", resp.Status)
			}
			return nil
		})
	}
}

func usageOf(t *testing.T, dir string) vfs.DiskUsage {
	usage, err := vfs.OS().GetDiskUsage(dir)
	require.NoError(t, err)
	return usage
}

// leaveFree resizes the tmpfs at dir, so that it has the given bytes free.
func leaveFree(t *testing.T, dir string, bytes uint64) {
	require.NoError(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT, fmt.Sprint("size=", usageOf(t, dir).UsedBytes+bytes)))
}

// outage is a cluster whose third node needs a Raft snapshot of about 30 MiB.
type outage struct {
	t                   *testing.T
	first, second, away *harness.Node
}

// smallReserve keeps the volume writable, and the free space independent of the ballast.
var smallReserve = []string{"--volume.reserve", "2MiB", "--ballast.size", "1MiB"}

const mibBeforeOutage, mibAfterOutage = 20, 30

// beforeOutage founds c again on small disks, which keep the Raft log short.
func beforeOutage(t *testing.T, c *harness.Cluster) *outage {
	for _, n := range c.Nodes {
		n.Kill()
		require.NoError(t, syscall.Mount(filepath.Dir(smallDisk(t, "300m")), n.Data, "", syscall.MS_BIND, ""))
		t.Cleanup(func() {
			n.Kill()
			require.NoError(t, syscall.Unmount(n.Data, syscall.MNT_DETACH))
		})
	}
	for _, n := range c.Nodes {
		require.NoError(t, n.Launch())
	}
	for _, n := range c.Nodes {
		n.WaitReady()
	}
	o := &outage{t, c.Nodes[0], c.Nodes[1], c.Nodes[2]}
	growMetadata(t, o.first, 0, mibBeforeOutage)
	o.awaitCaughtUp()
	return o
}

// returnWith stops the third node while the log moves on, and starts it with little free space.
func (o *outage) returnWith(free uint64) {
	require.NoError(o.t, o.away.Stop())
	growMetadata(o.t, o.first, mibBeforeOutage, mibAfterOutage)
	leaveFree(o.t, o.away.Data, free)
	o.away.Run()
}

func (o *outage) awaitProblem(kind ops.ProblemKind) (message string, lacking uint64) {
	isWanted := func(p ops.Problem) bool { return p.Code == kind.Code }
	st := harness.StatusShows(o.t, o.first, string(kind.Code), func(st ops.StatusAnswer) bool {
		return st.Leader != "" && len(st.Coordinators) == 3 && slices.ContainsFunc(st.Problems, isWanted)
	})
	message, lacking = st.Problems[slices.IndexFunc(st.Problems, isWanted)].Message, st.Coordinators[2].SnapshotLacking
	require.Contains(o.t, message, "lacks "+ops.BytesText(lacking))
	return message, lacking
}

func (o *outage) awaitCaughtUp() {
	harness.StatusShows(o.t, o.first, "three current voters", func(st ops.StatusAnswer) bool {
		return len(st.Coordinators) == 3 && !slices.ContainsFunc(st.Coordinators, func(c ops.StatusCoordinator) bool {
			return !c.Up || !c.Voter || c.AppliedIndex != st.Coordinators[0].AppliedIndex
		})
	})
}

// requireRecovered checks that the cluster can depend on the third node again.
func (o *outage) requireRecovered() {
	o.awaitCaughtUp()
	o.away.Kill()
	o.away.Run()
	o.second.Kill()
	harness.StatusShows(o.t, o.away, "all objects", func(st ops.StatusAnswer) bool {
		return st.Counts != nil && st.Counts.Objects >= mibAfterOutage*keysPerMiB
	})
}

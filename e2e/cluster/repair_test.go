//go:build e2e

package cluster

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// corruptBlobs flips one bit in the middle of the blob that the node's volume holds for each body.
// It identifies the blobs by their plain or encrypted length, so the bodies must differ in length.
func corruptBlobs(t *testing.T, n *harness.Node, bodies ...[]byte) {
	t.Helper()
	wanted, found := map[int]int{}, map[int]bool{}
	for i, body := range bodies {
		wanted[len(body)], wanted[int(object.SealedLen(uint64(len(body))))] = i, i
	}
	names, err := filepath.Glob(filepath.Join(n.Data, "volume-*", "*.seg"))
	require.NoError(t, err)
	for _, name := range names {
		seg, err := segment.Open(vfs.OS(), filepath.Dir(name), filepath.Base(name))
		require.NoError(t, err)
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		require.NoError(t, err)
		_, err = seg.Scan(segment.HeaderLen, seg.Capacity, func(off int64, h record.Header, _ []byte) error {
			i, ok := wanted[int(h.Length)]
			if !ok || h.Type != record.Blob || found[i] {
				return nil
			}
			found[i] = true
			var b [1]byte
			mid := off + int64(seg.Layout().DataOff(int(h.Length))+int(h.Length)/2)
			if _, err := f.ReadAt(b[:], mid); err != nil {
				return err
			}
			b[0] ^= 1
			_, err := f.WriteAt(b[:], mid)
			return err
		})
		require.NoError(t, err)
		require.NoError(t, f.Close())
		seg.Release()
	}
	require.Len(t, found, len(bodies), "bodies in the segments")
}

// awaitNoBadBlobs waits until no volume reports a damaged blob and no replica is missing.
func awaitNoBadBlobs(t *testing.T, c *harness.Cluster) {
	t.Helper()
	for i, n := range c.Nodes {
		harness.Eventually(t, 2*time.Minute, fmt.Sprintf("nothing bad on n%d", i+1), func() error {
			if bad := harness.Metric(t, n, fmt.Sprintf(`minikv_volume_bad_blobs{volume="%d"}`, i+1)); bad != 0 {
				return fmt.Errorf("%v bad blobs", bad)
			}
			return nil
		})
	}
	awaitFullyReplicated(t, c.Nodes[0])
}

// repairUntilIntact repeats minikv verify --deep --repair until it finds no problem. This also
// finds the damage that no read has hit, and retries the checks that a busy volume did not answer
// in time.
func repairUntilIntact(t *testing.T, n *harness.Node) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, "all replicas are good", func() error {
		if a, problems, code := harness.Verify(t, n, "--deep", "--repair"); code != 0 || !a.Sound {
			return fmt.Errorf("verify ended with %d: %v, %+v", code, problems, a)
		}
		return nil
	})
}

// TestClusterBitRot corrupts every blob on one volume, for each of three volumes in turn (I10).
// Every read must return the right bytes, and the damage that reads or a deep verification find
// must be repaired.
func TestClusterBitRot(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, harness.StableLeader)
	bucket := c.Nodes[0].Bucket(t)
	const objects = 12
	body := func(i int) []byte { return harness.Noise(uint64(i), 50_000+30_000*i) }
	var all [][]byte
	for i := range objects {
		all = append(all, body(i))
		require.NoError(t, harness.PutMixed(t.Context(), c.Nodes[i%3].AWS(harness.Retries), bucket, fmt.Sprint(i), i, body(i)))
	}
	awaitFullyReplicated(t, c.Nodes[0])
	badReads := 0.0
	for round, n := range c.Nodes {
		readErrors := func() float64 {
			return harness.Metric(t, n, fmt.Sprintf(`minikv_volume_read_errors_total{volume="%d"}`, round+1))
		}
		corruptBlobs(t, n, all...)
		before := readErrors()
		for i := range objects {
			// Read through every gateway, because each tries the volumes in a different order.
			for _, by := range c.Nodes {
				require.True(t, bytes.Equal(body(i), harness.Get(t, by.AWS(harness.Retries), bucket, fmt.Sprint(i))), "round %d, object %d", round, i)
			}
		}
		badReads += readErrors() - before
		repairUntilIntact(t, n)
	}
	require.Positive(t, badReads, "some replicas were read while they were bad")
	// Sum the repairs over all nodes, because the leader may have changed.
	copied := 0.0
	for _, n := range c.Nodes {
		copied += harness.Metric(t, n, "minikv_repair_copied_total")
	}
	require.Positive(t, copied)
	for i := range objects {
		require.True(t, bytes.Equal(body(i), harness.Get(t, c.Nodes[0].AWS(harness.Retries), bucket, fmt.Sprint(i))), "object %d", i)
	}
}

// TestClusterVerify checks that minikv verify finds no problem in an intact store, and that only
// --deep finds corrupted blobs. With --repair, the corrupted blobs and those of a deleted segment
// file must be repaired.
func TestClusterVerify(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, harness.StableLeader)
	bucket := c.Nodes[0].Bucket(t)
	const objects = 10
	body := func(i int) []byte { return harness.Noise(uint64(i), 20_000+60_000*i) }
	for i := range objects {
		require.NoError(t, harness.PutMixed(t.Context(), c.Nodes[i%3].AWS(harness.Retries), bucket, fmt.Sprint(i), i, body(i)))
	}
	awaitFullyReplicated(t, c.Nodes[0])
	a, problems, code := harness.Verify(t, c.Nodes[1], "--deep")
	require.Equal(t, 0, code)
	require.Empty(t, problems)
	require.True(t, a.Sound)
	require.EqualValues(t, 3*a.Blobs, a.Replicas)
	require.EqualValues(t, objects, a.Objects)
	require.EqualValues(t, objects/2, a.Sums, "the SDK gives a checksum of each object; volumes can't tell that of a sealed one")
	require.EqualValues(t, a.Replicas, a.Held)
	require.Zero(t, a.Orphans)

	corruptBlobs(t, c.Nodes[2], body(1), body(6))
	_, problems, code = harness.Verify(t, c.Nodes[0])
	require.Equal(t, 0, code)
	require.Empty(t, problems, "nobody has read them")
	_, problems, code = harness.Verify(t, c.Nodes[0], "--deep", "--repair")
	require.Equal(t, 8, code)
	// The verification checks the checksums of whole objects before it checks replicas. A corrupted
	// replica that the first phase hit may be repaired by the second, so fewer than two may be
	// reported.
	require.Positive(t, problems["damaged"])
	require.LessOrEqual(t, problems["damaged"], 2)
	require.GreaterOrEqual(t, harness.Metric(t, c.Nodes[2], `minikv_volume_read_errors_total{volume="3"}`), 2.0, "each was met")
	repairUntilIntact(t, c.Nodes[0])

	// A volume loses its segment files for small blobs while it is stopped.
	_, followers := c.Roles()
	victim := followers[0]
	require.NoError(t, victim.Stop())
	segments, err := filepath.Glob(filepath.Join(victim.Data, "volume-*", "*.small.seg"))
	require.NoError(t, err)
	require.NotEmpty(t, segments)
	for _, s := range segments {
		require.NoError(t, os.Remove(s))
	}
	victim.Run()
	a, _, code = harness.Verify(t, c.Nodes[0], "--repair")
	require.Contains(t, []int{0, 8}, code, "unless what is missing at the start was found and repaired already")
	require.Zero(t, a.Lost)
	awaitNoBadBlobs(t, c)
	require.Equal(t, 0, victim.Ask(t, "repair", "--json").Code)
	a, problems, code = harness.Verify(t, victim, "--deep")
	require.Equal(t, 0, code)
	require.Empty(t, problems)
	require.EqualValues(t, 3*a.Blobs, a.Replicas)
	require.Equal(t, 0, victim.Ask(t, "compact", "--json").Code)
}

// TestClusterLostSegments deletes a stopped volume's segment files for small blobs. After its
// restart, the missing blobs must be detected and repaired without any client reading them. All
// objects must then be readable while another node is down.
func TestClusterLostSegments(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, harness.StableLeader)
	bucket := c.Nodes[0].Bucket(t)
	const objects = 30
	body := func(i int) []byte { return harness.Noise(uint64(i), 3_000*(i+1)) }
	for i := range objects {
		require.NoError(t, harness.PutMixed(t.Context(), c.Nodes[i%3].AWS(harness.Retries), bucket, fmt.Sprint(i), i, body(i)))
	}
	awaitFullyReplicated(t, c.Nodes[0])
	_, followers := c.Roles()
	victim, other := followers[0], followers[1]
	require.NoError(t, victim.Stop())
	segments, err := filepath.Glob(filepath.Join(victim.Data, "volume-*", "*.small.seg"))
	require.NoError(t, err)
	require.NotEmpty(t, segments)
	for _, s := range segments {
		require.NoError(t, os.Remove(s))
	}
	victim.Run()
	awaitFullyReplicated(t, c.Nodes[0])
	a, problems, code := harness.Verify(t, victim)
	require.Equal(t, 0, code, "%+v %v", a, problems)

	// With another node down, many reads go to the repaired volume first.
	other.Kill()
	for i := range objects {
		harness.Eventually(t, 2*time.Minute, "reads go on", func() error {
			out, err := victim.AWS(harness.Retries).GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: aws.String(fmt.Sprint(i))})
			if err != nil {
				return err
			}
			defer func() { _ = out.Body.Close() }()
			got, err := io.ReadAll(out.Body)
			if err == nil && !bytes.Equal(body(i), got) {
				err = fmt.Errorf("object %d has other bytes", i)
			}
			return err
		})
	}
}

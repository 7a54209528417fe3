//go:build !e2e

package storage

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// Three nodes with two disks each use a 4+2 erasure code. One node is killed, and restarts with one
// of its disks replaced by an empty one. Once that disk is rebuilt, the objects must survive the
// loss of another node.
func TestDiskIsReplacedAfterAKill(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const lost = "/d2"
		network := new(memnet.Network)
		cluster := inproc.StartCluster(t, network, 3, append([]string{"--code=4+2"}, site.TwoDisks...)...)
		client := network.NewHost().Client()
		first, second := site.LeaderOf(t, cluster)
		s := site.At(second, client)
		site.PutAllSizes(t, s.S3, "before")
		usage := site.Do(t, s, ops.StorageUsage, &ops.StorageUsageRequest{Bucket: "before"})
		require.Contains(t, site.Pluck(usage.Pools, func(p ops.StoragePool) string { return p.Code }), "4+2")
		old := site.DiskAt(t, site.Do(t, s, ops.DiskList, nil), first.Name, lost)

		site.Kill(t, cluster, first)
		site.RequireAllSizes(t, s.S3, "before")
		site.PutAllSizes(t, s.S3, "after")
		require.NoError(t, first.FS.RemoveAll(lost))
		require.NoError(t, first.FS.MkdirAll(lost, 0o700))
		require.ErrorContains(t, first.Open(), "only 1 of 2 disks are available")
		first.Args = append(first.Args, "--disks.lost", old.ID)
		require.NoError(t, first.Open())
		// A new leader lists the disks of a node only after its first heartbeat.
		listed := func(a *ops.DiskListAnswer) bool {
			return slices.ContainsFunc(a.Disks, func(d ops.Disk) bool { return d.Node == first.Name && d.Path == lost })
		}
		site.Await(t, s, ops.DiskList, nil, func(a *ops.DiskListAnswer) bool {
			return listed(a) && site.DiskAt(t, a, first.Name, lost).Health == ops.DiskMissing
		})

		site.Do(t, s, ops.DiskAdd, &ops.DiskAddRequest{Path: lost, Replace: old.Number})
		disks := site.Await(t, s, ops.DiskList, nil, func(a *ops.DiskListAnswer) bool {
			return listed(a) && !slices.ContainsFunc(a.Disks, func(d ops.Disk) bool { return d.ID == old.ID })
		})
		require.NotZero(t, site.DiskAt(t, disks, first.Name, lost).Shards)
		site.AwaitStatus(t, second, "a healthy store", site.Healthy)

		site.Kill(t, cluster, second)
		s = site.At(first, client)
		site.RequireAllSizes(t, s.S3, "before")
		site.RequireAllSizes(t, s.S3, "after")
	})
}

// ring.key has no checksum, and two disks cannot form a majority. The node must find the intact
// copy by checking which one unlocks the key ring.
func TestStartSurvivesDamagedRingKeyOnOneOfTwoDisks(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		n := inproc.StartNode(t, network, "n1", site.TwoDisks...)
		s, bucket, key := site.At(n, network.NewHost().Client()), "bucket", "key"
		site.CreateBucket(t, s.S3, bucket)
		_, err := s.S3.PutObject(t.Context(), &s3.PutObjectInput{
			Bucket: &bucket, Key: &key, Body: strings.NewReader("secret"), ServerSideEncryption: types.ServerSideEncryptionAes256,
		})
		require.NoError(t, err)
		for _, path := range []string{"/d1/ring.key", "/d2/ring.key"} {
			n.Kill()
			require.NoError(t, vfs.AtomicWriteFile(n.FS, path, []byte(strings.Repeat("0", 64)+"\n"), 0o600))
			require.NoError(t, n.Open())
			site.AwaitStatus(t, n, "a healthy store", site.Healthy)
			s.RequireContents(t, bucket, site.Contents{key: []byte("secret")})
		}
	})
}

// The file node-id only distinguishes a node's directories from those of other nodes, so a new ID
// works as well as the old one.
func TestStartSurvivesDamagedNodeIDOnOneOfTwoDisks(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		cluster := inproc.StartCluster(t, new(memnet.Network), 3, site.TwoDisks...)
		leader, n := site.LeaderOf(t, cluster)
		site.Kill(t, cluster, n)
		require.NoError(t, vfs.AtomicWriteFile(n.FS, "/d2/node-id", []byte(strings.Repeat("0", 32)+"\n"), 0o600))
		require.NoError(t, n.Open())
		site.AwaitStatus(t, leader, "a healthy store", site.Healthy)
	})
}

func TestAddingADiskWhoseVolumeDoesNotOpenFails(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const file = "/d3/volume-1/VOLUME"
		network := new(memnet.Network)
		n := inproc.StartNode(t, network, "n1", append([]string{"--data=/d3"}, site.TwoDisks...)...)
		s := site.At(n, network.NewHost().Client())
		site.AwaitStatus(t, n, "a healthy store", site.Healthy)
		n.Kill()
		intact, err := vfs.ReadFile(n.FS, file, 4096)
		require.NoError(t, err)
		require.NoError(t, vfs.AtomicWriteFile(n.FS, file, make([]byte, len(intact)), 0o644))
		require.NoError(t, n.Open())
		site.RequireRefused(t, s, ops.DiskAdd, &ops.DiskAddRequest{Path: "/d3"}, file)

		require.NoError(t, vfs.AtomicWriteFile(n.FS, file, intact, 0o644))
		require.NotZero(t, site.DiskAt(t, site.Do(t, s, ops.DiskAdd, &ops.DiskAddRequest{Path: "/d3"}), "local", "/d3").Free)
	})
}

// Lost data reduces the failures that a pool survives only while an object or the soft delete
// history still references that data.
func TestPoolsAreWholeOnceLostDataIsPurged(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const bucket = "bucket"
		network := new(memnet.Network)
		n := inproc.StartNode(t, network, "n1", append([]string{"--data=/d3"}, site.TwoDisks...)...)
		s, text := site.At(n, network.NewHost().Client()), []byte("a text that is lost")
		site.CreateBucket(t, s.S3, bucket)
		id := &s3.CreateMultipartUploadInput{Bucket: new(bucket), Key: new("key")}
		upload, err := s.S3.CreateMultipartUpload(t.Context(), id)
		require.NoError(t, err)
		part, err := s.S3.UploadPart(t.Context(), &s3.UploadPartInput{
			Bucket: id.Bucket, Key: id.Key, UploadId: upload.UploadId, PartNumber: new(int32(1)), Body: bytes.NewReader(bytes.Repeat(text, 50_000)),
		})
		require.NoError(t, err)
		_, err = s.S3.CompleteMultipartUpload(t.Context(), &s3.CompleteMultipartUploadInput{
			Bucket: id.Bucket, Key: id.Key, UploadId: upload.UploadId,
			MultipartUpload: &types.CompletedMultipartUpload{Parts: []types.CompletedPart{{PartNumber: new(int32(1)), ETag: part.ETag}}},
		})
		require.NoError(t, err)
		n.Kill()
		for _, name := range site.FilesWith(t, n.FS, "/", text) {
			require.NoError(t, n.FS.Remove(name))
		}
		require.NoError(t, n.Open())
		require.False(t, site.Do(t, s, ops.Verify, &ops.VerifyRequest{Deep: true, Repair: true}).Sound)
		pool := site.Only(t, site.Do(t, s, ops.PoolList, nil).Pools)
		require.Equal(t, 2, pool.Whole.Disks)
		require.Zero(t, pool.Present.Disks, "each replica that lacks blobs counts")

		s.Remove(t, bucket, *id.Key)
		site.Do(t, s, ops.UndoPurge, &ops.UndoPurgeRequest{Bucket: bucket})
		require.True(t, site.Do(t, s, ops.Verify, &ops.VerifyRequest{Deep: true, Repair: true}).Sound)
		pool = site.Only(t, site.Do(t, s, ops.PoolList, nil).Pools)
		require.Equal(t, pool.Whole, pool.Present)
		require.Zero(t, pool.Degraded)
	})
}

// A running server does not need ring.key, so the status must report a changed file before a
// restart leaves the key ring locked.
func TestStatusNamesAChangedRingKey(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const path = "/data/ring.key"
		network := new(memnet.Network)
		n := inproc.StartNode(t, network, "n1", "--data=/data")
		s, bucket, key := site.At(n, network.NewHost().Client()), "bucket", "key"
		site.CreateBucket(t, s.S3, bucket)
		_, err := s.S3.PutObject(t.Context(), &s3.PutObjectInput{
			Bucket: &bucket, Key: &key, Body: strings.NewReader("secret"), ServerSideEncryption: types.ServerSideEncryptionAes256,
		})
		require.NoError(t, err)
		right, err := vfs.ReadFile(n.FS, path, 100)
		require.NoError(t, err)
		write := func(content string) error { return vfs.AtomicWriteFile(n.FS, path, []byte(content), 0o600) }
		for _, change := range []func() error{
			func() error { return write(strings.Repeat("0", 64) + "\n") },
			func() error { return write("no key") },
			func() error { return n.FS.Remove(path) },
		} {
			require.NoError(t, change())
			require.Equal(t, ops.ProblemRingKeyChanged.Code, site.Only(t, site.Do(t, s, ops.Status, nil).Problems).Code)
			require.NoError(t, write(string(right)))
			site.AwaitStatus(t, n, "a healthy store", site.Healthy)
		}
	})
}

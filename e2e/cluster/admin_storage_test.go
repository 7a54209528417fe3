//go:build !e2e

package cluster

import (
	"bytes"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

// repair lists the missing replicas, restarts the killed node, and checks that a repair leaves none
// missing.
func (x *adminSuite) repair(t *testing.T) {
	listed, events := site.DoWithEvents[ops.RepairEvent](t, x.Site, ops.Repair, &ops.RepairRequest{DryRun: true})
	require.NotZero(t, listed.Missing)
	require.Len(t, events, int(listed.Missing))
	require.Equal(t, 2, listed.VolumesAway)

	require.NoError(t, x.killed.Open())
	site.AwaitStatus(t, x.leader, "all volumes", func(st *ops.StatusAnswer) bool {
		return !slices.ContainsFunc(st.Volumes, func(v ops.StatusVolume) bool { return !v.Up })
	})
	require.Zero(t, site.Do(t, x.Site, ops.Repair, &ops.RepairRequest{}).Missing)
}

func (x *adminSuite) verify(t *testing.T) {
	objects := site.Await(t, x.Site, ops.Status, nil, site.Healthy).Counts.Objects
	verified := site.Do(t, x.Site, ops.Verify, &ops.VerifyRequest{Deep: true})
	require.True(t, verified.Sound, "%+v", verified)
	require.GreaterOrEqual(t, verified.Objects, int64(objects))
	require.Equal(t, 3*verified.Blobs, verified.Replicas)
	require.Equal(t, 3, verified.Metadata.Coordinators)

	want := &ops.ContentsAnswer{Buckets: 1, Objects: int64(len(site.Sizes))}
	for _, size := range site.Sizes {
		want.Bytes += int64(size)
	}
	require.Equal(t, want, site.Do(t, x.Site, ops.VerifyContents, &ops.ContentsRequest{Bucket: "after"}))
}

func (x *adminSuite) format(t *testing.T) {
	require.Equal(t, &ops.FormatAnswer{From: meta.Level - 1, Level: meta.Level}, site.Do(t, x.Site, ops.FormatRaise, nil))
	require.EqualValues(t, meta.Level, site.Do(t, x.Site, ops.Status, nil).Level)
}

// These are the number and the size of the objects in the bucket "compacted". They are written
// before a node is killed, because compaction skips the segment that a volume is writing to, and a
// restart begins a new segment. Larger objects would be freed by punching holes.
const compactedObjects, compactedSize = 32, 32 << 10

func fillForCompaction(t *testing.T, s *site.Site) {
	site.CreateBucket(t, s.S3, "compacted")
	for i := range compactedObjects {
		site.Put(t, s.S3, "compacted", strconv.Itoa(i), site.BodyOf(compactedSize))
	}
}

func (x *adminSuite) compaction(t *testing.T) {
	const bucket = "compacted"
	var copied, segments int64
	site.Do(t, x.Site, ops.UndoSet, &ops.UndoSetRequest{Bucket: bucket, Period: "off"})
	// One deleted object is too little to trigger automatic compaction.
	x.Remove(t, bucket, "0")
	site.Await(t, x.Site, ops.Compact, &ops.CompactRequest{Dead: 0.001}, func(a *ops.CompactAnswer) bool {
		require.Len(t, a.Volumes, 6)
		for _, v := range a.Volumes {
			require.Empty(t, v.Error)
			copied += v.CopiedBytes
			segments += v.Segments
		}
		// The net gain may be 0, because the new segments preallocate more than one object takes.
		return segments > 0 && copied >= compactedSize
	})
	require.Equal(t, &ops.ContentsAnswer{Buckets: 1, Objects: compactedObjects - 1, Bytes: (compactedObjects - 1) * compactedSize},
		site.Do(t, x.Site, ops.VerifyContents, &ops.ContentsRequest{Bucket: bucket}))
}

func (x *adminSuite) pools(t *testing.T) {
	codes := func() []string {
		return site.Pluck(site.Do(t, x.Site, ops.PoolList, nil).Pools, func(p ops.Pool) string { return p.Code })
	}
	site.Do(t, x.Site, ops.PoolAdd, &ops.PoolAddRequest{Code: "4+2"})
	require.Equal(t, []string{"replicas", "4+2"}, codes())
	x.convertAndBack(t)
	site.Do(t, x.Site, ops.PoolRemove, &ops.PoolRemoveRequest{Code: "4+2"})
	require.Equal(t, []string{"replicas"}, codes())

	// With two replicas, the later steps can empty one of the three nodes.
	site.Do(t, x.Site, ops.PoolSetReplication, &ops.PoolReplicationRequest{Replication: 2, Yes: true})
	site.Await(t, x.Site, ops.PoolList, nil, func(a *ops.PoolListAnswer) bool {
		p := site.Only(t, a.Pools)
		return p.State == "steady" && p.MembersMin == 2 && p.MembersMax == 2
	})
}

func (x *adminSuite) bucketSettings(t *testing.T) {
	which := ops.BucketShowRequest{Bucket: "slashes"}
	site.CreateBucket(t, x.S3, which.Bucket)
	site.Do(t, x.Site, ops.BucketSet, &ops.BucketSetRequest{BucketShowRequest: which, LeadingSlashes: ops.SlashesDrop})
	require.Equal(t, ops.SlashesDrop, site.Do(t, x.Site, ops.BucketShow, &which).LeadingSlashes)
}

func (x *adminSuite) storeSettings(t *testing.T) {
	want := &ops.StoreSettings{MinIOAccess: true, UploadExpirySeconds: 86400}
	site.Do(t, x.Site, ops.StoreSet, &ops.StoreSetRequest{MinIOAccess: &want.MinIOAccess})
	site.Do(t, x.Site, ops.StoreSet, &ops.StoreSetRequest{UploadExpirySeconds: &want.UploadExpirySeconds})
	require.Equal(t, want, site.Do(t, x.Site, ops.StoreShow, &ops.None{}))
}

func (x *adminSuite) storage(t *testing.T) {
	const bucket = "compressed"
	body := site.BodyOf(1 << 20)
	site.CreateBucket(t, x.S3, bucket)
	site.Put(t, x.S3, bucket, "plain", body)
	site.Do(t, x.Site, ops.StorageSet, &ops.StorageSetRequest{Bucket: bucket, Compress: "on"})
	require.Contains(t, site.Do(t, x.Site, ops.StorageShow, &ops.StorageShowRequest{Bucket: bucket}).Settings,
		ops.StorageSetting{Bucket: bucket, Code: "replicas", Compress: "on", OwnCompress: true})
	site.Put(t, x.S3, bucket, "compressed", body)
	require.True(t, bytes.Equal(body, site.Get(t, x.S3, bucket, "compressed")))

	one := site.Do(t, x.Site, ops.StorageStat, &ops.StorageStatRequest{Bucket: bucket, Key: "compressed"})
	require.EqualValues(t, len(body), one.UncompressedBytes)
	require.Less(t, one.CompressedBytes, one.UncompressedBytes/10)
	all := site.Do(t, x.Site, ops.StorageUsage, &ops.StorageUsageRequest{Bucket: bucket})
	require.EqualValues(t, 2, all.Objects)
	require.EqualValues(t, 1, all.CompressedObjects)
	require.Equal(t, one.RawBytes+2*uint64(len(body)), all.RawBytes)
}

// disks gives the leader a third disk, moves shards onto it, and removes it again.
func (x *adminSuite) disks(t *testing.T) {
	const path = "/d3"
	node := x.leader.Name
	require.Len(t, site.Do(t, x.Site, ops.DiskList, nil).Disks, 6)
	require.NoError(t, x.leader.FS.MkdirAll(path, 0o700))
	added := site.DiskAt(t, site.Do(t, x.Site, ops.DiskAdd, &ops.DiskAddRequest{Node: node, Path: path}), node, path)
	require.Equal(t, ops.DiskUp, added.Health)
	require.Zero(t, added.Shards)

	x.rebalance(t, added.Number)

	disk := &ops.DiskRequest{Disk: strconv.Itoa(int(added.Number))}
	site.RequireRefused(t, x.Site, ops.DiskRemove, disk, "still holds")
	require.Equal(t, "draining", site.DiskAt(t, site.Do(t, x.Site, ops.DiskDrain, disk), node, path).State)
	site.Await(t, x.Site, ops.DiskList, nil, func(a *ops.DiskListAnswer) bool { return site.DiskAt(t, a, node, path).Shards == 0 })
	x.AwaitMoves(t)
	left := site.Do(t, x.Site, ops.DiskRemove, disk)
	require.Nil(t, left.Lost)
	require.False(t, slices.ContainsFunc(left.Disks, func(d ops.Disk) bool { return d.ID == added.ID }))
	site.RequireAllSizes(t, x.S3, "before")
}

// rebalance moves shards onto the empty volume with the given number.
func (x *adminSuite) rebalance(t *testing.T, empty uint32) {
	shards := func() int {
		return site.Only(t, site.Filter(site.Do(t, x.Site, ops.NodeList, nil).Volumes, func(v ops.NodeVolume) bool { return v.Volume == empty })).Shards
	}
	site.Await(t, x.Site, ops.RebalancePlan, nil, func(a *ops.RebalancePlanAnswer) bool {
		return slices.ContainsFunc(a.Moves, func(m ops.RebalanceMove) bool { return slices.Contains(m.Joining, empty) })
	})
	require.Zero(t, shards(), "a plan moves nothing")
	site.Do(t, x.Site, ops.RebalanceLimit, &ops.RebalanceLimitRequest{BytesPerSecond: 1 << 30})
	site.Do(t, x.Site, ops.RebalanceStart, nil)
	require.EqualValues(t, 1<<30, x.AwaitMoves(t).LimitBytes)
	require.NotZero(t, shards())
}

// convertAndBack moves an object into the pool 4+2 and out of it again.
func (x *adminSuite) convertAndBack(t *testing.T) {
	const bucket = "converted"
	site.CreateBucket(t, x.S3, bucket)
	site.Put(t, x.S3, bucket, "key", site.BodyOf(1<<20))
	for _, code := range []string{"4+2", "replicas"} {
		site.Do(t, x.Site, ops.StorageSet, &ops.StorageSetRequest{Bucket: bucket, Code: code})
		require.EqualValues(t, 1<<20, site.Do(t, x.Site, ops.ConvertPlan, &ops.ConvertPlanRequest{Bucket: bucket}).Bytes)
		site.Do(t, x.Site, ops.ConvertStart, &ops.ConvertStartRequest{Bucket: bucket, NoBackup: true, BytesPerSecond: 1})
		require.Equal(t, ops.ConvertPaused, site.Do(t, x.Site, ops.ConvertPause, nil).State)
		site.Do(t, x.Site, ops.ConvertResume, &ops.ConvertResumeRequest{BytesPerSecond: new(uint64)})
		site.Await(t, x.Site, ops.ConvertStatus, nil, func(a *ops.ConvertStatusAnswer) bool { return a.State == ops.ConvertDone })
		require.Equal(t, code, site.Only(t, site.Do(t, x.Site, ops.StorageUsage, &ops.StorageUsageRequest{Bucket: bucket}).Pools).Code)
		require.True(t, bytes.Equal(site.BodyOf(1<<20), site.Get(t, x.S3, bucket, "key")))
	}
	site.Await(t, x.Site, ops.PoolList, nil, func(a *ops.PoolListAnswer) bool { return a.Pools[1].Stripes == 0 })
}

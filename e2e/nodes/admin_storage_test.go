package nodes

import (
	"bytes"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/ops"
)

// repair lists the missing replicas, restarts the killed node, and checks that a repair leaves none
// missing.
func (x *adminSuite) repair(t *testing.T) {
	listed, events := doWithEvents[ops.RepairEvent](t, x.site, ops.Repair, &ops.RepairRequest{DryRun: true})
	require.NotZero(t, listed.Missing)
	require.Len(t, events, int(listed.Missing))
	require.Equal(t, 2, listed.VolumesAway)

	require.NoError(t, x.killed.Open())
	awaitStatus(t, x.leader, "all volumes", func(st *ops.StatusAnswer) bool {
		return !slices.ContainsFunc(st.Volumes, func(v ops.StatusVolume) bool { return !v.Up })
	})
	require.Zero(t, do(t, x.site, ops.Repair, &ops.RepairRequest{}).Missing)
}

func (x *adminSuite) verify(t *testing.T) {
	objects := await(t, x.site, ops.Status, nil, healthy).Counts.Objects
	verified := do(t, x.site, ops.Verify, &ops.VerifyRequest{Deep: true})
	require.True(t, verified.Sound, "%+v", verified)
	require.GreaterOrEqual(t, verified.Objects, int64(objects))
	require.Equal(t, 3*verified.Blobs, verified.Replicas)
	require.Equal(t, 3, verified.Metadata.Coordinators)

	want := &ops.ContentsAnswer{Buckets: 1, Objects: int64(len(sizes))}
	for _, size := range sizes {
		want.Bytes += int64(size)
	}
	require.Equal(t, want, do(t, x.site, ops.VerifyContents, &ops.ContentsRequest{Bucket: "after"}))
}

func (x *adminSuite) format(t *testing.T) {
	require.Equal(t, &ops.FormatAnswer{From: meta.Level - 1, Level: meta.Level}, do(t, x.site, ops.FormatRaise, nil))
	require.EqualValues(t, meta.Level, do(t, x.site, ops.Status, nil).Level)
}

// These are the number and the size of the objects in the bucket "compacted". They are written
// before a node is killed, because compaction skips the segment that a volume is writing to, and a
// restart begins a new segment. Larger objects would be freed by punching holes.
const compactedObjects, compactedSize = 32, 32 << 10

func (s *site) fillForCompaction(t *testing.T) {
	createBucket(t, s.s3, "compacted")
	for i := range compactedObjects {
		put(t, s.s3, "compacted", strconv.Itoa(i), bodyOf(compactedSize))
	}
}

func (x *adminSuite) compaction(t *testing.T) {
	const bucket = "compacted"
	var copied, segments int64
	do(t, x.site, ops.UndoSet, &ops.UndoSetRequest{Bucket: bucket, Period: "off"})
	// One deleted object is too little to trigger automatic compaction.
	x.remove(t, bucket, "0")
	await(t, x.site, ops.Compact, &ops.CompactRequest{Dead: 0.001}, func(a *ops.CompactAnswer) bool {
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
		do(t, x.site, ops.VerifyContents, &ops.ContentsRequest{Bucket: bucket}))
}

func (x *adminSuite) pools(t *testing.T) {
	codes := func() []string {
		return pluck(do(t, x.site, ops.PoolList, nil).Pools, func(p ops.Pool) string { return p.Code })
	}
	do(t, x.site, ops.PoolAdd, &ops.PoolAddRequest{Code: "4+2"})
	require.Equal(t, []string{"replicas", "4+2"}, codes())
	x.convertAndBack(t)
	do(t, x.site, ops.PoolRemove, &ops.PoolRemoveRequest{Code: "4+2"})
	require.Equal(t, []string{"replicas"}, codes())

	// With two replicas, the later steps can empty one of the three nodes.
	do(t, x.site, ops.PoolSetReplication, &ops.PoolReplicationRequest{Replication: 2, Yes: true})
	await(t, x.site, ops.PoolList, nil, func(a *ops.PoolListAnswer) bool {
		p := only(t, a.Pools)
		return p.State == "steady" && p.MembersMin == 2 && p.MembersMax == 2
	})
}

func (x *adminSuite) storage(t *testing.T) {
	const bucket = "compressed"
	body := bodyOf(1 << 20)
	createBucket(t, x.s3, bucket)
	put(t, x.s3, bucket, "plain", body)
	do(t, x.site, ops.StorageSet, &ops.StorageSetRequest{Bucket: bucket, Compress: "on"})
	require.Contains(t, do(t, x.site, ops.StorageShow, &ops.StorageShowRequest{Bucket: bucket}).Settings,
		ops.StorageSetting{Bucket: bucket, Code: "replicas", Compress: "on", OwnCompress: true})
	put(t, x.s3, bucket, "compressed", body)
	require.True(t, bytes.Equal(body, get(t, x.s3, bucket, "compressed")))

	one := do(t, x.site, ops.StorageStat, &ops.StorageStatRequest{Bucket: bucket, Key: "compressed"})
	require.EqualValues(t, len(body), one.UncompressedBytes)
	require.Less(t, one.CompressedBytes, one.UncompressedBytes/10)
	all := do(t, x.site, ops.StorageUsage, &ops.StorageUsageRequest{Bucket: bucket})
	require.EqualValues(t, 2, all.Objects)
	require.EqualValues(t, 1, all.CompressedObjects)
	require.Equal(t, one.RawBytes+2*uint64(len(body)), all.RawBytes)
}

// diskAt returns the disk with a path on a node.
func diskAt(t *testing.T, a *ops.DiskListAnswer, node, path string) ops.Disk {
	t.Helper()
	return only(t, filter(a.Disks, func(d ops.Disk) bool { return d.Node == node && d.Path == path }))
}

// disks gives the leader a third disk, moves shards onto it, and removes it again.
func (x *adminSuite) disks(t *testing.T) {
	const path = "/d3"
	node := x.leader.Name
	require.Len(t, do(t, x.site, ops.DiskList, nil).Disks, 6)
	require.NoError(t, x.leader.FS.MkdirAll(path, 0o700))
	added := diskAt(t, do(t, x.site, ops.DiskAdd, &ops.DiskAddRequest{Node: node, Path: path}), node, path)
	require.Equal(t, ops.DiskUp, added.Health)
	require.Zero(t, added.Shards)

	x.rebalance(t, added.Number)

	disk := &ops.DiskRequest{Disk: strconv.Itoa(int(added.Number))}
	requireRefused(t, x.site, ops.DiskRemove, disk, "still holds")
	require.Equal(t, "draining", diskAt(t, do(t, x.site, ops.DiskDrain, disk), node, path).State)
	await(t, x.site, ops.DiskList, nil, func(a *ops.DiskListAnswer) bool { return diskAt(t, a, node, path).Shards == 0 })
	x.awaitMoves(t)
	left := do(t, x.site, ops.DiskRemove, disk)
	require.Nil(t, left.Lost)
	require.False(t, slices.ContainsFunc(left.Disks, func(d ops.Disk) bool { return d.ID == added.ID }))
	requireAllSizes(t, x.s3, "before")
}

// rebalance moves shards onto the empty volume with the given number.
func (x *adminSuite) rebalance(t *testing.T, empty uint32) {
	shards := func() int {
		return only(t, filter(do(t, x.site, ops.NodeList, nil).Volumes, func(v ops.NodeVolume) bool { return v.Volume == empty })).Shards
	}
	await(t, x.site, ops.RebalancePlan, nil, func(a *ops.RebalancePlanAnswer) bool {
		return slices.ContainsFunc(a.Moves, func(m ops.RebalanceMove) bool { return slices.Contains(m.Joining, empty) })
	})
	require.Zero(t, shards(), "a plan moves nothing")
	do(t, x.site, ops.RebalanceLimit, &ops.RebalanceLimitRequest{BytesPerSecond: 1 << 30})
	do(t, x.site, ops.RebalanceStart, nil)
	require.EqualValues(t, 1<<30, x.awaitMoves(t).LimitBytes)
	require.NotZero(t, shards())
}

// convertAndBack moves an object into the pool 4+2 and out of it again.
func (x *adminSuite) convertAndBack(t *testing.T) {
	const bucket = "converted"
	createBucket(t, x.s3, bucket)
	put(t, x.s3, bucket, "key", bodyOf(1<<20))
	for _, code := range []string{"4+2", "replicas"} {
		do(t, x.site, ops.StorageSet, &ops.StorageSetRequest{Bucket: bucket, Code: code})
		require.EqualValues(t, 1<<20, do(t, x.site, ops.ConvertPlan, &ops.ConvertPlanRequest{Bucket: bucket}).Bytes)
		doOnce(t, x.site, ops.ConvertStart, &ops.ConvertStartRequest{Bucket: bucket, NoBackup: true, BytesPerSecond: 1})
		require.Equal(t, ops.ConvertPaused, do(t, x.site, ops.ConvertPause, nil).State)
		do(t, x.site, ops.ConvertResume, &ops.ConvertResumeRequest{BytesPerSecond: new(uint64)})
		await(t, x.site, ops.ConvertStatus, nil, func(a *ops.ConvertStatusAnswer) bool { return a.State == ops.ConvertDone })
		require.Equal(t, code, only(t, do(t, x.site, ops.StorageUsage, &ops.StorageUsageRequest{Bucket: bucket}).Pools).Code)
		require.True(t, bytes.Equal(bodyOf(1<<20), get(t, x.s3, bucket, "key")))
	}
	await(t, x.site, ops.PoolList, nil, func(a *ops.PoolListAnswer) bool { return a.Pools[1].Stripes == 0 })
}

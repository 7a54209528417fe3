package nodes

import (
	"bytes"
	"errors"
	"io"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/coordinator/backup"
	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/internal/disks"
	"minikv/internal/node/datadir"
	"minikv/internal/ops"
)

// download is an ops.Sink that collects the downloaded bytes.
type download struct{ bytes.Buffer }

func (*download) Event([]byte) error { return errors.New("an event among bytes") }

func (d *download) Chunk(data []byte) error {
	_, err := d.Write(data)
	return err
}

// restore kills all nodes, and replaces their metadata with a backup, as minikv restore does.
func restore(t *testing.T, cluster *inproc.Cluster, from io.Reader) {
	paths := []string{"/d1", "/d2"}
	for _, n := range running(cluster) {
		n.Kill()
	}
	for _, n := range cluster.Nodes {
		for _, disk := range paths {
			require.NoError(t, n.FS.RemoveAll(path.Join(disk, disks.MetadataDir)))
		}
	}
	fs := cluster.Nodes[0].FS
	dir, err := datadir.OpenDisksToRestore(paths, disks.Options{FS: fs, Shared: true, MetadataOptional: true})
	require.NoError(t, err)
	_, err = coordinator.Restore(fs, dir.Coordinator(), from)
	require.NoError(t, errors.Join(err, dir.Restored(err), dir.Close()))
	require.NoError(t, cluster.Open())
}

// backup takes a backup and restores the cluster from it. It then resumes replication, expiry and
// garbage collection, which a restore pauses.
func (x *adminSuite) backup(t *testing.T) {
	const bucket = "backed-up"
	scope, objects := &ops.ReplicationScope{Bucket: bucket}, numbered("key", 2)
	createBucket(t, x.s3, bucket)
	x.putAll(t, bucket, objects)
	do(t, x.site, ops.ReplicateAdd, &ops.ReplicateAddRequest{RemoteAddRequest: *x.other.asRemote(bucket)})
	x.awaitInSync(t, bucket)

	var file download
	_, err := x.admin.Operate(t.Context(), ops.Backup.Spec, nil, &file)
	require.NoError(t, err)
	r, err := backup.NewReader(bytes.NewReader(file.Bytes()))
	require.NoError(t, err)
	st := do(t, x.site, ops.Status, nil)
	require.Equal(t, st.Cluster, r.Header.Cluster)
	require.Equal(t, st.Counts.Objects, r.Header.Objects)

	put(t, x.s3, "before", "after the backup", nil)
	restore(t, x.cluster, &file)
	x.useFollower(t)
	require.Len(t, x.keys(t, "before"), len(sizes))
	x.requireContents(t, bucket, objects)

	objects["new"] = []byte("written while replication is paused")
	put(t, x.s3, bucket, "new", objects["new"])
	require.Equal(t, ops.ReplicationPaused, only(t, do(t, x.site, ops.ReplicateStatus, scope).Replications).State)
	do(t, x.site, ops.ReplicateResume, scope)
	x.awaitInSync(t, bucket)
	x.other.requireContents(t, bucket, objects)

	st = await(t, x.site, ops.Status, nil, func(st *ops.StatusAnswer) bool { return !st.Searching })
	require.True(t, st.ExpiryPaused && st.CollectionPaused)
	require.True(t, do(t, x.site, ops.Resume, &ops.ResumeRequest{KeepUnreferenced: true}).CollectionPaused)
	require.False(t, do(t, x.site, ops.Resume, &ops.ResumeRequest{}).CollectionPaused)
	await(t, x.site, ops.Status, nil, func(st *ops.StatusAnswer) bool { return !st.ExpiryPaused && !st.CollectionPaused })
}

// A restore brings back an object whose data only one volume still has. The other volumes refuse a
// blob that they have deleted, so repair cannot copy it, and the status must report that instead of
// waiting for the repair.
func TestRestoredObjectThatMostVolumesHaveDeleted(t *testing.T) {
	t.Parallel()
	const bucket = "bucket"
	network := new(memnet.Network)
	cluster := inproc.StartCluster(t, network, 3, append([]string{"--code=off", "--queue.delay=1s", "--soft-delete.period=off"}, twoDisks...)...)
	leader, follower := leaderOf(t, cluster)
	s, objects := siteAt(leader, network.NewHost().Client()), contents{"key": make([]byte, 300<<10)}
	replicas := func(a *ops.StatusAnswer) (blobs uint64) {
		for _, v := range filter(a.Volumes, func(v ops.StatusVolume) bool { return v.Node != follower.Name }) {
			blobs += v.Blobs
		}
		return blobs
	}
	// These objects keep the segment in use, because a volume forgets a deletion once its segment is
	// removed.
	for key := range numbered("neighbor", 20) {
		objects[key] = objects["key"]
	}
	createBucket(t, s.s3, bucket)
	s.putAll(t, bucket, objects)
	await(t, s, ops.Verify, &ops.VerifyRequest{}, func(a *ops.VerifyAnswer) bool { return a.Sound })
	await(t, s, ops.Status, nil, func(a *ops.StatusAnswer) bool { return replicas(a) == 2*21 })
	var file download
	_, err := s.admin.Operate(t.Context(), ops.Backup.Spec, nil, &file)
	require.NoError(t, err)
	follower.Kill()
	s.remove(t, bucket, "key")
	await(t, s, ops.Status, nil, func(a *ops.StatusAnswer) bool { return replicas(a) == 2*20 })

	restore(t, cluster, &file)
	eventually(t, func() error {
		_, events := doWithEvents[ops.VerifyEvent](t, s, ops.Verify, &ops.VerifyRequest{Repair: true})
		if !slices.ContainsFunc(events, func(e ops.VerifyEvent) bool {
			return e.Problem != nil && e.Problem.Kind == "refused" && strings.Contains(e.Problem.Text, `"key" of bucket bucket`)
		}) {
			return errors.New("verify does not name the object")
		}
		return nil
	})
	await(t, s, ops.Status, nil, func(a *ops.StatusAnswer) bool {
		return slices.ContainsFunc(a.Problems, func(p ops.Problem) bool { return p.Code == ops.ProblemReplicasRefused.Code })
	})
	s.requireContents(t, bucket, objects)
	s.putAll(t, bucket, objects)
	awaitStatus(t, leader, "a healthy store", healthy)
}

//go:build !e2e

package cluster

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
	"minikv/coordinator/backupfile"
	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/node/datadir"
	"minikv/internal/node/disks"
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
	for _, n := range site.Running(cluster) {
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
	scope, objects := &ops.ReplicationScope{Bucket: bucket}, site.Numbered("key", 2)
	site.CreateBucket(t, x.S3, bucket)
	x.PutAll(t, bucket, objects)
	site.Do(t, x.Site, ops.ReplicateAdd, &ops.ReplicateAddRequest{RemoteAddRequest: *x.other.AsRemote(bucket)})
	x.AwaitInSync(t, bucket)

	var file download
	_, err := x.Admin.Operate(t.Context(), ops.Backup.Spec, nil, &file)
	require.NoError(t, err)
	r, err := backupfile.NewReader(bytes.NewReader(file.Bytes()))
	require.NoError(t, err)
	st := site.Do(t, x.Site, ops.Status, nil)
	require.Equal(t, st.Cluster, r.Header.Cluster)
	require.Equal(t, st.Counts.Objects, r.Header.Objects)

	site.Put(t, x.S3, "before", "after the backup", nil)
	restore(t, x.cluster, &file)
	x.useFollower(t)
	require.Len(t, x.Keys(t, "before"), len(site.Sizes))
	x.RequireContents(t, bucket, objects)

	objects["new"] = []byte("written while replication is paused")
	site.Put(t, x.S3, bucket, "new", objects["new"])
	require.Equal(t, ops.ReplicationPaused, site.Only(t, site.Do(t, x.Site, ops.ReplicateStatus, scope).Replications).State)
	site.Do(t, x.Site, ops.ReplicateResume, scope)
	x.AwaitInSync(t, bucket)
	x.other.RequireContents(t, bucket, objects)

	st = site.Await(t, x.Site, ops.Status, nil, func(st *ops.StatusAnswer) bool { return !st.Searching })
	require.True(t, st.ExpiryPaused && st.CollectionPaused)
	require.True(t, site.Do(t, x.Site, ops.Resume, &ops.ResumeRequest{KeepUnreferenced: true}).CollectionPaused)
	require.False(t, site.Do(t, x.Site, ops.Resume, &ops.ResumeRequest{}).CollectionPaused)
	site.Await(t, x.Site, ops.Status, nil, func(st *ops.StatusAnswer) bool { return !st.ExpiryPaused && !st.CollectionPaused })
}

// A restore brings back an object whose data only one volume still has. The other volumes refuse a
// blob that they have deleted, so repair cannot copy it, and the status must report that instead of
// waiting for the repair.
func TestRestoredObjectThatMostVolumesHaveDeleted(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const bucket = "bucket"
		network := new(memnet.Network)
		cluster := inproc.StartCluster(t, network, 3, append([]string{"--code=off", "--queue.delay=1s", "--soft-delete.period=off"}, site.TwoDisks...)...)
		leader, follower := site.LeaderOf(t, cluster)
		s, objects := site.At(leader, network.NewHost().Client()), site.Contents{"key": make([]byte, 300<<10)}
		replicas := func(a *ops.StatusAnswer) (blobs uint64) {
			for _, v := range site.Filter(a.Volumes, func(v ops.StatusVolume) bool { return v.Node != follower.Name }) {
				blobs += v.Blobs
			}
			return blobs
		}
		// These objects keep the segment in use, because a volume forgets a deletion once its segment is
		// removed.
		for key := range site.Numbered("neighbor", 20) {
			objects[key] = objects["key"]
		}
		site.CreateBucket(t, s.S3, bucket)
		s.PutAll(t, bucket, objects)
		site.Await(t, s, ops.Verify, &ops.VerifyRequest{}, func(a *ops.VerifyAnswer) bool { return a.Sound })
		site.Await(t, s, ops.Status, nil, func(a *ops.StatusAnswer) bool { return replicas(a) == 2*21 })
		var file download
		_, err := s.Admin.Operate(t.Context(), ops.Backup.Spec, nil, &file)
		require.NoError(t, err)
		follower.Kill()
		s.Remove(t, bucket, "key")
		site.Await(t, s, ops.Status, nil, func(a *ops.StatusAnswer) bool { return replicas(a) == 2*20 })

		restore(t, cluster, &file)
		site.Eventually(t, func() error {
			_, events := site.DoWithEvents[ops.VerifyEvent](t, s, ops.Verify, &ops.VerifyRequest{Repair: true})
			if !slices.ContainsFunc(events, func(e ops.VerifyEvent) bool {
				return e.Problem != nil && e.Problem.Kind == "refused" && strings.Contains(e.Problem.Text, `"key" of bucket bucket`)
			}) {
				return errors.New("verify does not name the object")
			}
			return nil
		})
		site.Await(t, s, ops.Status, nil, func(a *ops.StatusAnswer) bool {
			return slices.ContainsFunc(a.Problems, func(p ops.Problem) bool { return p.Code == ops.ProblemReplicasRefused.Code })
		})
		s.RequireContents(t, bucket, objects)
		s.PutAll(t, bucket, objects)
		site.AwaitStatus(t, leader, "a healthy store", site.Healthy)
	})
}

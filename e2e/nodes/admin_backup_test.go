package nodes

import (
	"bytes"
	"errors"
	"io"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/coordinator/backup"
	"minikv/internal/disks"
	"minikv/internal/node/datadir"
	"minikv/internal/ops"
)

// download is an ops.Sink that keeps the bytes.
type download struct{ bytes.Buffer }

func (*download) Event([]byte) error { return errors.New("an event among bytes") }

func (d *download) Chunk(data []byte) error {
	_, err := d.Write(data)
	return err
}

// restore kills all nodes, and replaces their metadata with a backup, as minikv restore does.
func (x *tour) restore(t *testing.T, from io.Reader) {
	paths := []string{"/d1", "/d2"}
	for _, n := range x.cluster.Nodes {
		n.Kill()
		for _, disk := range paths {
			require.NoError(t, n.FS.RemoveAll(path.Join(disk, disks.MetadataDir)))
		}
	}
	fs := x.cluster.Nodes[0].FS
	dir, err := datadir.OpenDisksToRestore(paths, disks.Options{FS: fs, Shared: true, MetadataOptional: true})
	require.NoError(t, err)
	_, err = coordinator.Restore(fs, dir.Coordinator(), from)
	require.NoError(t, errors.Join(err, dir.Restored(err), dir.Close()))
	require.NoError(t, x.cluster.Open())
	x.useFollower(t)
}

// backup restores the cluster from a backup, and ends the pauses that follow.
func (x *tour) backup(t *testing.T) {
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
	x.restore(t, &file)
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

package nodes

import (
	"bytes"
	"io"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
	"minikv/internal/vfs"
)

func kindsOf(changes []ops.Change) map[string]string {
	kinds := map[string]string{}
	for _, c := range changes {
		kinds[c.Key] = c.Kind
	}
	return kinds
}

func (x *adminSuite) softDelete(t *testing.T) {
	const bucket = "undone"
	first := contents{"deleted": bodyOf(100 << 10), "modified": []byte("old")}
	createBucket(t, x.s3, bucket)
	do(t, x.site, ops.UndoSet, &ops.UndoSetRequest{Bucket: bucket, Period: "48h"})
	x.putAll(t, bucket, first)
	name := &ops.SnapshotRequest{Bucket: bucket, Name: "first"}
	snapshot := do(t, x.site, ops.SnapshotAdd, name)
	require.Equal(t, *snapshot, only(t, do(t, x.site, ops.SnapshotList, &ops.SnapshotListRequest{Bucket: bucket}).Snapshots))
	x.remove(t, bucket, "deleted")
	x.putAll(t, bucket, contents{"modified": []byte("new"), "added": []byte("new")})
	x.requireContents(t, snapshot.Alias, first)

	state := only(t, do(t, x.site, ops.UndoStatus, &ops.UndoStatusRequest{Bucket: bucket}).Buckets)
	require.EqualValues(t, 48*3600, state.Seconds)
	require.EqualValues(t, 2, state.Objects)
	require.Equal(t, "deleted", only(t, do(t, x.site, ops.UndoDeleted, &ops.DeletedRequest{Bucket: bucket}).Objects).Key)
	require.Equal(t, map[string]string{"added": "added", "deleted": "deleted", "modified": "modified"},
		kindsOf(do(t, x.site, ops.UndoDiff, &ops.DiffRequest{Bucket: bucket, From: snapshot.Name}).Changes))

	restore := &ops.RestoreRequest{Bucket: bucket, To: snapshot.Name}
	planned := only(t, do(t, x.site, ops.UndoPlan, restore).Buckets).Counts
	require.Equal(t, ops.RestoreCounts{Examined: 3, Undeleted: 1, Reverted: 1, Deleted: 1}, planned)
	job := only(t, do(t, x.site, ops.UndoRestore, restore).Jobs)
	require.Equal(t, planned, x.awaitRestore(t, job.ID, "done").Counts)
	x.requireContents(t, bucket, first)

	// A quota blocks the next restore job, so that it is still running when it is canceled.
	x.remove(t, bucket, "deleted")
	x.limitObjects(t, bucket, 1)
	job = only(t, do(t, x.site, ops.UndoRestore, restore).Jobs)
	x.awaitRestore(t, job.ID, "waiting")
	do(t, x.site, ops.UndoCancel, &ops.RestoreJobsRequest{IDs: []string{job.ID}})
	x.limitObjects(t, bucket, 0)
	x.awaitRestore(t, job.ID, "canceled")
	require.Equal(t, []string{"modified"}, x.keys(t, bucket))

	do(t, x.site, ops.SnapshotRemove, name)
	require.Empty(t, do(t, x.site, ops.SnapshotList, &ops.SnapshotListRequest{Bucket: bucket}).Snapshots)
}

func (x *adminSuite) changeGroups(t *testing.T) {
	const bucket = "grouped"
	all := contents{"a": []byte("a"), "b": []byte("b")}
	createBucket(t, x.s3, bucket)
	x.putAll(t, bucket, all)
	mark := do(t, x.site, ops.UndoMark, &ops.UndoMarkRequest{Bucket: bucket})
	x.remove(t, bucket, "a", "b")
	restore := func(q *ops.RestoreRequest) {
		x.awaitRestore(t, only(t, do(t, x.site, ops.UndoRestore, q).Jobs).ID, "done")
	}
	restore(&ops.RestoreRequest{Bucket: bucket, To: mark.Moment, Own: true, Keys: []string{"a"}})
	require.Equal(t, []string{"a"}, x.keys(t, bucket))
	restore(&ops.RestoreRequest{Bucket: bucket, Group: do(t, x.site, ops.UndoChanges, &ops.ChangeGroupsRequest{Bucket: bucket}).Groups[0].ID})
	x.requireContents(t, bucket, all)
}

// filesWith returns the files below dir that contain text.
func filesWith(t *testing.T, fs *vfs.Mem, dir string, text []byte) (found []string) {
	t.Helper()
	names, err := fs.List(dir)
	require.NoError(t, err)
	for _, name := range names {
		name = path.Join(dir, name)
		info, err := fs.Stat(name)
		require.NoError(t, err)
		if info.IsDir() {
			found = append(found, filesWith(t, fs, name, text)...)
			continue
		}
		f, err := fs.Open(name)
		require.NoError(t, err)
		data := make([]byte, info.Size())
		_, err = io.ReadFull(f, data)
		require.NoError(t, err)
		require.NoError(t, f.Close())
		if bytes.Contains(data, text) {
			found = append(found, name)
		}
	}
	return found
}

// syncedWith returns the files of all nodes that would contain text after a power cut.
func (x *adminSuite) syncedWith(t *testing.T, text []byte) (found []string) {
	t.Helper()
	for _, n := range x.cluster.Nodes {
		for _, name := range filesWith(t, n.FS.CrashClone(vfs.Survival{}), "/", text) {
			found = append(found, n.Name+":"+name)
		}
	}
	return found
}

func (x *adminSuite) erasure(t *testing.T) {
	const bucket = "erased"
	secret := []byte("a text that must leave the disks")
	createBucket(t, x.s3, bucket)
	x.putAll(t, bucket, contents{"secret/inline": secret, "secret/blob": bytes.Repeat(secret, 4000), "other": []byte("stays")})
	x.remove(t, bucket, "secret/inline", "secret/blob", "other")

	require.EqualValues(t, 2, do(t, x.site, ops.UndoPurge, &ops.UndoPurgeRequest{Bucket: bucket, Prefix: "secret/"}).Objects)
	require.Equal(t, "other", only(t, do(t, x.site, ops.UndoDeleted, &ops.DeletedRequest{Bucket: bucket}).Objects).Key)
	require.NotEmpty(t, x.syncedWith(t, secret))
	erased, steps := doWithEvents[ops.UndoEraseEvent](t, x.site, ops.UndoErase, &ops.UndoEraseRequest{Bucket: bucket, Prefix: "secret/"})
	// Undecided may be nonzero, because it counts the blobs of earlier writes that failed, for example
	// during an election.
	require.Equal(t, &ops.UndoEraseAnswer{Coordinators: 3, Volumes: 6, Undecided: erased.Undecided}, erased)
	require.NotEmpty(t, steps)
	require.Empty(t, x.syncedWith(t, secret))
}

//go:build !e2e

package cluster

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/site"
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
	first := site.Contents{"deleted": site.BodyOf(100 << 10), "modified": []byte("old")}
	site.CreateBucket(t, x.S3, bucket)
	site.Do(t, x.Site, ops.UndoSet, &ops.UndoSetRequest{Bucket: bucket, Period: "48h"})
	x.PutAll(t, bucket, first)
	name := &ops.SnapshotRequest{Bucket: bucket, Name: "first"}
	snapshot := site.Do(t, x.Site, ops.SnapshotAdd, name)
	require.Equal(t, *snapshot, site.Only(t, site.Do(t, x.Site, ops.SnapshotList, &ops.SnapshotListRequest{Bucket: bucket}).Snapshots))
	x.Remove(t, bucket, "deleted")
	x.PutAll(t, bucket, site.Contents{"modified": []byte("new"), "added": []byte("new")})
	x.RequireContents(t, snapshot.Alias, first)

	state := site.Only(t, site.Do(t, x.Site, ops.UndoStatus, &ops.UndoStatusRequest{Bucket: bucket}).Buckets)
	require.EqualValues(t, 48*3600, state.Seconds)
	require.EqualValues(t, 2, state.Objects)
	require.Equal(t, "deleted", site.Only(t, site.Do(t, x.Site, ops.UndoDeleted, &ops.DeletedRequest{Bucket: bucket}).Objects).Key)
	require.Equal(t, map[string]string{"added": "added", "deleted": "deleted", "modified": "modified"},
		kindsOf(site.Do(t, x.Site, ops.UndoDiff, &ops.DiffRequest{Bucket: bucket, From: snapshot.Name}).Changes))

	restore := &ops.RestoreRequest{Bucket: bucket, To: snapshot.Name}
	planned := site.Only(t, site.Do(t, x.Site, ops.UndoPlan, restore).Buckets).Counts
	require.Equal(t, ops.RestoreCounts{Examined: 3, Undeleted: 1, Reverted: 1, Deleted: 1}, planned)
	job := site.Only(t, site.Do(t, x.Site, ops.UndoRestore, restore).Jobs)
	require.Equal(t, planned, x.AwaitRestore(t, job.ID, "done").Counts)
	x.RequireContents(t, bucket, first)

	// A quota blocks the next restore job, so that it is still running when it is canceled.
	x.Remove(t, bucket, "deleted")
	x.LimitObjects(t, bucket, 1)
	job = site.Only(t, site.Do(t, x.Site, ops.UndoRestore, restore).Jobs)
	x.AwaitRestore(t, job.ID, "waiting")
	site.Do(t, x.Site, ops.UndoCancel, &ops.RestoreJobsRequest{IDs: []string{job.ID}})
	x.LimitObjects(t, bucket, 0)
	x.AwaitRestore(t, job.ID, "canceled")
	require.Equal(t, []string{"modified"}, x.Keys(t, bucket))

	site.Do(t, x.Site, ops.SnapshotRemove, name)
	require.Empty(t, site.Do(t, x.Site, ops.SnapshotList, &ops.SnapshotListRequest{Bucket: bucket}).Snapshots)
}

func (x *adminSuite) changeGroups(t *testing.T) {
	const bucket = "grouped"
	all := site.Contents{"a": []byte("a"), "b": []byte("b")}
	site.CreateBucket(t, x.S3, bucket)
	x.PutAll(t, bucket, all)
	mark := site.Do(t, x.Site, ops.UndoMark, &ops.UndoMarkRequest{Bucket: bucket})
	x.Remove(t, bucket, "a", "b")
	restore := func(q *ops.RestoreRequest) {
		x.AwaitRestore(t, site.Only(t, site.Do(t, x.Site, ops.UndoRestore, q).Jobs).ID, "done")
	}
	restore(&ops.RestoreRequest{Bucket: bucket, To: mark.Moment, Own: true, Keys: []string{"a"}})
	require.Equal(t, []string{"a"}, x.Keys(t, bucket))
	restore(&ops.RestoreRequest{Bucket: bucket, Group: site.Do(t, x.Site, ops.UndoChanges, &ops.ChangeGroupsRequest{Bucket: bucket}).Groups[0].ID})
	x.RequireContents(t, bucket, all)
}

// syncedWith returns the files of all nodes that would contain text after a power cut.
func (x *adminSuite) syncedWith(t *testing.T, text []byte) (found []string) {
	t.Helper()
	for _, n := range x.cluster.Nodes {
		for _, name := range site.FilesWith(t, n.FS.CrashClone(vfs.Survival{}), "/", text) {
			found = append(found, n.Name+":"+name)
		}
	}
	return found
}

func (x *adminSuite) erasure(t *testing.T) {
	const bucket = "erased"
	secret := []byte("a text that must leave the disks")
	site.CreateBucket(t, x.S3, bucket)
	x.PutAll(t, bucket, site.Contents{"secret/inline": secret, "secret/blob": bytes.Repeat(secret, 4000), "other": []byte("stays")})
	x.Remove(t, bucket, "secret/inline", "secret/blob", "other")

	require.EqualValues(t, 2, site.Do(t, x.Site, ops.UndoPurge, &ops.UndoPurgeRequest{Bucket: bucket, Prefix: "secret/"}).Objects)
	require.Equal(t, "other", site.Only(t, site.Do(t, x.Site, ops.UndoDeleted, &ops.DeletedRequest{Bucket: bucket}).Objects).Key)
	require.NotEmpty(t, x.syncedWith(t, secret))
	erased, steps := site.DoWithEvents[ops.UndoEraseEvent](t, x.Site, ops.UndoErase, &ops.UndoEraseRequest{Bucket: bucket, Prefix: "secret/"})
	// Undecided may be nonzero, because it counts the blobs of earlier writes that failed, for example
	// during an election.
	require.Equal(t, &ops.UndoEraseAnswer{Coordinators: 3, Volumes: 6, Undecided: erased.Undecided}, erased)
	require.NotEmpty(t, steps)
	require.Empty(t, x.syncedWith(t, secret))
}

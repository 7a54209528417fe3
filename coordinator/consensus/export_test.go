package consensus

import (
	"bytes"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// A copy names its source by key, so after a lost write of that key it copies the previous object.
func TestExportNamesTheCopiesAfterALostEntry(t *testing.T) {
	live := vfs.NewMem()
	n := openNode(t, testOptions(t, live, testDir))
	defer n.Close()
	awaitReady(t, n)
	foundCluster(t, n)
	createBucket(t, n, "bucket")
	b := bucketOf(t, n)
	copyTo := func(key string) {
		mustApply(t, n, &metapb.Command{Op: &metapb.Command_CopyObject{CopyObject: &metapb.CopyObject{
			Source: &metapb.Source{Bucket: b, Key: "source"}, Bucket: b, Key: key,
		}}})
	}
	mustApply(t, n, putCommand(b, "source"))
	copyTo("before")
	mustApply(t, n, markedPut(b, "source"))
	copyTo("behind")
	copyTo("behind")

	fs := live.CrashClone(vfs.Survival{Percent: 100})
	require.Empty(t, exportedLoss(t, fs).Copies)
	damageMarkedEntry(t, fs)
	loss := exportedLoss(t, fs)
	require.EqualValues(t, 1, loss.Entries)
	require.Equal(t, []string{b.Name + "/behind"}, loss.Copies)
}

func TestExportNamesTheObjectsOfRefusedChanges(t *testing.T) {
	live := vfs.NewMem()
	n := openNode(t, testOptions(t, live, testDir))
	defer n.Close()
	awaitReady(t, n)
	foundCluster(t, n)
	createBucket(t, n, "bucket")
	b := bucketOf(t, n)
	mustApply(t, n, markedPut(b, "temporary"))
	mustApply(t, n, &metapb.Command{Op: &metapb.Command_RenameObject{RenameObject: &metapb.RenameObject{
		Bucket: b, Key: "final", Move: &metapb.Move{Source: "temporary"},
	}}})

	fs := live.CrashClone(vfs.Survival{Percent: 100})
	damageMarkedEntry(t, fs)
	loss := exportedLoss(t, fs)
	require.EqualValues(t, 1, loss.Refused)
	require.Equal(t, []string{b.Name + "/final"}, loss.Unchanged)
	require.Empty(t, loss.Copies)
}

const lostMark = "only in the lost entry"

func markedPut(b *metapb.BucketRef, key string) *metapb.Command {
	c := putCommand(b, key)
	c.GetPutObject().Object.Tags = []*metapb.Pair{{Name: "k", Value: lostMark}}
	return c
}

func damageMarkedEntry(t *testing.T, fs *vfs.Mem) {
	t.Helper()
	for name, content := range filesBelow(t, fs, path.Join(testDir, logDir)) {
		if at := bytes.Index(content, []byte(lostMark)); at >= 0 {
			modifyFile(t, fs, name, func(b []byte) { b[at]++ })
		}
	}
}

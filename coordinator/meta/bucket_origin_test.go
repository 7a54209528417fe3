package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func (h *harness) setOrigin(b *metapb.BucketRef, text string) *metapb.BucketRow {
	row := h.do(&metapb.Command{Op: &metapb.Command_SetBucketConfig{SetBucketConfig: &metapb.SetBucketConfig{
		Bucket: b, Name: object.OriginDocument, Document: []byte(text), Origin: text != "",
	}}}).GetBucket()
	b.Revision = row.Revision
	return row
}

func (h *harness) originPutCommand(b *metapb.BucketRef, key string, origin uint64) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_PutObject{PutObject: &metapb.PutObject{
		Bucket: b, Key: key, Object: &metapb.NewObject{Etag: make([]byte, etagLen)}, Brought: &metapb.Brought{Origin: origin, ModifiedMs: 42},
	}}}
}

// An object from the origin is written only to a key that has no local object and was not deleted
// here.
func TestOriginObjectIsWrittenOnlyToUnknownKey(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("b")
	h.refused(errs.SourceChanged, h.originPutCommand(b, "k", 0))
	h.put(b, "mine", 1)
	from := h.setOrigin(b, "there").Origin
	require.NotZero(t, from)
	for _, key := range []string{"a/deleted", "a/deleted too", "b"} {
		h.do(deleteCommand(b, &metapb.DeleteKey{Key: key}))
	}
	h.do(deleteCommand(b, &metapb.DeleteKey{Key: "k", Version: "0000000000000000000000ff"})) // deleting a nonexistent version does not mark the key
	h.refused(errs.Precondition, h.originPutCommand(b, "mine", from))
	h.refused(errs.Precondition, h.originPutCommand(b, "b", from))
	h.refused(errs.SourceChanged, h.originPutCommand(b, "k", from+1))
	require.EqualValues(t, 42, h.do(h.originPutCommand(b, "k", from)).GetPut().ModifiedMs)
	h.do(&metapb.Command{Op: &metapb.Command_RenameObject{RenameObject: &metapb.RenameObject{Bucket: b, Key: "l", Move: &metapb.Move{Source: "k"}}}})
	h.refused(errs.Precondition, h.originPutCommand(b, "k", from))

	known := func(key string) bool {
		a := h.read(&metapb.Query{Asker: &metapb.Asker{Level: Level}, Q: &metapb.Query_GetObject{GetObject: &metapb.GetObjectQuery{Bucket: "b", Key: key}}}).GetGetObject()
		return a.Row != nil || a.Known
	}
	require.True(t, known("mine") && known("a/deleted") && known("k"))
	require.False(t, known("other"))
	gone := func(q *metapb.ListObjectsQuery) *metapb.Gone {
		q.Bucket, q.Limit = "b", 1
		return h.read(&metapb.Query{Asker: &metapb.Asker{Level: Level}, Q: &metapb.Query_ListObjects{ListObjects: q}}).GetListObjects().Gone
	}
	require.Equal(t, []string{"a/deleted", "a/deleted too", "b", "k"}, gone(&metapb.ListObjectsQuery{WantGone: 9}).Keys)
	require.Equal(t, []string{"a/", "b", "k"}, gone(&metapb.ListObjectsQuery{WantGone: 9, Delimiter: "/"}).Keys)
	page := gone(&metapb.ListObjectsQuery{WantGone: 1, After: "a/deleted"})
	require.Equal(t, []string{"a/deleted too"}, page.Keys)
	require.True(t, page.Truncated)

	require.Zero(t, h.setOrigin(b, "").Origin)
	require.Zero(t, h.countRows(tableGone))
	h.refused(errs.SourceChanged, h.originPutCommand(b, "n", from))
	h.remove(b, "mine")
	require.Zero(t, h.countRows(tableGone), "buckets without an origin keep no such rows")
}

// A bucket with delete markers cannot get an origin, because those markers would not hide the
// origin's objects.
func TestOriginIsRefusedForBucketWithDeleteMarkers(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("b")
	b.Revision = h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket().Revision
	h.put(b, "k", 1)
	h.remove(b, "k")
	h.refused(errs.InvalidBucketState, &metapb.Command{Op: &metapb.Command_SetBucketConfig{SetBucketConfig: &metapb.SetBucketConfig{
		Bucket: b, Name: object.OriginDocument, Document: []byte("there"), Origin: true,
	}}})
}

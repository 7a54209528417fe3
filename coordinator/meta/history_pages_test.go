package meta

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

func TestHistoryPages(t *testing.T) {
	defer func(page int) { historyPage = page }(historyPage)
	historyPage = 2
	h, _ := softDeleteHarness(t)
	for _, name := range []string{"gone", "gone", "gone-too", "photos2", "zoo"} {
		h.do(&metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: h.bucket(name)}}})
	}
	h.bucket("abc")
	h.bucket("zoo")
	names := func(keptOnly bool) (all []string) {
		for q := (&metapb.HistoryQuery{KeptOnly: keptOnly}); ; {
			page := h.read(&metapb.Query{Q: &metapb.Query_History{History: q}}).GetHistory()
			require.Less(t, len(page.Buckets), 2*historyPage)
			for _, b := range page.Buckets {
				all = append(all, b.Bucket.Name)
			}
			q.After = page.Next
			if len(page.Next) == 0 {
				return all
			}
		}
	}
	require.Equal(t, []string{"abc", "gone", "gone", "gone-too", "photos", "photos2", "zoo", "zoo"}, names(false))
	require.Equal(t, []string{"gone", "gone", "gone-too", "photos2", "zoo"}, names(true))
}

func TestDeletedKeys(t *testing.T) {
	defer func(keys int) { walkKeysMax = keys }(walkKeysMax)
	h, b := softDeleteHarness(t)
	for _, key := range []string{"a", "b", "dir/a", "dir/b", "dir/c", "live/a", "purged", "z"} {
		h.put(b, key, 1)
	}
	h.remove(b, "purged")
	h.do(&metapb.Command{Op: &metapb.Command_PurgeHistory{PurgeHistory: &metapb.PurgeHistory{}}})
	h.put(b, "live/a", 2)
	h.put(b, "dir/a", 2)
	h.do(deleteCommand(b, &metapb.DeleteKey{Key: "b"}, &metapb.DeleteKey{Key: "dir/b"}, &metapb.DeleteKey{Key: "dir/c"}, &metapb.DeleteKey{Key: "z"}))
	list := func(prefix, delimiter string, limit uint32) (keys []string) {
		for q := (&metapb.DeletedQuery{Bucket: b.Name, BucketId: b.Id, Prefix: prefix, Delimiter: delimiter, Limit: limit}); ; {
			page := h.read(&metapb.Query{Q: &metapb.Query_Deleted{Deleted: q}}).GetDiff()
			for _, c := range page.Changes {
				keys = append(keys, c.Key)
				if c.Kind == object.ChangeDeleted {
					require.Contains(t, h.listAll(object.Alias(b.Name, hex.EncodeToString(c.Before)), ""), c.Key)
				}
			}
			q.After = page.Next
			if page.Next == "" {
				return keys
			}
		}
	}
	for _, walkKeysMax = range []int{1, 100} {
		for limit := range uint32(3) {
			require.Equal(t, []string{"b", "dir/b", "dir/c", "z"}, list("", "", limit))
			require.Equal(t, []string{"b", "dir/", "z"}, list("", "/", limit))
			require.Equal(t, []string{"dir/b", "dir/c"}, list("dir/", "/", limit))
		}
	}
}

// An undelete job is marked as incomplete if objects that it needs are trimmed for space while it
// runs.
func TestUndeleteIsIncompleteIfHistoryIsTrimmed(t *testing.T) {
	h, b := softDeleteHarness(t)
	then := h.moment()
	for _, key := range []string{"a", "b"} {
		h.put(b, key, 5)
		h.remove(b, key)
	}
	job := h.do(startRestore(b.Name, b.Id, &metapb.RestoreSpec{To: then, Undelete: true})).GetRestore()
	h.do(&metapb.Command{Op: &metapb.Command_TrimHistory{TrimHistory: &metapb.TrimHistory{BucketId: b.Id, BeforeMs: h.time + 5000, Bytes: 5}}})
	job = h.finishRestore(job)
	require.EqualValues(t, 1, job.Counts.Undeleted)
	require.True(t, job.Incomplete)
}

// The size of a noncurrent null version that is replaced counts as kept, so that trimming for space
// finds it when the disk is full.
func TestReplacedNullVersionIsKept(t *testing.T) {
	h, b := softDeleteHarness(t)
	h.put(b, "a", 5)
	b = refOf(h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket())
	h.put(b, "a", 7)
	b = refOf(h.do(setVersioning(b, metapb.Versioning_SUSPENDED)).GetBucket())
	h.remove(b, "a")
	require.EqualValues(t, 5, h.stats().KeptBytes)
}

// After old rows of tableTimes are trimmed, a bucket can no longer be shown as of those times.
func TestTrimmedTimesAreNotReadable(t *testing.T) {
	h, b := softDeleteHarness(t)
	h.put(b, "a", 1)
	h.time += 5000
	early := object.MomentText(h.time - 2000)
	h.put(b, "b", 1)
	h.time += 5000
	h.put(b, "c", 1)
	require.True(t, h.canShow(b.Name, early))
	h.do(trimCommand(nil, h.time-3000, 0))
	require.Equal(t, 1, h.countRows(tableTimes))
	require.False(t, h.canShow(b.Name, early))
	require.Equal(t, []string{"a", "b"}, h.listAll(object.Alias(b.Name, object.MomentText(h.time-1000)), ""))
}

// A bucket keeps no history while it has an origin. Its history begins when the origin is removed.
func TestHistoryBeginsWhenTheOriginEnds(t *testing.T) {
	h, b := softDeleteHarness(t)
	h.setOrigin(b, "there")
	h.put(b, "a", 1)
	during := hex.EncodeToString(h.moment())
	h.remove(b, "a")
	require.Zero(t, h.countRows(tablePast))
	h.put(b, "b", 1)
	h.setOrigin(b, "")
	after := hex.EncodeToString(h.moment())
	h.remove(b, "b")
	require.False(t, h.canShow(b.Name, during))
	require.Equal(t, []string{"b"}, h.listAll(object.Alias(b.Name, after), ""))
}

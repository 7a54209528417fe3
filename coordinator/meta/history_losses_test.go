package meta

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

func TestLossesComeNewestFirstInWholeCommands(t *testing.T) {
	h, b := softDeleteHarness(t)
	b = refOf(h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket())
	for _, key := range []string{"a", "b", "c", "a"} {
		h.put(b, key, 1)
	}
	h.do(deleteCommand(b, &metapb.DeleteKey{Key: "b"}, &metapb.DeleteKey{Key: "c"}))
	h.put(b, "b", 2)
	newest := h.versions(&metapb.ListVersionsQuery{Bucket: b.Name, Limit: 1}).Entries[0].Row
	h.do(deleteCommand(b, &metapb.DeleteKey{Key: "a", Version: object.VersionText(newest.Version, false)}))

	kinds := map[uint32]string{object.ChangeVersions: "version", object.ChangeDeleted: "deleted", object.ChangeModified: "overwritten"}
	var pages []string
	for q, more := (&metapb.LossesQuery{Bucket: b.Name, BucketId: b.Id, Limit: 1}), true; more; more = len(q.Until) > 0 {
		page, text := h.read(&metapb.Query{Q: &metapb.Query_Losses{Losses: q}}).GetLosses(), ""
		for _, c := range page.Changes {
			text += fmt.Sprintf("%s %s;", c.Key, kinds[c.Kind])
		}
		if text != "" {
			pages = append(pages, text)
		}
		q.Until = page.Next
	}
	require.Equal(t, []string{"a version;", "c deleted;b deleted;", "a overwritten;"}, pages)
}

func TestARestoreFilterSelectsKeysAndPrefixes(t *testing.T) {
	defer func(keys int) { walkKeysMax = keys }(walkKeysMax)
	for _, walkKeysMax = range []int{1, 100} {
		h, b := softDeleteHarness(t)
		then := h.moment()
		for _, key := range []string{"a", "a.bak", "dir/", "dir/a", "dir/b", "dir2/a", "m", "z"} {
			h.put(b, key, 1)
			h.remove(b, key)
		}
		filter := &metapb.RestoreFilter{Keys: []string{"a", "dir/a", "gone", "m"}, Prefixes: []string{"dir/", "none/"}, KeepNew: true}
		start := startRestore(b.Name, b.Id, &metapb.RestoreSpec{To: then, Filter: filter})
		require.EqualValues(t, levelRestoreFilters, LevelOf(start))
		h.finishRestore(h.do(start).GetRestore())
		listed := h.listAll(b.Name, "")
		require.Len(t, listed, 5)
		for _, key := range []string{"a", "dir/", "dir/a", "dir/b", "m"} {
			require.Contains(t, listed, key)
		}
	}
}

// Removing all versions of a deleted key, its marker first, makes the object current for a moment.
func TestRevertingRemovedVersionsLeavesADeletedKeyDeleted(t *testing.T) {
	h, b := softDeleteHarness(t)
	b = refOf(h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket())
	h.put(b, "a", 1)
	h.remove(b, "a")
	then, all := h.moment(), &metapb.ListVersionsQuery{Bucket: b.Name, Limit: 10}
	for _, e := range h.versions(all).Entries {
		h.do(deleteCommand(b, &metapb.DeleteKey{Key: "a", Version: object.VersionText(e.Row.Version, false)}))
	}
	h.finishRestore(h.do(startRestore(b.Name, b.Id, &metapb.RestoreSpec{To: then, Filter: &metapb.RestoreFilter{KeepNew: true}})).GetRestore())
	require.Empty(t, h.listAll(b.Name, ""))
	require.Len(t, h.versions(all).Entries, 2)
}

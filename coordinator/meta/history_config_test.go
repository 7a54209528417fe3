package meta

import (
	"encoding/hex"
	"fmt"
	"maps"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// pastDocuments returns the documents of a bucket as of a moment, by name. The versioning state is
// included as one more entry.
func (h *harness) pastDocuments(bucket, moment string) map[string]string {
	q := &metapb.GetConfigQuery{Bucket: object.Alias(bucket, moment), Past: true}
	a := h.read(&metapb.Query{Q: &metapb.Query_GetConfig{GetConfig: q}}).GetGetConfig()
	all := map[string]string{object.SettingVersioning: a.Bucket.Versioning.String()}
	for _, d := range a.Documents {
		all[d.Name] = string(d.Document)
	}
	return all
}

// Every readable moment and every snapshot shows the configuration of its time, whatever has been
// trimmed. After a full trim, no past settings are left.
func TestPastConfigurationModel(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		h, b := softDeleteHarness(t)
		now := map[string]string{object.SettingVersioning: metapb.Versioning_UNVERSIONED.String()}
		moments, snapshots := map[string]map[string]string{}, map[string]map[string]string{}
		r.Repeat(map[string]func(*rapid.T){
			"document": func(r *rapid.T) {
				name := rapid.SampledFrom([]string{"policy", "policy2", "cors"}).Draw(r, "name")
				text := rapid.SampledFrom([]string{"", "a", "b", "c"}).Draw(r, "text")
				b = refOf(h.do(setConfig(b, name, text)).GetBucket())
				now[name] = text
				if text == "" {
					delete(now, name)
				}
			},
			"versioning": func(r *rapid.T) {
				to := rapid.SampledFrom([]metapb.Versioning{metapb.Versioning_ENABLED, metapb.Versioning_SUSPENDED}).Draw(r, "to")
				b, now[object.SettingVersioning] = refOf(h.do(setVersioning(b, to)).GetBucket()), to.String()
			},
			"object": func(*rapid.T) { h.put(b, "a", 1) },
			"moment": func(*rapid.T) { moments[hex.EncodeToString(h.moment())] = maps.Clone(now) },
			"snapshot": func(r *rapid.T) {
				name := fmt.Sprint("snap", rapid.IntRange(1, 3).Draw(r, "number"))
				_, exists := snapshots[name]
				h.do(snapshotCommand(&metapb.SetSnapshot{Bucket: b.Name, Name: name, Remove: exists}))
				snapshots[name] = maps.Clone(now)
				if exists {
					delete(snapshots, name)
				}
			},
			"trim": func(r *rapid.T) {
				h.time += 120_000
				h.do(trimCommand(b.Id, h.time-60_000, uint32(rapid.IntRange(1, 4).Draw(r, "rows"))))
			},
			"": func(r *rapid.T) {
				auditHistory(r, h)
				for name, want := range snapshots {
					require.Equal(r, want, h.pastDocuments(b.Name, name), name)
				}
				for moment, want := range moments {
					if h.canShow(b.Name, moment) {
						require.Equal(r, want, h.pastDocuments(b.Name, moment), moment)
					}
				}
			},
		})
		for name := range snapshots {
			h.do(snapshotCommand(&metapb.SetSnapshot{Bucket: b.Name, Name: name, Remove: true}))
		}
		h.trimAll(b)
		require.Zero(r, h.countRows(tablePastSettings))
		require.Zero(r, h.stats().KeptMetadataBytes)
	})
}

// Changes of settings count as writes, so that a flood of them pushes out the history of its own
// bucket.
func TestChangesOfSettingsCountAsWrites(t *testing.T) {
	h, b := softDeleteHarness(t)
	for n := range 100 {
		b = refOf(h.do(setConfig(b, "policy", fmt.Sprintf("%01000d", n))).GetBucket())
	}
	require.Greater(t, h.m.TakeWrites()[Writer{string(b.Id), h.bucketRow(b.Name).Owner}].Metadata, uint64(99_000))
	require.Zero(t, h.stats().KeptRows)
}

// The history keeps only a digest of a document with encrypted credentials, and a restore cannot
// bring that document back.
func TestDocumentsWithSecretsAreNotKept(t *testing.T) {
	h, b := softDeleteHarness(t)
	b = refOf(h.do(setConfig(b, object.RemotesDocument, "sealed secret")).GetBucket())
	then := h.moment()
	b = refOf(h.do(setConfig(b, object.RemotesDocument, "other")).GetBucket())
	require.NoError(t, scanTable(h.db, []byte{tablePastSettings}, func(_, value []byte) (bool, error) {
		require.NotContains(t, string(value), "secret")
		return true, nil
	}))
	require.NotContains(t, h.pastDocuments(b.Name, hex.EncodeToString(then)), object.RemotesDocument)
	restore := startRestore(b.Name, b.Id, &metapb.RestoreSpec{To: then})
	restore.GetStartRestore().Settings = []*metapb.PastSettingRef{{Name: object.RemotesDocument, At: then}}
	h.refused(errs.Conflict, restore)
	restore.GetStartRestore().Revision = b.Revision
	h.refused(errs.Invalid, restore)
}

// While versioning is suspended, a restore does not discard the null version of a key (I21). From
// levelSettings on, it gives the restored object its own version ID. Below that level, it
// reports a conflict.
func TestRestorePreservesTheNullVersion(t *testing.T) {
	for _, level := range []uint32{levelRecovery, levelSettings} {
		for _, deletes := range []bool{false, true} {
			h, b := softDeleteHarnessAt(t, level)
			h.put(b, "a", 1)
			b = refOf(h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket())
			h.put(b, "a", 2)
			if deletes {
				h.remove(b, "a")
			}
			then := h.moment()
			h.put(b, "a", 3)
			b = refOf(h.do(setVersioning(b, metapb.Versioning_SUSPENDED)).GetBucket())

			job := h.finishRestore(h.do(startRestore(b.Name, b.Id, &metapb.RestoreSpec{To: then})).GetRestore())
			all := h.versions(&metapb.ListVersionsQuery{Bucket: b.Name, Limit: 100}).Entries
			require.EqualValues(t, 1, all[len(all)-1].Row.Size)
			switch newest := all[0].Row; {
			case level < levelSettings:
				require.Equal(t, []string{"a"}, job.Conflicts)
			case deletes:
				require.True(t, newest.DeleteMarker)
			default:
				require.EqualValues(t, 2, newest.Size)
			}
			require.Equal(t, metapb.Versioning_SUSPENDED, h.bucketRow(b.Name).Versioning)
			auditHistory(t, h)
		}
	}
}

// While versioning is suspended, a delete discards the key's noncurrent null version. A restore
// must bring that version back.
func TestRestoreBringsBackADisplacedNullVersion(t *testing.T) {
	h, b := softDeleteHarnessAt(t, levelSettings)
	h.put(b, "a", 1)
	b = refOf(h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket())
	h.put(b, "a", 2)
	then := h.moment()
	b = refOf(h.do(setVersioning(b, metapb.Versioning_SUSPENDED)).GetBucket())
	remove := deleteCommand(b, &metapb.DeleteKey{Key: "a"})
	remove.By = "stolen"
	h.do(remove)
	for range 2 { // the second restore must find no work and no conflict
		job := h.finishRestore(h.do(startRestore(b.Name, b.Id, &metapb.RestoreSpec{To: then, AccessKey: "stolen"})).GetRestore())
		require.Empty(t, job.Conflicts)
		var sizes []uint64
		for _, e := range h.versions(&metapb.ListVersionsQuery{Bucket: b.Name, Limit: 100}).Entries {
			sizes = append(sizes, e.Row.Size)
		}
		require.Equal(t, []uint64{2, 2, 1}, sizes)
		auditHistory(t, h)
	}
}

// A purge of a prefix works in pages, frees the data, and leaves the rest of the history readable.
func TestPurgeOfKeys(t *testing.T) {
	h, b := softDeleteHarness(t)
	h.put(b, "people/snap", 1)
	h.do(snapshotCommand(&metapb.SetSnapshot{Bucket: b.Name, Name: "first"}))
	h.put(b, "people/tagged", 2)
	h.put(b, "other", 4)
	then := hex.EncodeToString(h.moment())
	h.retag(b, "people/tagged")
	for range trimRowsMax + 1 {
		h.putInline(b, "people/small", "text")
	}
	h.put(b, "people/large", 100)
	for _, key := range []string{"people/snap", "people/small", "people/large", "other"} {
		h.remove(b, key)
	}
	purge := func(op *metapb.PurgeHistory) *metapb.TrimResult {
		op.Bucket, op.BucketId = b.Name, b.Id
		return h.do(&metapb.Command{Op: &metapb.Command_PurgeHistory{PurgeHistory: op}}).GetTrimmed()
	}
	require.Zero(t, purge(&metapb.PurgeHistory{Prefix: "people/", Exact: true}).Rows)
	first := purge(&metapb.PurgeHistory{Prefix: "people/"})
	second := purge(&metapb.PurgeHistory{Prefix: "people/", After: first.Next})
	require.Equal(t, []bool{true, false}, []bool{first.More, second.More})
	require.Equal(t, []uint64{trimRowsMax + 2, 1, 1}, []uint64{first.Rows + second.Rows, second.InSnapshots, second.OfExisting})
	h.requireKeptBytes(4 + 1)
	require.Equal(t, []string{"other", "people/snap", "people/tagged"}, h.listAll(object.Alias(b.Name, then), ""))
	h.trimAll(b)
	h.requireKeptBytes(0)
}

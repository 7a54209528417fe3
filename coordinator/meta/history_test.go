package meta

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func setSoftDelete(bucket string, seconds uint32) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_SetSoftDelete{SetSoftDelete: &metapb.SetSoftDelete{Bucket: bucket, KeepS: &seconds}}}
}

func trimCommand(bucket []byte, beforeMs int64, limit uint32) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_TrimHistory{TrimHistory: &metapb.TrimHistory{BucketId: bucket, BeforeMs: beforeMs, Limit: limit}}}
}

func snapshotCommand(op *metapb.SetSnapshot) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_SetSnapshot{SetSnapshot: op}}
}

func startRestore(bucket string, id []byte, spec *metapb.RestoreSpec) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_StartRestore{StartRestore: &metapb.StartRestore{Bucket: bucket, BucketId: id, Spec: spec}}}
}

func (h *harness) histories(nowMs int64) []*metapb.BucketHistory {
	return h.read(&metapb.Query{Q: &metapb.Query_History{History: &metapb.HistoryQuery{NowMs: nowMs}}}).GetHistory().Buckets
}

func (h *harness) planOf(job []byte) *metapb.RestorePlanAnswer {
	return h.read(&metapb.Query{Q: &metapb.Query_RestorePlan{RestorePlan: &metapb.RestorePlanQuery{Job: job}}}).GetRestorePlan()
}

func (h *harness) nextStep(job *metapb.RestoreRow) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_PutBack{PutBack: h.planOf(job.Id).Step}}
}

func (h *harness) finishRestore(job *metapb.RestoreRow) *metapb.RestoreRow {
	for job.EndedMs == 0 {
		job = h.do(h.nextStep(job)).GetRestore()
	}
	return job
}

// moment returns the stamp of the moment after the last applied entry.
func (h *harness) moment() []byte { return stamp(h.index+1, 0, 0) }

func (h *harness) canShow(bucket, moment string) bool {
	_, _, err := h.copyOf(h.t, object.Alias(bucket, moment))
	return err == nil
}

func softDeleteHarness(t *testing.T) (*harness, *metapb.BucketRef) {
	return softDeleteHarnessAt(t, Level)
}

func softDeleteHarnessAt(t *testing.T, level uint32) (*harness, *metapb.BucketRef) {
	h := harnessAt(t, level)
	h.do(setSoftDelete("", 60))
	return h, h.bucket("photos")
}

// With soft delete off, a store at levelSoftDelete writes the same rows as one at the level
// before, even if the commands name their actor (I22).
func TestUnusedHistoryChangesNoRow(t *testing.T) {
	rows := func(level uint32, by string) map[string]string {
		h := harnessAt(t, level)
		do := func(c *metapb.Command) *metapb.Result { c.By = by; return h.do(c) }
		b := h.bucket("photos")
		for range 2 {
			do(putCommand(b, "a", newObject("a", 9), h.newWrite(9), nil))
			do(putCommand(b, "b", newObject("b", 3), stagedWrite("abc"), nil))
			do(putCommand(b, "b", newObject("b", 3), inlineWrite("abc"), nil))
			do(&metapb.Command{Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{Bucket: b, Key: "a", Tags: []*metapb.Pair{{Name: "n"}}}}})
			do(deleteCommand(b, &metapb.DeleteKey{Key: "b"}, &metapb.DeleteKey{Key: "b", Version: "null"}))
			b = refOf(h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket())
		}
		do(&metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: h.bucket("empty")}}})
		all := map[string]string{}
		require.NoError(t, scan(h.db, []byte{1}, nil, func(k, v []byte) (bool, error) {
			all[string(k)] = string(v)
			return true, nil
		}))
		delete(all, string(clusterKey)) // the cluster's row has the level, so it differs
		return all
	}
	require.Equal(t, rows(levelWorkers, ""), rows(levelSoftDelete, "ann"))
}

// A restore brings back a deleted bucket and all its versions under their old IDs, even if a quota
// delays the job.
func TestRestoreOfADeletedBucket(t *testing.T) {
	defer func(rows int) { putBackRowsMax = rows }(putBackRowsMax)
	putBackRowsMax = 2
	h, b := softDeleteHarness(t)
	h.put(b, "a", 1)
	b = refOf(h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket())
	b = refOf(h.do(setConfig(b, "policy", "text")).GetBucket())
	for size := range uint64(4) {
		h.put(b, "a", 2+size)
	}
	h.putInline(b, "b", "small")
	h.remove(b, "b")
	ids := func() (keys []*metapb.DeleteKey) {
		for _, e := range h.versions(&metapb.ListVersionsQuery{Bucket: b.Name, Limit: 100}).Entries {
			keys = append(keys, &metapb.DeleteKey{Key: e.Key, Version: object.VersionText(e.Row.Version, e.Row.NullVersion)})
		}
		return keys
	}
	want, then := ids(), h.moment()
	quota := func(bytes uint64) {
		h.do(&metapb.Command{Op: &metapb.Command_SetQuota{SetQuota: &metapb.SetQuota{Bucket: b, Bytes: bytes}}})
	}
	quota(1)
	h.do(deleteCommand(b, want...))
	h.do(&metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: b}}})
	h.drain()

	job := h.do(startRestore(b.Name, b.Id, &metapb.RestoreSpec{To: then})).GetRestore()
	h.refused(errs.QuotaExceeded, h.nextStep(job))
	h.time += 120_000
	require.EqualValues(t, 5, h.do(trimCommand(b.Id, h.time, 0)).GetTrimmed().Rows, "a job holds the rows after its moment")
	quota(0)
	require.EqualValues(t, len(want), h.finishRestore(job).Counts.Versions)
	equal(t, deleteCommand(b, want...), deleteCommand(b, ids()...))
	require.Equal(t, 1, h.countRows(tableConfig))
	h.do(trimCommand(b.Id, h.time+1000, 0))
	require.Zero(t, h.countRows(tablePast))
	require.Empty(t, h.queue())
}

func TestSnapshotsCountForQuotasAndSurviveABackup(t *testing.T) {
	h, b := softDeleteHarness(t)
	h.do(&metapb.Command{Op: &metapb.Command_SetQuota{SetQuota: &metapb.SetQuota{Bucket: b, Bytes: 15}}})
	h.put(b, "a", 10)
	h.do(snapshotCommand(&metapb.SetSnapshot{Bucket: b.Name, Name: "first"}))
	h.remove(b, "a")
	h.put(b, "b", 10) // data that soft delete keeps counts toward no quota
	then := hex.EncodeToString(h.moment())
	h.remove(b, "b")
	require.True(t, h.canShow(b.Name, then))

	h.restore(time.UnixMilli(h.time))
	require.False(t, h.canShow(b.Name, then))
	require.True(t, h.histories(h.time)[0].Due)
	require.EqualValues(t, 2, h.do(trimCommand(b.Id, 0, 0)).GetTrimmed().Rows)
	require.Equal(t, []string{"a"}, h.listAll(object.Alias(b.Name, "first"), ""))
	h.refused(errs.QuotaExceeded, putCommand(b, "c", newObject("c", 6), inlineWrite("123456"), nil))
	h.refused(errs.InvalidBucketState, &metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: b}}})
	h.do(snapshotCommand(&metapb.SetSnapshot{Bucket: b.Name, Name: "first", Remove: true}))
	h.do(trimCommand(b.Id, 0, 0))
	require.Zero(t, h.countRows(tablePast))
	h.putInline(b, "c", "123456")
}

// An object that was deleted while the clock was ahead is kept for one soft delete period after the
// clock is corrected.
func TestHistoryAfterAClockThatWasAhead(t *testing.T) {
	h, b := softDeleteHarness(t)
	h.put(b, "a", 1)
	h.time += 10 * dayMs
	h.remove(b, "a")
	h.time -= 10*dayMs - 5000
	h.put(b, "b", 1)
	require.False(t, h.histories(h.time + 59_000)[0].Due)
	require.True(t, h.histories(h.time + 61_000)[0].Due)
	require.Equal(t, []string{"a"}, h.listAll(object.Alias(b.Name, object.MomentText(h.time-1000)), ""))
	require.Equal(t, []string{"b"}, h.listAll(object.Alias(b.Name, object.MomentText(h.time+1000)), ""))
}

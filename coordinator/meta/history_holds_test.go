package meta

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func copyPartOf(u *upload, number uint32, from *metapb.BucketRef, key string, src *metapb.ObjectRow) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_CopyPart{CopyPart: &metapb.CopyPart{
		Upload: u.ref, Number: number, Source: &metapb.Source{Bucket: from, Key: key, Expect: src.Version}, Length: src.Size, Etag: src.Etag,
	}}}
}

func (h *harness) startUpload(b *metapb.BucketRef, key string) *upload {
	return &upload{h: h, ref: &metapb.UploadRef{Bucket: b, Key: key, UploadId: h.do(createUpload(b, key)).GetUpload().Id}}
}

// putInParts uploads an object as the given number of parts of the minimum size.
func (h *harness) putInParts(b *metapb.BucketRef, key string, parts uint32) {
	u := h.startUpload(b, key)
	op := u.complete()
	for n := uint32(1); n <= parts; n++ {
		etag := h.do(u.partCommand(n, key, h.newWrite(object.PartBytesMin))).GetPut().Etag
		op.Parts = append(op.Parts, &metapb.CompletePart{Number: n, Etag: fmt.Sprintf("%x", etag)})
	}
	h.do(completeCommand(op))
}

func (h *harness) copyTo(from *metapb.BucketRef, source string, to *metapb.BucketRef, key string) {
	op := copyOp(from, source, key)
	op.Bucket = to
	h.do(copyCommand(op))
}

// copyInParts copies an object with a multipart upload that has one copied part.
func (h *harness) copyInParts(from *metapb.BucketRef, source string, to *metapb.BucketRef, key string) {
	u, src := h.startUpload(to, key), h.get(from, source)
	h.do(copyPartOf(u, 1, from, source, src))
	op := u.complete()
	op.Parts = []*metapb.CompletePart{{Number: 1, Etag: fmt.Sprintf("%x", src.Etag)}}
	h.do(completeCommand(op))
}

func (h *harness) retag(b *metapb.BucketRef, key string) {
	h.do(&metapb.Command{Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{Bucket: b, Key: key, Tags: []*metapb.Pair{{Name: fmt.Sprint(h.index)}}}}})
}

// trimAll trims the whole history of a bucket, and returns the bytes that this freed on volumes.
func (h *harness) trimAll(b *metapb.BucketRef) (freed uint64) {
	h.time += 120_000
	for more := true; more; {
		r := h.do(trimCommand(b.Id, h.time-60_000, 0)).GetTrimmed()
		more, freed = r.More, freed+r.Bytes
	}
	return freed
}

func (h *harness) requireKeptBytes(bytes uint64) {
	h.t.Helper()
	auditHistory(h.t, h)
	require.Equal(h.t, bytes, h.stats().KeptBytes)
}

// Shared data counts as kept exactly once, from when its last live reference is dropped, whichever
// reference that is (M10).
func TestSharedBytesCountOnce(t *testing.T) {
	const size = 2 * object.PartBytesMin
	for source, put := range map[string]func(*harness, *metapb.BucketRef){
		"run":   func(h *harness, b *metapb.BucketRef) { h.put(b, "a", size) },
		"parts": func(h *harness, b *metapb.BucketRef) { h.putInParts(b, "a", 2) },
	} {
		for how, duplicate := range map[string]func(*harness, *metapb.BucketRef, string, *metapb.BucketRef, string){
			"copy": (*harness).copyTo, "multipart copy": (*harness).copyInParts,
		} {
			t.Run(source+"/"+how, func(t *testing.T) {
				h, b := softDeleteHarness(t)
				other, off := h.bucket("other"), h.bucket("off")
				h.do(setSoftDelete(off.Name, 0))
				put(h, b)
				for range 3 {
					duplicate(h, b, "a", b, "a")
					duplicate(h, b, "a", other, "b")
					h.retag(b, "a")
				}
				duplicate(h, b, "a", off, "c")
				h.do(renameCommand(renameOp(b, "a", "renamed")))
				h.remove(b, "renamed")
				h.remove(other, "b")
				h.requireKeptBytes(0)
				h.remove(off, "c")
				h.drain()
				h.requireKeptBytes(size)
				require.Zero(t, h.trimAll(other))
				h.requireKeptBytes(size)
				require.EqualValues(t, size, h.trimAll(b))
				h.requireKeptBytes(0)
				h.drain()
				require.Zero(t, h.countRows(tableRuns))
			})
		}
	}
}

func TestRestoredBytesAreNotKept(t *testing.T) {
	h, b := softDeleteHarness(t)
	h.put(b, "a", 10)
	then := h.moment()
	h.remove(b, "a")
	h.requireKeptBytes(10)
	h.finishRestore(h.do(startRestore(b.Name, b.Id, &metapb.RestoreSpec{To: then})).GetRestore())
	h.requireKeptBytes(0)
}

// A quota counts an object's data once, first while the object is live and then while a snapshot
// holds it.
func TestSnapshotsCountSharedBytesOnce(t *testing.T) {
	for name, change := range map[string]func(*harness, *metapb.BucketRef) (key string){
		"tags":   func(h *harness, b *metapb.BucketRef) string { h.retag(b, "a"); return "a" },
		"copy":   func(h *harness, b *metapb.BucketRef) string { h.copyTo(b, "a", b, "a"); return "a" },
		"rename": func(h *harness, b *metapb.BucketRef) string { h.do(renameCommand(renameOp(b, "a", "z"))); return "z" },
	} {
		t.Run(name, func(t *testing.T) {
			h, b := softDeleteHarness(t)
			h.do(&metapb.Command{Op: &metapb.Command_SetQuota{SetQuota: &metapb.SetQuota{Bucket: b, Bytes: 15}}})
			h.put(b, "a", 10)
			h.do(snapshotCommand(&metapb.SetSnapshot{Bucket: b.Name, Name: "first"}))
			key := change(h, b)
			h.trimAll(b)
			h.putInline(b, "b", "1")
			h.remove(b, key)
			require.EqualValues(t, 10, h.stats().SnapshotBytes)
			h.requireKeptBytes(0)
			h.refused(errs.QuotaExceeded, putCommand(b, "c", newObject("c", 5), inlineWrite("12345"), nil))
		})
	}
}

// An overwrite can leave its old data to a snapshot of another account. That account's quota must
// not refuse the overwrite.
func TestAnotherAccountsQuotaDoesNotRefuseOverwrite(t *testing.T) {
	h, b := softDeleteHarness(t)
	other := refOf(h.do(createBucket("other", "bob")).GetBucket())
	h.put(b, "a", 10)
	h.copyTo(b, "a", other, "a")
	h.do(snapshotCommand(&metapb.SetSnapshot{Bucket: b.Name, Name: "first"}))
	h.remove(b, "a")
	h.trimAll(b)
	h.do(&metapb.Command{Op: &metapb.Command_SetQuota{SetQuota: &metapb.SetQuota{Bucket: b, Bytes: 5}}})
	h.put(other, "a", 1)
	h.refused(errs.QuotaExceeded, putCommand(b, "c", newObject("c", 1), inlineWrite("1"), nil))
}

// A delete updates the references of only a limited number of parts, and a later TrimHistory
// finishes the rest (M6).
func TestPartsAreCountedInBoundedSteps(t *testing.T) {
	const parts = countSlicesClient + 5
	h, b := softDeleteHarness(t)
	h.putInParts(b, "a", parts)
	h.remove(b, "a")
	require.EqualValues(t, []uint64{1, countSlicesClient * object.PartBytesMin}, []uint64{h.stats().Uncounted, h.stats().KeptBytes})
	h.reopen()
	require.False(t, h.do(trimCommand(nil, 0, 0)).GetTrimmed().More)
	h.requireKeptBytes(parts * object.PartBytesMin)
	require.EqualValues(t, parts*object.PartBytesMin, h.trimAll(b))
}

func TestDataInManyHistoriesHasABoundedRow(t *testing.T) {
	h, b := softDeleteHarness(t)
	h.put(b, "a", 10)
	var all []*metapb.BucketRef
	for i := range holdsMax + 3 {
		all = append(all, h.bucket(fmt.Sprint("bucket", i)))
		h.copyTo(b, "a", all[i], "a")
		h.remove(all[i], "a")
	}
	row := new(metapb.RunRow)
	_, err := load(h.db, runKey(h.get(b, "a").Run.Base), row)
	require.NoError(t, err)
	require.Len(t, row.Holds, holdsMax+1)
	h.remove(b, "a")
	for _, other := range all {
		require.EqualValues(t, 10, h.stats().KeptBytes)
		h.trimAll(other)
	}
	require.EqualValues(t, 10, h.trimAll(b))
}

// An upgraded store counts shared data several times until its format level is raised. The raise
// recounts the history in steps.
func TestRaiseRecountsTheHistory(t *testing.T) {
	h, b := softDeleteHarnessAt(t, levelPools)
	h.put(b, "a", 1000)
	h.do(snapshotCommand(&metapb.SetSnapshot{Bucket: b.Name, Name: "first"}))
	h.retag(b, "a")
	h.trimAll(b)
	h.put(b, "gone", 7)
	h.copyInParts(b, "gone", b, "gone")
	h.remove(b, "gone")
	for range 10 {
		h.copyTo(b, "a", b, "a")
	}
	h.requireKeptBytes(10*1000 + 2*7)

	h.do(raiseCommand(Level))
	steps := 1
	for ; h.do(trimCommand(nil, 0, 4)).GetTrimmed().More; steps++ {
		auditHistory(t, h)
		h.reopen()
	}
	require.Equal(t, 4, steps)
	h.requireKeptBytes(7)
	require.Zero(t, h.stats().SnapshotBytes)
}

func TestADeletedBucketOfARemovedAccountStaysDeleted(t *testing.T) {
	h, b := softDeleteHarness(t)
	change := func(op *metapb.ChangeIdentity) {
		op.Account = "alice"
		op.Any = h.read(&metapb.Query{Q: &metapb.Query_Identities{Identities: &metapb.IdentitiesQuery{Account: "alice"}}}).GetIdentities().Any
		h.do(&metapb.Command{Op: &metapb.Command_ChangeIdentity{ChangeIdentity: op}})
	}
	change(&metapb.ChangeIdentity{Put: []*metapb.IdentityRow{{Id: "alice", Account: "alice", Kind: object.KindAccount, Name: "alice"}}})
	h.put(b, "a", 1)
	then := h.moment()
	h.remove(b, "a")
	h.do(&metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: b}}})
	change(&metapb.ChangeIdentity{Delete: []string{"alice"}})
	h.refused(errs.Conflict, startRestore(b.Name, b.Id, &metapb.RestoreSpec{To: then}))
	h.trimAll(b)
	require.Zero(t, h.countRows(tableHistories))
}

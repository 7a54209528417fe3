package meta

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func testUUID(n uint32) []byte { return binary.BigEndian.AppendUint32([]byte("some uuid no"), n) }

func uuidID(n uint32) string { return object.VersionID(&metapb.ObjectRow{Uuid: testUUID(n)}) }

// imported makes c a command for the version at a position of a list of count versions.
func imported(c *metapb.Command, position, count uint32) *metapb.Command {
	c.Import = &metapb.Import{
		List: []byte{byte(count)}, Position: position, Count: count, Uuid: testUUID(position), Etag: testUUID(position),
		ModifiedMs: 1000 + int64(position), ReplacedMs: 1001 + int64(position),
	}
	return c
}

func (h *harness) importCommand(b *metapb.BucketRef, key string, position, count uint32) *metapb.Command {
	return imported(putCommand(b, key, newObject(key, 3), h.newWrite(3), nil), position, count)
}

func discardCommand(b *metapb.BucketRef, key string) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_DiscardImport{DiscardImport: &metapb.DiscardImport{Bucket: b, Key: key}}}
}

func versionQuery(b *metapb.BucketRef, key, version string) *metapb.Query {
	return &metapb.Query{Q: &metapb.Query_GetObject{GetObject: &metapb.GetObjectQuery{Bucket: b.Name, Key: key, Version: version}}}
}

func (h *harness) versionIDs(b *metapb.BucketRef) (ids []string) {
	for _, e := range h.versions(&metapb.ListVersionsQuery{Bucket: b.Name, Limit: listLimitMax}).Entries {
		ids = append(ids, object.VersionID(e.Row))
	}
	return ids
}

// importHarness returns a store with soft delete, and a bucket with versioning.
func importHarness(t *testing.T) (*harness, *metapb.BucketRef) {
	h, b := softDeleteHarness(t)
	t.Cleanup(func() { auditImports(t, h) })
	return h, refOf(h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket())
}

// importStep draws a command of an import, or returns nil if the caller is to draw another kind.
func (w *commandGenerator) importStep(t *rapid.T, b *metapb.BucketRef, key string, size uint64, written *metapb.Written) *metapb.Command {
	progress, err := importOf(w.h.db, b.Id, key)
	require.NoError(t, err)
	step := rapid.IntRange(0, 11).Draw(t, "step of an import")
	if w.h.m.cluster.Level < levelImport || step < 4 || step < 9 && !importBegun(progress) {
		return nil
	}
	count := rapid.SampledFrom([]uint32{2, 2, 3, 1}).Draw(t, "versions")
	if w.importsOneVersion {
		count = 1
	}
	c := imported(putCommand(b, key, newObject(key, size), written, nil), progress.Written, count)
	switch step {
	case 4:
		return discardCommand(b, key)
	case 5:
		c.Import.DeleteMarker = true
	case 6:
		c.Op = createUpload(b, key).Op
	case 9:
		c.Import.Uuid = nil
	}
	current := new(metapb.ObjectRow)
	exists, err := load(w.h.db, objectKey(b.Id, key), current)
	require.NoError(t, err)
	if exists && w.h.m.cluster.Level >= levelInventory {
		c.Import.After = object.Fingerprint(current)
	}
	return c
}

func TestImportOnTopNeedsTheNewestVersionUnchanged(t *testing.T) {
	h, b := importHarness(t)
	h.do(h.importCommand(b, "k", 0, 1))
	onTop := func() *metapb.Command {
		c := h.importCommand(b, "k", 0, 1)
		c.Import.Uuid = testUUID(1)
		c.Import.After = object.Fingerprint(h.read(versionQuery(b, "k", "")).GetGetObject().Row)
		return c
	}
	outdated := onTop()
	tags := &metapb.PutTags{Bucket: b, Key: "k", Tags: []*metapb.Pair{{Name: "n", Value: "v"}}}
	h.do(&metapb.Command{Op: &metapb.Command_PutTags{PutTags: tags}})
	h.refused(errs.Precondition, outdated)
	h.do(onTop())
	require.Len(t, h.versionIDs(b), 2)
}

// auditImports checks the index of UUIDs and the progress of imports against the versions and
// uploads.
func auditImports(t require.TestingT, h *harness) {
	each := func(table byte, f func(bucket []byte, key string, value []byte)) {
		require.NoError(t, scanTable(h.db, []byte{table}, func(k, v []byte) (_ bool, err error) {
			key := string(k[objectKeyAt:])
			if table == tableVersions || table == tableUploads {
				key, _, err = cutEscaped(k[objectKeyAt:])
			}
			f(k[1:objectKeyAt], key, v)
			return true, err
		}))
	}
	uuids, written, uploads := 0, map[string]uint32{}, map[string][]byte{}
	version := func(bucket []byte, key string, o *metapb.ObjectRow) {
		if _, unfinished := written[string(bucket)+key]; unfinished && o != nil {
			require.NotZero(t, o.ReplacedMs, "an unfinished key has a current version")
			written[string(bucket)+key]++
		}
		if len(o.GetUuid()) > 0 {
			id, _, err := h.db.Get(nil, uuidKey(bucket, key, o.Uuid))
			require.NoError(t, err)
			require.Equal(t, o.Version, id)
			uuids++
		}
	}
	each(tableStacks, func(bucket []byte, key string, value []byte) {
		s := new(metapb.StackRow)
		require.NoError(t, decodeRow(value, s))
		if s.Unfinished {
			written[string(bucket)+key] = 0
		}
		version(bucket, key, s.Marker)
	})
	for _, table := range []byte{tableObjects, tableVersions} {
		each(table, func(bucket []byte, key string, value []byte) {
			o := new(metapb.ObjectRow)
			require.NoError(t, decodeRow(value, o))
			version(bucket, key, o)
		})
	}
	require.Equal(t, uuids, h.countRows(tableUUIDs))
	each(tableUploads, func(bucket []byte, key string, value []byte) {
		up := new(metapb.UploadRow)
		require.NoError(t, decodeRow(value, up))
		if up.Imported {
			uploads[string(bucket)+key] = append(uploads[string(bucket)+key], up.Id...)
		}
	})
	each(tableImports, func(bucket []byte, key string, value []byte) {
		row, name := new(metapb.ImportRow), string(bucket)+key
		require.NoError(t, decodeRow(value, row))
		require.True(t, importBegun(row))
		require.Equal(t, []any{written[name], uploads[name]}, []any{row.Written, row.Upload})
		delete(written, name)
		delete(uploads, name)
	})
	require.Zero(t, len(written)+len(uploads), "imports without progress")
}

// importKey imports a random list of versions, none of which may show before the last.
func (m *versionModel) importKey(t *rapid.T, h *harness, b *metapb.BucketRef, key string, names []string) {
	if m.mode == metapb.Versioning_UNVERSIONED {
		h.refused(errs.InvalidBucketState, h.importCommand(b, key, 0, 1))
		return
	}
	if len(m.keys[key]) > 0 {
		h.refused(errs.Precondition, h.importCommand(b, key, 0, 1))
		return
	}
	count, null := rapid.Uint32Range(1, 4).Draw(t, "versions"), rapid.Uint32Range(0, 4).Draw(t, "null")
	var all []modelVersion
	for i := range count {
		m.compare(t, h, b, names)
		c, v := h.importCommand(b, key, i, count), modelVersion{id: uuidID(i), marker: rapid.Bool().Draw(t, "marker")}
		c.Import.DeleteMarker = v.marker
		if i == null {
			c.Import.Uuid, v.id, v.null = nil, object.NullVersion, true
		}
		h.do(c)
		all = slices.Insert(all, 0, v)
	}
	m.keys[key] = all
}

func TestUnfinishedKeyIsHiddenAndRefusesOtherCommands(t *testing.T) {
	h, b := importHarness(t)
	b = refOf(h.do(openFeedCommand(b)).GetBucket())
	const key = "dir/k"
	h.do(h.importCommand(b, key, 0, 2))
	require.Empty(t, h.versions(&metapb.ListVersionsQuery{Bucket: b.Name, Delimiter: "/", Limit: 9}).Entries)
	for _, version := range []string{"", uuidID(0)} {
		a := h.read(versionQuery(b, key, version)).GetGetObject()
		require.True(t, a.Row == nil && a.Unfinished)
		r := h.do(deleteCommand(b, &metapb.DeleteKey{Key: key, Version: version})).GetDeletes().Results[0]
		require.Equal(t, object.Unfinished, r.Message)
	}
	for _, c := range []*metapb.Command{
		putCommand(b, key, newObject("", 0), nil, nil), putCommand(b, key, newObject("", 0), nil, &metapb.Conditions{IfMatchAny: true}),
		copyCommand(copyOp(b, key, "copy")), batchCommand(b, batchGet(key)), batchCommand(b, batchDelete(key)),
	} {
		h.refused(errs.Unavailable, c)
	}
	h.refused(errs.Conflict, h.importCommand(b, key, 0, 2))
	h.refused(errs.Conflict, h.importCommand(b, key, 1, 3))
	twice := h.importCommand(b, key, 1, 2)
	twice.Import.Uuid = testUUID(0)
	h.refused(errs.Invalid, twice)

	h.do(h.importCommand(b, key, 1, 2))
	h.do(discardCommand(b, key))
	require.Equal(t, []string{uuidID(1), uuidID(0)}, h.versionIDs(b))
	changes := h.changes(&metapb.ChangesQuery{BucketId: b.Id, Limit: 9}).Changes
	require.Len(t, changes, 1)
	require.Equal(t, []any{uuidID(1), uint32(1), false}, []any{object.VersionID(changes[0]), changes[0].OlderVersions, changes[0].Origin})
}

func TestImportedVersionKeepsItsTimesAndLockDespiteDefaultsAndQuota(t *testing.T) {
	h := harnessAt(t, Level)
	b := h.lockedBucket("locked", &metapb.LockDefault{Mode: object.Compliance, Days: 1})
	h.do(&metapb.Command{Op: &metapb.Command_SetQuota{SetQuota: &metapb.SetQuota{Bucket: b, Bytes: 1}}})
	first, expired := h.importCommand(b, "k", 0, 2), &metapb.Lock{Mode: object.Compliance, UntilMs: 5}
	first.GetPutObject().Object.Lock = expired
	h.do(first)
	h.do(h.importCommand(b, "k", 1, 2))
	old, cur := h.read(versionQuery(b, "k", uuidID(0))).GetGetObject().Row, h.get(b, "k")
	require.Equal(t, []int64{1000, 1001, 1001, 0}, []int64{old.ModifiedMs, old.ReplacedMs, cur.ModifiedMs, cur.ReplacedMs})
	equal(t, expired, old.Lock)
	require.Nil(t, cur.Lock)
	h.refused(errs.QuotaExceeded, putCommand(b, "other", newObject("", 1), h.newWrite(1), nil))
}

func TestOnlyItsUUIDNamesAnImportedVersion(t *testing.T) {
	h, b := importHarness(t)
	internal := versionQuery(b, "k", object.VersionText(h.do(h.importCommand(b, "k", 0, 1)).GetPut().Version, false))
	require.Nil(t, h.read(internal).GetGetObject().Row)
	internal.Asker.Level = levelChanges
	_, err := h.m.Read(internal)
	require.ErrorContains(t, err, "too old")
	h.refused(errs.Invalid, setLock(b, "k", strings.ToUpper(uuidID(0)), nil, false))

	copied := h.do(copyCommand(copyOp(b, "k", "k"))).GetPut()
	require.Equal(t, [][]byte{nil, testUUID(0)}, [][]byte{copied.Uuid, copied.SourceUuid})
	page := h.versions(&metapb.ListVersionsQuery{Bucket: b.Name, After: "k", AfterUuid: testUUID(7), Limit: 9})
	require.Len(t, page.Entries, 2, "a marker that is gone begins at the newest version")
}

func TestUUIDIsMalformedBelowItsLevel(t *testing.T) {
	h, b := softDeleteHarnessAt(t, levelImport-1)
	remove := func() string {
		return h.do(deleteCommand(b, &metapb.DeleteKey{Key: "k", Version: uuidID(0)})).GetDeletes().Results[0].Message
	}
	require.Equal(t, object.BadVersion, remove())
	require.Equal(t, object.BadVersion, h.refused(errs.Invalid, setLock(b, "k", uuidID(0), nil, false)).Message)
	h.do(raiseCommand(levelImport))
	require.Empty(t, remove())
}

func TestDiscardOfManyVersionsTakesBoundedSteps(t *testing.T) {
	h, b := importHarness(t)
	const count = 10_000
	var all []*metapb.Command
	for i := range uint32(count - 1) {
		all = append(all, h.stamped(imported(putCommand(b, "k", newObject("", 0), nil, nil), i, count)))
	}
	for entry := range slices.Chunk(all, 100) {
		h.apply(entry...)
	}
	require.EqualValues(t, count-1, h.stats().Objects)
	left := uint32(count - 1)
	for !h.do(discardCommand(b, "k")).GetReleased().Done {
		left -= discardVersionsMax
		require.EqualValues(t, left, h.stats().Objects)
		h.refused(errs.Conflict, h.importCommand(b, "k", left, count))
	}
	require.Zero(t, h.stats().Objects+h.stats().KeptRows)
	h.do(&metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: b}}})
}

func TestImportFromAnOriginIsInvisibleAndKeepsTheOrigin(t *testing.T) {
	h, b := importHarness(t)
	origin := h.setOrigin(b, "folder").Origin
	h.refused(errs.SourceChanged, h.importCommand(b, "k", 0, 2))
	var up *metapb.UploadRow
	for _, c := range []*metapb.Command{h.importCommand(b, "k", 0, 2), imported(createUpload(b, "k"), 1, 2), imported(createUpload(b, "k"), 1, 2)} {
		c.Import.Origin = origin
		up = h.do(c).GetUpload()
	}
	a := h.read(versionQuery(b, "k", uuidID(0))).GetGetObject()
	require.False(t, a.Row != nil || a.Known || a.Unfinished)
	require.EqualValues(t, 1, h.stats().Uploads)
	list := &metapb.Query{Q: &metapb.Query_ListUploads{ListUploads: &metapb.ListUploadsQuery{Bucket: b.Name, Limit: 9}}}
	require.Empty(t, h.read(list).GetListUploads().Entries)
	client := &upload{h: h, ref: &metapb.UploadRef{Bucket: b, Key: "k", UploadId: up.Id}}
	h.refused(errs.NoSuchUpload, client.partCommand(1, "part", h.newWrite(4)))

	h.refused(errs.InvalidBucketState, setConfig(b, object.OriginDocument, ""))
	h.do(discardCommand(b, "k"))
	h.setOrigin(b, "")
	require.Zero(t, h.stats().Uploads+h.stats().Objects)
}

func TestRestoreBringsBackAnImportedVersionOnce(t *testing.T) {
	h, b := importHarness(t)
	h.do(h.importCommand(b, "k", 0, 2))
	h.do(h.importCommand(b, "k", 1, 2))
	removeAndRestore := func(between ...*metapb.Command) *metapb.RestoreRow {
		spec := &metapb.RestoreSpec{To: h.moment()}
		h.do(deleteCommand(b, &metapb.DeleteKey{Key: "k", Version: uuidID(0)}, &metapb.DeleteKey{Key: "k", Version: uuidID(1)}))
		for _, c := range between {
			h.do(c)
		}
		return h.finishRestore(h.do(startRestore(b.Name, b.Id, spec)).GetRestore())
	}
	removeAndRestore()
	require.Equal(t, []string{uuidID(1), uuidID(0)}, h.versionIDs(b))
	require.EqualValues(t, 1, removeAndRestore(h.importCommand(b, "k", 0, 2)).Counts.Conflicts)
	h.do(h.importCommand(b, "k", 1, 2))
	require.Zero(t, removeAndRestore(h.importCommand(b, "k", 0, 2), h.importCommand(b, "k", 1, 2)).Counts.Versions)
}

func TestStoreDocumentIsSetAndRemoved(t *testing.T) {
	h := newHarness(t, 1)
	set := func(text string) *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_SetStoreDocument{SetStoreDocument: &metapb.SetStoreDocument{Name: "n", Document: []byte(text)}}}
	}
	for _, text := range []string{"one", "two", ""} {
		h.do(set(text))
		a := h.read(&metapb.Query{Q: &metapb.Query_StoreDocument{StoreDocument: &metapb.StoreDocumentQuery{Name: "n"}}})
		require.Equal(t, text, string(a.GetStoreDocument().Document))
	}
	require.EqualValues(t, levelImport, h.m.cluster.Level)
	h.refused(errs.LimitExceeded, set(strings.Repeat("x", object.DocumentBytesMax+1)))
}

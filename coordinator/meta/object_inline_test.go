package meta

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func (h *harness) putInline(b *metapb.BucketRef, key, data string) *metapb.PutResult {
	h.t.Helper()
	return h.do(putCommand(b, key, newObject(data, uint64(len(data))), inlineWrite(data), nil)).GetPut()
}

// The inline bytes of an object exist as long as its version does. After that, they stay readable
// until the deletion queue collects them, for readers that had already found the version.
func TestInlineBytesLifecycle(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("notes")
	first := h.putInline(b, "a", "first").Version
	require.Equal(t, "first", h.inlineBytesOf(b, "a"))
	require.Empty(t, h.countRows(tableRuns))

	h.putInline(b, "a", "second")
	require.Equal(t, "second", h.inlineBytesOf(b, "a"))
	old := h.read(&metapb.Query{Q: &metapb.Query_Inline{Inline: &metapb.InlineQuery{Version: first}}}).GetInline()
	require.Equal(t, "first", string(old.Data), "replaced bytes are kept for those who read them")
	h.reopen()
	h.drain()
	require.Equal(t, 1, h.countRows(tableInline))
	old = h.read(&metapb.Query{Q: &metapb.Query_Inline{Inline: &metapb.InlineQuery{Version: first}}}).GetInline()
	require.Empty(t, old.GetData())

	h.put(b, "a", 5) // overwrite it with an object on volumes
	require.Empty(t, h.inlineBytesOf(b, "a"))
	require.False(t, h.get(b, "a").Inline)
	h.drain()
	require.Zero(t, h.countRows(tableInline))

	h.putInline(b, "a", "third")
	h.remove(b, "a")
	require.Equal(t, 1, h.countRows(tableInline))
	h.drain()
	require.Zero(t, h.countRows(tableInline)+h.countRows(tableQueue))
}

func TestCopyDuplicatesInlineBytes(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("notes")
	h.putInline(b, "a", "text")
	h.do(copyCommand(copyOp(b, "a", "b")))
	h.do(copyCommand(copyOp(b, "b", "b"))) // copy the object onto itself
	h.do(&metapb.Command{Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{Bucket: b, Key: "b", Tags: []*metapb.Pair{{Name: "x"}}}}})
	h.remove(b, "a")
	h.drain()
	require.Equal(t, "text", h.inlineBytesOf(b, "b"))
	require.Equal(t, 1, h.countRows(tableInline))
}

// Parts can only reference runs, so a part that is copied from an inline object must bring its own
// run.
func TestCopyPartOfInlineSourceNeedsItsOwnRun(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("notes")
	src := h.putInline(b, "a", "0123456789").Version
	h.put(b, "large", 10)
	u := h.upload(b, "f", 0, 0)
	part := func(key string, expect []byte, w *metapb.Written) *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_CopyPart{CopyPart: &metapb.CopyPart{
			Upload: u.ref, Number: 1, Source: &metapb.Source{Bucket: b, Key: key, Expect: expect}, Offset: 2, Length: 4,
			Etag: newObject("2345", 0).Etag, Checksums: []*metapb.Checksum{crc64("2345")}, Written: w,
		}}}
	}
	h.refused(errs.Invalid, part("a", src, nil))
	h.refused(errs.Invalid, part("a", src, h.newWrite(5)))
	h.refused(errs.Invalid, part("a", src, inlineWrite("2345")))
	h.refused(errs.Invalid, part("large", h.get(b, "large").Version, h.newWrite(4)))
	h.refused(errs.SourceChanged, part("a", h.get(b, "large").Version, h.newWrite(4)))
	w := h.newWrite(4)
	h.do(part("a", src, w))
	u.listPart(1, "2345")
	h.remove(b, "a")
	h.drain()
	h.do(completeCommand(u.complete()))
	require.EqualValues(t, 4, h.get(b, "f").Size)
	require.Equal(t, uint32(RunAlive), h.runState(w))
}

func TestInlineRefusals(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("notes")
	put := func(size int, w *metapb.Written) *metapb.Command {
		return putCommand(b, "k", newObject("x", uint64(size)), w, nil)
	}
	h.refused(errs.Invalid, put(4, inlineWrite("three")))
	h.refused(errs.Invalid, put(0, inlineWrite("")))
	damaged := inlineWrite("damaged")
	damaged.Inline.Data[0] ^= 1
	h.refused(errs.Corrupt, put(7, damaged))
	both := h.newWrite(4)
	both.Inline = inlineWrite("both").Inline
	h.refused(errs.Invalid, put(4, both))
	most := strings.Repeat("x", object.InlineMax)
	h.refused(errs.EntityTooLarge, put(len(most)+1, inlineWrite(most+"x")))
	h.do(put(len(most), inlineWrite(most)))
	u := h.upload(b, "f", 0, 0)
	h.refused(errs.Invalid, &metapb.Command{Op: &metapb.Command_PutPart{PutPart: &metapb.PutPart{
		Upload: u.ref, Number: 1, Size: 4, Etag: newObject("part", 0).Etag, Checksums: []*metapb.Checksum{crc64("part")}, Written: inlineWrite("part"),
	}}})
}

func TestInlineInABatch(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("notes")
	put := func(key, data string) *metapb.BatchOp {
		return &metapb.BatchOp{Key: key, Op: &metapb.BatchOp_Put{Put: &metapb.BatchPut{Object: newObject(data, uint64(len(data))), Written: inlineWrite(data)}}}
	}
	rs := h.do(batchCommand(b, put("a", "one"), put("a", "two"), batchGet("a"), put("b", "three"), batchDelete("b"))).GetBatch().Results
	require.True(t, rs[2].Row.Inline)
	got := h.read(&metapb.Query{Q: &metapb.Query_Inline{Inline: &metapb.InlineQuery{Version: rs[2].Row.Version}}}).GetInline()
	require.Equal(t, "two", string(got.Data))
	h.drain()
	require.Equal(t, 1, h.countRows(tableInline))
}

// Inline bytes are stored in separate rows, so that listings do not read them.
func TestInlineRowsAreSmall(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("notes")
	h.putInline(b, "a", strings.Repeat("x", object.InlineMax))
	page := h.list(&metapb.ListObjectsQuery{Bucket: b.Name, Limit: 10})
	require.Len(t, page.Entries, 1)
	require.Less(t, len(page.Entries[0].Row), 256)
	require.Nil(t, page.Entries[0].Inline)
}

// A listing that asks for inline bytes includes as many as fit into inlinePageMax, in the order of
// its keys.
func TestListingIncludesInlineBytesUpToLimit(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("notes")
	most := strings.Repeat("x", object.InlineMax)
	fit := inlinePageMax / object.InlineMax
	for i := range fit + 3 {
		h.putInline(b, fmt.Sprintf("k%03d", i), most)
	}
	h.put(b, "k000a", 5)
	for _, reverse := range []bool{false, true} {
		page := h.list(&metapb.ListObjectsQuery{Bucket: b.Name, Limit: 1000, WantInline: true, Reverse: reverse})
		require.Len(t, page.Entries, fit+4)
		got := 0
		for _, e := range page.Entries {
			if e.Inline == nil {
				continue
			}
			got++
			require.Equal(t, most, string(e.Inline.Data))
			require.NotEqual(t, "k000a", e.Key)
		}
		require.Equal(t, fit, got)
	}
}

func TestInlineAudit(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("notes")
	h.putInline(b, "good", "good")
	lost, bad := h.putInline(b, "lost", "lost").Version, h.putInline(b, "rotten", "rotten").Version
	audit := func() (keys []string) {
		for _, d := range h.read(&metapb.Query{Q: &metapb.Query_Audit{Audit: new(metapb.AuditQuery)}}).GetAudit().Dangling {
			keys = append(keys, d.Row+": "+d.What)
		}
		return keys
	}
	require.Empty(t, audit())
	batch := h.db.NewBatch()
	require.NoError(t, batch.Delete(inlineKey(lost)))
	require.NoError(t, setRow(batch, inlineKey(bad), &metapb.InlineRow{Data: []byte("Rotten"), Crc: inlineWrite("rotten").Inline.Crc}))
	require.NoError(t, batch.SetApplied(h.index, 1))
	require.NoError(t, batch.Commit())
	keys := audit()
	require.Len(t, keys, 2)
	require.Regexp(t, `"lost".*: its bytes in the metadata are not there$`, keys[0])
	require.Regexp(t, `"rotten".*: its bytes in the metadata are damaged$`, keys[1])
}

// levelOneHarness returns a new store at format level 1, and a bucket in it.
func levelOneHarness(t *testing.T) (*harness, *metapb.BucketRef) {
	h := emptyHarness(t)
	op := testCluster(1)
	h.pool, h.shards = op.Pool, op.Shards
	found := h.stamped(&metapb.Command{Op: &metapb.Command_CreateCluster{CreateCluster: op}})
	found.Level = LevelOf(found)
	h.apply(found)
	return h, h.bucket("notes")
}

// RaiseLevel shows in the layout, so that gateways learn that they may send inline objects. Only
// commands with inline bytes need that level.
func TestInlineLevel(t *testing.T) {
	h, b := levelOneHarness(t)
	layout := func() *metapb.ClusterRow {
		return h.read(&metapb.Query{Q: &metapb.Query_Layout{Layout: new(metapb.LayoutQuery)}}).GetLayout().Cluster
	}
	before := layout()
	require.Less(t, before.Level, uint32(levelInline))
	raise := &metapb.Command{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: levelInline}}}
	require.EqualValues(t, levelInline, LevelOf(raise))
	h.do(raise)
	after := layout()
	require.EqualValues(t, levelInline, after.Level)
	require.Greater(t, after.LayoutIndex, before.LayoutIndex)
	h.do(raise)
	require.Equal(t, after.LayoutIndex, layout().LayoutIndex, "nothing changed")

	require.EqualValues(t, levelInline, LevelOf(putCommand(b, "k", newObject("x", 1), inlineWrite("x"), nil)))
	require.EqualValues(t, 1, LevelOf(putCommand(b, "k", newObject("x", 1), h.newWrite(1), nil)))
	withPut := batchCommand(b, batchGet("a"), &metapb.BatchOp{Key: "b", Op: &metapb.BatchOp_Put{Put: &metapb.BatchPut{Written: inlineWrite("x")}}})
	require.EqualValues(t, levelInline, LevelOf(withPut))
	require.EqualValues(t, 1, LevelOf(batchCommand(b, batchGet("a"), h.batchPut("b", 3, nil))))
}

// A command with inline bytes raises the cluster's format level even without RaiseLevel, because a
// coordinator that joins later or restores a backup must support that level.
func TestInlineBytesRaiseTheLevel(t *testing.T) {
	for name, command := range map[string]func(*harness, *metapb.BucketRef) *metapb.Command{
		"put": func(h *harness, b *metapb.BucketRef) *metapb.Command {
			return putCommand(b, "k", newObject("x", 1), inlineWrite("x"), nil)
		},
		"batch": func(h *harness, b *metapb.BucketRef) *metapb.Command {
			return batchCommand(b, &metapb.BatchOp{Key: "k", Op: &metapb.BatchOp_Put{Put: &metapb.BatchPut{Object: newObject("x", 1), Written: inlineWrite("x")}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, b := levelOneHarness(t)
			level := func() uint32 {
				return h.read(&metapb.Query{Q: &metapb.Query_Layout{Layout: new(metapb.LayoutQuery)}}).GetLayout().Cluster.Level
			}
			require.EqualValues(t, 1, level())
			h.do(command(h, b))
			require.EqualValues(t, levelInline, level())
			require.Equal(t, "x", h.inlineBytesOf(b, "k"))
		})
	}
	part := &metapb.Command{Op: &metapb.Command_PutPart{PutPart: &metapb.PutPart{Written: inlineWrite("x")}}}
	require.EqualValues(t, levelInline, LevelOf(part), "it is refused, by who knows the field")
}

// A gateway of an older release mistakes an inline object for a multipart one. It must get
// errs.BlobMissing, for which it responds with 503 without retrying or treating the coordinators as
// unavailable.
func TestInlineRowForAnOldGateway(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("notes")
	h.putInline(b, "a", "text")
	_, err := h.m.Read(&metapb.Query{Q: &metapb.Query_BodyParts{BodyParts: &metapb.BodyPartsQuery{BodyId: h.get(b, "a").BodyId}}})
	require.Equal(t, errs.BlobMissing, errs.KindOf(err))
	require.ErrorContains(t, err, "update")
}

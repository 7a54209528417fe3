package meta

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func setConfig(b *metapb.BucketRef, name, document string) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_SetBucketConfig{SetBucketConfig: &metapb.SetBucketConfig{
		Bucket: b, Name: name, Document: []byte(document),
	}}}
}

// documents returns the row of a bucket, and its documents by name.
func (h *harness) documents(bucket string, names ...string) (*metapb.BucketRow, map[string]string) {
	h.t.Helper()
	a := h.read(&metapb.Query{Q: &metapb.Query_GetConfig{GetConfig: &metapb.GetConfigQuery{Bucket: bucket, Names: names}}}).GetGetConfig()
	all := map[string]string{}
	for _, d := range a.Documents {
		all[d.Name] = string(d.Document)
	}
	return a.Bucket, all
}

// Every kind of write is refused if it was authorized under an earlier revision of the bucket's
// documents, and succeeds with the current revision (M9).
func TestWritesWithAStaleRevisionAreRefused(t *testing.T) {
	h := newHarness(t, 1)
	b, other := h.bucket("photos"), h.bucket("other")
	h.put(b, "k", 5)
	h.put(other, "k", 5)
	up := h.do(createUpload(b, "k")).GetUpload()
	before := proto.CloneOf(b)
	u := &upload{h: h, ref: &metapb.UploadRef{Bucket: before, Key: "k", UploadId: up.Id}}
	writes := map[string]*metapb.Command{
		"put":          putCommand(before, "k", newObject("x", 0), nil, nil),
		"delete":       deleteCommand(before, &metapb.DeleteKey{Key: "k"}),
		"copy to":      copyCommand(&metapb.CopyObject{Bucket: before, Key: "c", Source: &metapb.Source{Bucket: other, Key: "k"}}),
		"copy from":    copyCommand(&metapb.CopyObject{Bucket: other, Key: "c", Source: &metapb.Source{Bucket: before, Key: "k"}}),
		"tags":         {Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{Bucket: before, Key: "k"}}},
		"batch":        batchCommand(before, batchDelete("k")),
		"upload":       createUpload(before, "k"),
		"part":         u.partCommand(1, "k", h.newWrite(5)),
		"complete":     completeCommand(u.complete()),
		"abort":        u.abort(),
		"document":     setConfig(before, "policy", "1"),
		"no document":  setConfig(before, "policy", ""),
		"whole bucket": {Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: before}}},
	}
	b = refOf(h.do(setConfig(b, "tags", "1")).GetBucket())
	require.Equal(t, h.index, b.Revision)
	for name, c := range writes {
		t.Run(name, func(t *testing.T) { h.refused(errs.StaleIAM, c) })
	}
	h.put(b, "k", 5)
	h.reopen()
	h.refused(errs.StaleIAM, writes["put"])
	h.put(b, "k", 5)
}

func TestGatewaysBelowTheStoresLevelCannotReadBuckets(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("photos")
	queries := func(bucket string) []*metapb.Query {
		return []*metapb.Query{
			{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: bucket}}},
			{Q: &metapb.Query_GetObject{GetObject: &metapb.GetObjectQuery{Bucket: bucket, Key: "k"}}},
			{Q: &metapb.Query_ListObjects{ListObjects: &metapb.ListObjectsQuery{Bucket: bucket}}},
			{Q: &metapb.Query_GetUpload{GetUpload: &metapb.GetUploadQuery{Bucket: bucket, Key: "k"}}},
			{Q: &metapb.Query_ListParts{ListParts: &metapb.ListPartsQuery{Bucket: bucket, Key: "k"}}},
			{Q: &metapb.Query_ListUploads{ListUploads: &metapb.ListUploadsQuery{Bucket: bucket}}},
			{Q: &metapb.Query_GetConfig{GetConfig: &metapb.GetConfigQuery{Bucket: bucket}}},
		}
	}
	h.do(raiseCommand(object.LevelFloor))
	for _, q := range queries(b.Name) {
		for _, level := range []uint32{0, object.LevelFloor - 1} {
			q.Asker = &metapb.Asker{Level: level}
			_, err := h.m.Read(q)
			require.Equal(t, errs.StaleIAM, errs.KindOf(err), "%v", q)
		}
		h.read(q)
	}
}

func TestDocumentLimits(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("photos")
	large := strings.Repeat("x", object.DocumentBytesMax)
	h.refused(errs.LimitExceeded, setConfig(b, "a", large+"x"))
	h.refused(errs.Invalid, setConfig(b, "", "x"))
	h.refused(errs.Invalid, setConfig(b, strings.Repeat("n", documentNameMax+1), "x"))
	for _, name := range []string{"a", "b", "c", "d"} {
		b = refOf(h.do(setConfig(b, name, large)).GetBucket())
	}
	h.refused(errs.LimitExceeded, setConfig(b, "e", "x"))
	b = refOf(h.do(setConfig(b, "a", "x")).GetBucket())
	h.do(setConfig(b, "e", "x"))

	one := &metapb.Document{Name: "tags", Document: []byte("1")}
	h.refused(errs.Invalid, createBucket("new", "alice", one, one))
	h.refused(errs.Invalid, createBucket("new", "alice", one, &metapb.Document{Name: "empty"}))
	h.do(createBucket("new", "alice", one))
	_, all := h.documents("new")
	require.Equal(t, map[string]string{"tags": "1"}, all)
}

// Under random changes and restarts, the documents and revisions of buckets match a model that is a
// map.
func TestDocumentsMatchModel(tb *testing.T) {
	rapid.Check(tb, func(t *rapid.T) {
		h := newHarness(rapidTB{tb, t}, 1)
		type bucket struct {
			ref       *metapb.BucketRef
			documents map[string]string
		}
		model := map[string]*bucket{}
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			bucketName := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "bucket")
			name := rapid.SampledFrom([]string{"tags", "policy", "policy2"}).Draw(t, "name")
			text := rapid.SampledFrom([]string{"", "1", "22"}).Draw(t, "document")
			b := model[bucketName]
			switch {
			case b == nil:
				b = &bucket{documents: map[string]string{}}
				var with []*metapb.Document
				if text != "" {
					with, b.documents[name] = []*metapb.Document{{Name: name, Document: []byte(text)}}, text
				}
				b.ref = refOf(h.do(createBucket(bucketName, "alice", with...)).GetBucket())
				require.Equal(t, text != "", b.ref.Revision == h.index)
				model[bucketName] = b
			case rapid.IntRange(0, 5).Draw(t, "delete") == 0:
				h.do(&metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: b.ref}}})
				delete(model, bucketName)
			default:
				changes := text != "" || b.documents[name] != ""
				was := b.ref.Revision
				b.ref = refOf(h.do(setConfig(b.ref, name, text)).GetBucket())
				require.Equal(t, map[bool]uint64{true: h.index, false: was}[changes], b.ref.Revision)
				b.documents[name] = text
				if text == "" {
					delete(b.documents, name)
				}
			}
			if rapid.Bool().Draw(t, "restart") {
				h.reopen()
			}
			rows := 0
			for _, name := range slices.Sorted(maps.Keys(model)) {
				row, all := h.documents(name)
				require.True(t, proto.Equal(model[name].ref, refOf(row)))
				require.Equal(t, model[name].documents, all)
				rows += len(all)
			}
			require.Equal(t, rows, h.countRows(tableConfig))
		}
	})
}

// auditDocuments checks that each document belongs to an existing or kept bucket, and is not newer
// than that bucket's revision.
func auditDocuments(t require.TestingT, h *harness) {
	revisions := map[string]uint64{}
	require.NoError(t, scanTable(h.db, []byte{tableBuckets}, func(_, v []byte) (bool, error) {
		b := new(metapb.BucketRow)
		err := decodeRow(v, b)
		revisions[string(b.Id)] = b.Revision
		return true, err
	}))
	for _, b := range h.histories(0) { // includes deleted buckets that soft delete keeps
		revisions[string(b.Bucket.Id)] = b.Bucket.Revision
	}
	require.NoError(t, scanTable(h.db, []byte{tableConfig}, func(k, v []byte) (bool, error) {
		row := new(metapb.ConfigRow)
		require.NoError(t, decodeRow(v, row))
		require.NotEmpty(t, row.Document)
		require.NotZero(t, row.Revision)
		require.LessOrEqual(t, row.Revision, revisions[string(k[1:1+bucketIDLen])])
		return true, nil
	}))
}

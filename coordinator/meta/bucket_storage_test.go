package meta

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func setStorage(op *metapb.SetStorage) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_SetStorage{SetStorage: op}}
}

func TestStorageRules(t *testing.T) {
	h := newHarness(t, 3)
	h.bucket("b")
	rules := func(bucket string) []*metapb.StorageRule {
		if bucket == "" {
			return h.read(&metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}}).GetLayout().Cluster.Storage
		}
		return h.read(&metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: bucket}}}).GetBucket().Storage
	}
	for _, bucket := range []string{"b", ""} {
		rule := &metapb.StorageRule{StorageClass: "STANDARD_IA", Pool: new(uint32), Compression: 2}
		h.do(setStorage(&metapb.SetStorage{Bucket: bucket, Rule: rule, SetPool: true, SetCompression: true}))
		h.reopen()
		equal(t, rule, rules(bucket)[0])
		unset := &metapb.StorageRule{StorageClass: "STANDARD_IA"}
		h.do(setStorage(&metapb.SetStorage{Bucket: bucket, Rule: unset, SetPool: true}))
		equal(t, &metapb.StorageRule{StorageClass: "STANDARD_IA", Compression: 2}, rules(bucket)[0])
		h.do(setStorage(&metapb.SetStorage{Bucket: bucket, Rule: unset, SetCompression: true}))
		require.Empty(t, rules(bucket))

		h.refused(errs.Invalid, setStorage(&metapb.SetStorage{Bucket: bucket}))
		h.refused(errs.Invalid, setStorage(&metapb.SetStorage{Bucket: bucket, Rule: &metapb.StorageRule{Compression: 4}, SetCompression: true}))
		h.refused(errs.Invalid, setStorage(&metapb.SetStorage{Bucket: bucket, Rule: &metapb.StorageRule{Pool: new(uint32(0x42))}, SetPool: true}))
		for i := range object.StorageRulesMax + 1 {
			res := h.try(setStorage(&metapb.SetStorage{Bucket: bucket, Rule: &metapb.StorageRule{StorageClass: fmt.Sprint(i), Compression: 1}, SetCompression: true}))
			require.Equal(t, i == object.StorageRulesMax, res.Failed)
		}
	}
	h.refused(errs.NoSuchBucket, setStorage(&metapb.SetStorage{Bucket: "other", Rule: &metapb.StorageRule{}}))
}

func TestACompressedRunCountsItsLogicalSize(t *testing.T) {
	h := newHarness(t, 3)
	b := h.bucket("b")
	const size, stream = 10 * object.FrameBytes, 1000
	put := func(change func(*metapb.Run)) *metapb.Command {
		w := h.newWrite(stream)
		w.Run.Length, w.Run.BlobSize, w.Run.Frames = size, 0, &metapb.Frames{Length: stream, BlobSize: testBlobSize}
		change(w.Run)
		return putCommand(b, "k", newObject("k", size), w, nil)
	}
	for _, change := range []func(*metapb.Run){
		func(r *metapb.Run) { r.BlobSize = testBlobSize }, // an older gateway would serve the compressed bytes
		func(r *metapb.Run) { r.Frames.BlobSize = 0 },
		func(r *metapb.Run) { r.Frames.Length = 169 },
		func(r *metapb.Run) { r.Frames.Length = 1<<64 - 1 },
		func(r *metapb.Run) { r.Frames.Length += testBlobSize },
	} {
		h.refused(errs.Invalid, put(change))
	}
	good := put(func(*metapb.Run) {})
	require.EqualValues(t, levelPools, LevelOf(good))
	h.do(good)
	require.EqualValues(t, size, h.stats().Bytes)
}

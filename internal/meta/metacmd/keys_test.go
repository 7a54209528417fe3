package metacmd

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

func TestCopyTargetsOfEachCommand(t *testing.T) {
	b, move := &metapb.BucketRef{Name: "bucket"}, &metapb.Move{Source: "source"}
	for name, c := range map[string]*metapb.Command{
		"copy":   {Op: &metapb.Command_CopyObject{CopyObject: &metapb.CopyObject{Bucket: b, Key: "target"}}},
		"part":   {Op: &metapb.Command_CopyPart{CopyPart: &metapb.CopyPart{Upload: &metapb.UploadRef{Bucket: b, Key: "target"}}}},
		"rename": {Op: &metapb.Command_RenameObject{RenameObject: &metapb.RenameObject{Bucket: b, Key: "target", Move: move}}},
		"batch": {Op: &metapb.Command_Batch{Batch: &metapb.Batch{Bucket: b, Ops: []*metapb.BatchOp{
			{Key: "deleted", Op: &metapb.BatchOp_Delete{Delete: true}}, {Key: "target", Op: &metapb.BatchOp_Move{Move: move}},
		}}}},
	} {
		require.Equal(t, []string{"bucket/target"}, Of(c).CopyTargets(), name)
	}
	put := &metapb.Command{Op: &metapb.Command_PutObject{PutObject: &metapb.PutObject{Bucket: b, Key: "target"}}}
	require.Empty(t, Of(put).CopyTargets())
}

func TestWriteTargetsOfAPackedBatch(t *testing.T) {
	op := &metapb.PackedBatch{Bucket: &metapb.BucketRef{Name: "bucket"}, Keys: []string{"a", "b"}}
	c := &metapb.Command{Op: &metapb.Command_PackedBatch{PackedBatch: op}}
	require.Equal(t, []string{"bucket/a", "bucket/b"}, Of(c).WriteTargets())
}

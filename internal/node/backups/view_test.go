package backups

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/gateway/keyring"
	"minikv/internal/errs"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

func TestViewWritesNothingAfterFailedTransplant(t *testing.T) {
	db, err := kv.Open(vfs.NewMem(), "/scratch", kv.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	bucketKey, objectKey := []byte("b1"), []byte("o1") // the first byte selects the table
	bucket, err := proto.Marshal(&metapb.BucketRow{Origin: 1})
	require.NoError(t, err)
	b := db.NewBatch()
	require.NoError(t, b.Set(bucketKey, bucket))
	require.NoError(t, b.Set(objectKey, []byte{0xff})) // not a valid row
	require.NoError(t, b.Commit())

	_, err = newReadOnlyMetadata(t.Context(), db, new(backuprepo.Manifest), keyring.New(nil))
	require.Equal(t, errs.Corrupt, errs.KindOf(err))
	stored, _, err := db.Get(nil, bucketKey)
	require.NoError(t, err)
	require.Equal(t, bucket, stored)
}

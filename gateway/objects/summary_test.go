package objects

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/internal/digest"
	"minikv/proto/metapb"
)

// FuzzSummary checks that Summary.read agrees with a full decoding of the row.
func FuzzSummary(f *testing.F) {
	for _, row := range []*metapb.ObjectRow{
		{},
		{
			Version: []byte("twelve bytes"), NullVersion: true, Size: 1 << 40, Etag: []byte("sixteen bytes ok"), EtagParts: 3,
			ModifiedMs: 1_798_000_000_123, Owner: "o", Run: &metapb.Run{Base: []byte("b")}, Tags: []*metapb.Pair{{Name: "a"}},
			Checksum:   &metapb.Checksum{Algorithm: uint32(digest.CRC64NVME), Type: uint32(digest.FullObject), Value: []byte("12345678")},
			Attributes: &metapb.Attributes{ContentType: "text/plain", StorageClass: "GLACIER_IR"},
		},
	} {
		raw, err := proto.Marshal(row)
		require.NoError(f, err)
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		before := Summary{Size: 1, Owner: "o", StorageClass: "STANDARD_IA", ChecksumAlgorithm: 1}
		err := before.read(raw)
		row := new(metapb.ObjectRow)
		if proto.Unmarshal(raw, row) != nil {
			return // Unmarshal also validates fields that Summary.read skips
		}
		require.NoError(t, err)
		require.Equal(t, Summary{
			Size: row.Size, ModifiedMS: row.ModifiedMs, ETag: RowETag(row), NullVersion: row.NullVersion, Version: before.Version,
			ChecksumAlgorithm: digest.Algorithm(row.GetChecksum().GetAlgorithm()), ChecksumType: digest.Type(row.GetChecksum().GetType()),
			Owner: row.Owner, StorageClass: row.GetAttributes().GetStorageClass(),
		}, before)
		require.Equal(t, string(row.Version), string(before.Version))
	})
}

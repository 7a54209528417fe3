//go:build e2e && long

package migration

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// MinIO cannot get the checksum of a multipart object, but must get those of the other objects.
func TestExportOfEveryChecksumToMinIO(t *testing.T) {
	t.Parallel()
	minio := harness.StartMinIO(t)
	testExportTo(t, fullProduct(minio.S3))
	sums := checksumsOf(t, minio.AWS(), "exported")
	for _, name := range []string{"whole/CRC32 crc32", "whole/CRC32C crc32c", "whole/SHA1 sha1", "whole/SHA256 sha256"} {
		require.Contains(t, sums, name)
	}
}

package s3api

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/s3"
)

// An operation in the S3 table has a handler if and only if its state is Supported. The only other
// handlers are those for MinIO's replication operations.
func TestHandlersMatchOperationTable(t *testing.T) {
	supported := 0
	for _, op := range s3.Operations() {
		_, ok := operations[op.Name]
		require.Equal(t, op.State == s3.Supported, ok, op.Name)
		if ok {
			supported++
		}
	}
	require.Equal(t, supported+len(minioReplication), len(operations))
}

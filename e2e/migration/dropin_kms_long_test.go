//go:build e2e && long

package migration

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
)

func TestStoreOfAReleaseThatIgnoredTheKMSVariableEndsProtected(t *testing.T) {
	t.Parallel()
	drive := t.TempDir()
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.FifthRelease, Wrap: asMinIO(t, drive, withKMSKey)})
	bucket := n.Bucket(t)
	require.Zero(t, putWithKMSKey(t, n.AWS(), bucket, "aws/s3"))
	older := operator.TakeBackup(t, n)
	n.SetRelease(false)
	require.True(t, decryptsWith(t, n, drive, bucket, withKMSKey))
	require.Zero(t, putWithKMSKey(t, n.AWS(), n.Bucket(t), kmsKeyName))
	require.True(t, decryptsWith(t, n, drive, bucket))
	require.True(t, decryptsWith(t, n, drive, bucket, withKMSKey))
	awaitNote(t, n, "At format level 25, that file is replaced")
	operator.MustRun(t, n, "format", "raise")
	requireEncryptedRingKey(t, n, drive, bucket, older)
}

//go:build e2e && long

package space

import (
	"fmt"
	"net/http"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/vfs"
)

func TestTinyVolumeFullOfMetadata(t *testing.T) {
	s := newTinyStore(t)
	s.fill()
	require.NoError(t, s.remove(s.keys()))
	s.requireEmptyAndWritable()
	require.NoError(t, harness.PutKey(t.Context(), s.client, s.bucket, "large", make([]byte, 50*mib)), "the history gives way")
}

func TestTinyVolumeFilledByBatches(t *testing.T) {
	s := newTinyStore(t)
	s.bucket = "minikv"
	acknowledged := 0
	for status := s.putBatch(); status != http.StatusInsufficientStorage; status = s.putBatch() {
		require.Equal(t, http.StatusOK, status)
		acknowledged += 1000
	}
	keys := s.keys()
	require.Equal(t, acknowledged, len(keys))
	require.NoError(t, s.remove(keys))
	s.requireEmptyAndWritable()
}

func TestMetadataIsDeletedAfterAnotherProgramHasFilledTheDisk(t *testing.T) {
	s := newTinyStore(t)
	disk := filepath.Dir(s.Data)
	resize := func(bytes uint64) {
		require.NoError(t, syscall.Mount("", disk, "", syscall.MS_REMOUNT, fmt.Sprint("size=", bytes)))
	}
	resize(16 << 30)
	for range 10_000 {
		require.NoError(t, s.put())
	}
	s.Restart()
	require.NoError(t, s.put())
	harness.Eventually(t, time.Minute, "a ballast for the metadata", func() error {
		if size := vfs.OpenBallast(vfs.OS(), filepath.Join(s.Data, "coordinator", "BALLAST")).Size(); size < 20*mib {
			return fmt.Errorf("it has %d bytes", size)
		}
		return nil
	})
	s.Kill()
	usage, err := vfs.OS().GetDiskUsage(disk)
	require.NoError(t, err)
	resize(usage.UsedBytes)
	s.Run()
	require.NoError(t, s.remove(s.keys()))
	s.requireEmptyAndWritable()
}

func TestDeleteMarkersCannotUseUpTheReserve(t *testing.T) {
	s := newTinyStore(t)
	_, err := s.client.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket: &s.bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	require.NoError(t, err)
	s.fill()
	for keys := s.keys(); err == nil; {
		err = s.remove(keys)
	}
	harness.RequireStatus(t, err, http.StatusInsufficientStorage, "InsufficientStorage")
	require.ErrorContains(t, err, "delete versions by their IDs")
	s.Kill()
	s.Run()
	require.NoError(t, s.remove(s.versions()))
	s.requireEmptyAndWritable()
}

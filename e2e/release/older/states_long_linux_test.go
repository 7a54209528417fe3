//go:build e2e && long

package older

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// useEveryBlock shrinks the tmpfs at dir, and fills the rest.
func useEveryBlock(t *testing.T, dir string) {
	var fs syscall.Statfs_t
	require.NoError(t, syscall.Statfs(dir, &fs))
	require.NoError(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT, fmt.Sprint("nr_blocks=", fs.Blocks-fs.Bfree+1)))
	f, err := os.Create(filepath.Join(dir, "filler"))
	require.NoError(t, err)
	defer f.Close()
	for block := make([]byte, 4096); err == nil; {
		_, err = f.Write(block)
	}
	require.ErrorIs(t, err, syscall.ENOSPC)
}

func TestAStoreWithoutAFreeBlockMigratesReadsAndDeletes(t *testing.T) {
	t.Parallel()
	disk := harness.SmallDisk(t, "4g")
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.ThirdRelease, Data: filepath.Join(disk, "data")})
	load := disktest.NewLoad(t, n)
	load.Write(20)
	n.Kill()
	useEveryBlock(t, disk)

	n.SetRelease(false)
	n.Run()
	require.EqualValues(t, harness.ReleaseLevel, levelOf(t, n))
	load.CheckAll()
	for _, key := range harness.ListKeys(t, n.AWS(), load.Bucket) {
		_, err := n.AWS().DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &load.Bucket, Key: &key})
		require.NoError(t, err)
	}
	require.Empty(t, harness.ListKeys(t, n.AWS(), load.Bucket))
}

func TestARestoredStoreIsMigratedAndStaysPaused(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.ThirdRelease})
	load := disktest.NewLoad(t, n)
	load.Write(10)
	backup := operator.TakeBackup(t, n)
	n.SetRelease(false)
	n.Set("--format.raise", "1s")
	operator.RestoreDisks(t, n, backup, []string{n.Data})

	st := harness.StatusShows(t, n, "a time past format.raise", func(st ops.StatusAnswer) bool { return st.Nodes[0].Uptime >= 4 })
	require.True(t, st.ExpiryPaused && st.CollectionPaused)
	require.EqualValues(t, harness.ReleaseLevel, st.Level)
	load.CheckAll()
	operator.MustRun(t, n, "resume", "--yes")
	harness.StatusShows(t, n, "the newest level", func(st ops.StatusAnswer) bool { return st.Level > harness.ReleaseLevel })
}

//go:build e2e && long

package filesystems

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// TestFileSystems checks I1 and I11 with default settings, on each file system that the manual
// lists.
func TestFileSystems(t *testing.T) {
	for name, mount := range map[string]func(*testing.T) string{
		"ext4":      func(t *testing.T) string { return mountLoop(t, "ext4", fileSystemBytes) },
		"xfs":       func(t *testing.T) string { return mountLoop(t, "xfs", fileSystemBytes) },
		"btrfs":     func(t *testing.T) string { return mountLoop(t, "btrfs", fileSystemBytes) },
		"tmpfs":     func(t *testing.T) string { return harness.SmallDisk(t, fmt.Sprint(fileSystemBytes)) },
		"overlayfs": mountOverlay,
		"mergerfs":  mountMergerfs,
		"zfs-fuse":  mountZFS,
	} {
		t.Run(name, func(t *testing.T) { testFileSystem(t, mount(t)) })
	}
}

func testFileSystem(t *testing.T, dir string) {
	has, err := vfs.Probe(dir)
	require.NoError(t, err)
	holes, err := vfs.CanPunch(vfs.OS(), dir)
	require.NoError(t, err)
	t.Logf("%+v, holes: %v", has, holes)
	n := harness.Start(t, harness.Options{Data: filepath.Join(dir, "data")})
	o := &numberedObjects{t: t, client: n.AWS(), bucket: n.Bucket(t), sizes: map[int]int{}}

	t.Log("a kill during writes")
	warm, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- o.putUntilError(func() {
			if len(o.sizes) == 20 {
				close(warm)
			}
		})
	}()
	select {
	case <-warm:
	case err := <-ended:
		t.Fatal(err)
	}
	n.Kill()
	<-ended
	n.Run()
	o.check()

	t.Log("the store fills the disk")
	refusal := o.putUntilError(func() {})
	for strings.Contains(refusal.Error(), "SlowDown") { // a slow file system is still freeing garbage
		refusal = o.putUntilError(func() {})
	}
	harness.RequireStatus(t, refusal, 507, "InsufficientStorage")
	stored := o.check()
	t.Logf("it holds %d MiB", stored>>20)
	require.Greater(t, stored, fileSystemBytes/2)

	t.Log("another program takes the rest, and the store restarts")
	n.Kill()
	takeFreeSpace(t, filepath.Join(dir, "other"))
	n.Run()
	o.check()

	t.Log("deletes make room")
	o.deleteBelow(o.next * 3 / 4)
	harness.Eventually(t, 2*time.Minute, "a write", func() error { return o.put(5 << 20) })
	require.NoError(t, n.Stop())
	n.Run()
	o.check()
	_, problems, code := harness.Verify(t, n, "--deep")
	require.Zero(t, code, "%v", problems)
	harness.StatusShows(t, n, "a healthy store", func(st ops.StatusAnswer) bool { return st.Health == ops.Healthy })
}

// takeFreeSpace writes incompressible data to a file until the file system refuses it.
func takeFreeSpace(t *testing.T, name string) {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_SYNC, 0o600)
	require.NoError(t, err)
	defer f.Close()
	for _, size := range []int{1 << 20, 4 << 10} {
		var err error
		for seed := uint64(0); err == nil; seed++ {
			_, err = f.Write(harness.Noise(seed, size))
		}
		require.True(t, vfs.IsNoSpace(err), "%v", err)
	}
}

// numberedObjects writes objects whose keys are numbers, and remembers the acknowledged ones.
type numberedObjects struct {
	t      *testing.T
	client *s3.Client
	bucket string
	sizes  map[int]int // by number
	next   int
}

func (o *numberedObjects) put(size int) error {
	o.next++
	err := harness.PutKey(o.t.Context(), o.client, o.bucket, fmt.Sprint(o.next), harness.Noise(uint64(o.next), size))
	if err == nil {
		o.sizes[o.next] = size
	}
	return err
}

// putUntilError writes inline, staged, small and large objects, and calls stored after each.
func (o *numberedObjects) putUntilError(stored func()) error {
	for {
		for _, size := range []int{100, 3000, 30_000, 70_000, 5_000_000} {
			if err := o.put(size); err != nil {
				return err
			}
			stored()
		}
	}
}

// check reads all objects, and returns their total size.
func (o *numberedObjects) check() (total int) {
	for number, size := range o.sizes {
		got := harness.Get(o.t, o.client, o.bucket, fmt.Sprint(number))
		require.True(o.t, bytes.Equal(harness.Noise(uint64(number), size), got), "object %d differs", number)
		total += size
	}
	return total
}

func (o *numberedObjects) deleteBelow(end int) {
	for number := range end {
		_, err := o.client.DeleteObject(o.t.Context(), &s3.DeleteObjectInput{Bucket: &o.bucket, Key: aws.String(fmt.Sprint(number))})
		require.NoError(o.t, err)
		delete(o.sizes, number)
	}
}

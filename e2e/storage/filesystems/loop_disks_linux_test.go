//go:build e2e && long

package filesystems

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// loopDisk is an ext4 file system in a sparse image file, mounted through a loop device.
type loopDisk struct {
	t           *testing.T
	image, path string
}

// These are the ioctl(2) requests FIFREEZE, FITHAW and EXT4_IOC_SHUTDOWN, and a flag for the last
// one. Package unix does not define them.
const (
	fiFreeze       = 0xC0045877
	fiThaw         = 0xC0045878
	ext4Shutdown   = 0x8004587D
	ext4NoLogFlush = 2
)

func newLoopDisks(t *testing.T, n int) (all []*loopDisk, paths []string) {
	dir := t.TempDir()
	for i := 1; i <= n; i++ {
		d := &loopDisk{t: t, path: filepath.Join(dir, fmt.Sprint("disk", i))}
		require.NoError(t, os.Mkdir(d.path, 0o700))
		d.mountNew(3 << 30)
		// The error is ignored, because the test may have unmounted the disk.
		t.Cleanup(func() { _ = unix.Unmount(d.path, unix.MNT_DETACH) })
		all, paths = append(all, d), append(paths, d.path)
	}
	return all, paths
}

func (d *loopDisk) run(args ...string) {
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	require.NoError(d.t, err, "%s: %s", args, out)
}

func (d *loopDisk) mountNew(size int64) {
	if d.image != "" {
		require.NoError(d.t, os.Remove(d.image))
	}
	f, err := os.CreateTemp(filepath.Dir(d.path), "*.img")
	require.NoError(d.t, err)
	require.NoError(d.t, errors.Join(f.Truncate(size), f.Close()))
	d.image = f.Name()
	d.run("mkfs.ext4", "-q", "-m", "0", "-E", "lazy_journal_init=1", d.image)
	d.mount()
}

func (d *loopDisk) mount() { d.run("mount", "-o", "loop,noinit_itable", d.image, d.path) }

// unmount unmounts the disk. It retries until the server has closed all its files there.
func (d *loopDisk) unmount() {
	harness.Eventually(d.t, time.Minute, "unmounting "+d.path, func() error { return unix.Unmount(d.path, 0) })
}

func (d *loopDisk) ioctl(request uint, value int) error {
	f, err := os.Open(d.path)
	if err != nil {
		return err
	}
	return errors.Join(unix.IoctlSetPointerInt(int(f.Fd()), request, value), f.Close())
}

// fail shuts the file system down. Unsynced data is lost, and every later operation returns an I/O
// error.
func (d *loopDisk) fail() { require.NoError(d.t, d.ioctl(ext4Shutdown, ext4NoLogFlush)) }

// hang freezes the file system until release is called, so that every write blocks in the kernel.
// Not even SIGKILL ends a process that is blocked in this way.
func (d *loopDisk) hang() (release func()) {
	require.NoError(d.t, d.ioctl(fiFreeze, 0))
	release = sync.OnceFunc(func() { _ = d.ioctl(fiThaw, 0) })
	limit := time.AfterFunc(2*time.Minute, release)
	d.t.Cleanup(func() { limit.Stop(); release() })
	return release
}

// fill allocates all free space of the disk, until release is called.
func (d *loopDisk) fill() (release func()) {
	f, err := os.Create(filepath.Join(d.path, "filler"))
	require.NoError(d.t, err)
	size := int64(0)
	for step := int64(1 << 30); step >= 4096; {
		if unix.Fallocate(int(f.Fd()), 0, size, step) == nil {
			size += step
		} else {
			step /= 2
		}
	}
	require.NoError(d.t, f.Close())
	return func() { require.NoError(d.t, os.Remove(f.Name())) }
}

func (d *loopDisk) requireEmpty() {
	entries, err := os.ReadDir(d.path)
	require.NoError(d.t, err)
	require.Empty(d.t, entries, "the mount point (I27)")
}

// TestEachLoopDiskFails runs a server with the code 2+2 on four real file systems under load (I26,
// I27). Each disk in turn fails, hangs, is unmounted, fills up and is replaced. No acknowledged
// write may be lost, encrypted objects must stay readable, and the status must name the remedy.
func TestEachLoopDiskFails(t *testing.T) {
	if !harness.InMountNamespace(t) {
		return
	}
	disks, paths := newLoopDisks(t, 4)
	args := []string{"--code", "2+2", "--shards", "32", "--disks.timeout", "6s"}
	for _, path := range paths[1:] {
		args = append(args, "--data", path)
	}
	n := harness.Start(t, harness.Options{Data: paths[0], Args: args})
	load := disktest.StartLoad(t, n)
	for i, d := range disks {
		began := time.Now()
		number := fmt.Sprint(i + 1)
		add := "minikv disk add " + d.path
		step := func(what string, advice ...string) {
			operator.AwaitAdvice(t, n, advice...)
			load.Await(10)
			t.Logf("disk %s %s, after %v", number, what, time.Since(began).Round(time.Second))
		}

		d.fail()
		step("has failed", "disk "+number+" ("+d.path+") has failed", "If it is repaired, run "+add)
		d.unmount()
		d.mount()
		operator.MustRun(t, n, "disk", "add", d.path)
		operator.AwaitHealthy(t, n)

		release := d.hang()
		step("hangs", "has failed: an operation did not complete")
		if i == 0 {
			stopped := make(chan error)
			load.WhilePaused(func() {
				go func() { stopped <- n.Stop() }()
				harness.AwaitLog(t, n, "\tstopped")
				// The process cannot exit until the frozen file system is released.
				release()
				require.NoError(t, <-stopped)
				n.Run()
			})
		}
		release()
		if i > 0 {
			// The command may fail, because the server also retries the disk automatically.
			_ = n.CLI(t, "disk", "add", d.path)
		}
		operator.AwaitHealthy(t, n)

		require.NoError(t, unix.Unmount(d.path, unix.MNT_DETACH))
		step("is unmounted", "is missing", "Mount it again")
		load.WhilePaused(n.Restart)
		step("is unmounted at a start", "is missing: the directory is empty")
		d.requireEmpty()
		d.mount()
		operator.AwaitHealthy(t, n)

		load.Full.Store(true)
		release = d.fill()
		step("is full", "disk "+number+" ("+d.path+") is full", "minikv disk add PATH")
		release()
		operator.AwaitHealthy(t, n)
		load.Await(10)
		load.Full.Store(false)

		d.fail()
		operator.AwaitAdvice(t, n, add+" --replace "+number)
		d.unmount()
		d.mountNew(int64(3+i) << 30)
		step("is swapped for an empty one", add+" --replace "+number)
		operator.MustRun(t, n, "disk", "add", d.path, "--replace", number)
		operator.AwaitDisks(t, n, "the old disk is gone", func(all []ops.Disk) bool { return len(all) == 4 })
		operator.AwaitHealthy(t, n)
		t.Logf("disk %s is replaced, after %v", number, time.Since(began).Round(time.Second))
	}
	load.Stop()
	n.Restart()
	load.CheckAll()
	_, problems, code := harness.Verify(t, n, "--deep")
	require.Zero(t, code, "%v", problems)
}

// TestMinIOServerOnLoopDisks starts minikv with a MinIO command line that names four disks. The
// server must use all of them, with the parity that MINIO_STORAGE_CLASS_STANDARD requests.
func TestMinIOServerOnLoopDisks(t *testing.T) {
	if !harness.InMountNamespace(t) {
		return
	}
	_, paths := newLoopDisks(t, 4)
	n := harness.Start(t, harness.Options{Env: map[string]string{
		"MINIO_ROOT_USER": harness.RootUser, "MINIO_ROOT_PASSWORD": harness.RootPassword, "MINIO_STORAGE_CLASS_STANDARD": "EC:1",
	}, Wrap: func(cmd *exec.Cmd) {
		flag := func(name string) string { return cmd.Args[slices.Index(cmd.Args, name)+1] }
		cmd.Env = append(cmd.Env, "MINIKV_REST="+flag("--rest"))
		cmd.Args = []string{"minio", "server", "--address", flag("--s3"), strings.TrimSuffix(paths[0], "1") + "{1...4}/minio"}
	}})
	operator.AwaitDisks(t, n, "four disks", func(all []ops.Disk) bool { return len(all) == 4 && all[3].Path == paths[3]+"/minio" })
	require.Contains(t, operator.MustRun(t, n, "pool", "list"), "2+1")
}

//go:build e2e

package limits

import (
	"bufio"
	"crypto/rand"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// memoryCgroup creates a cgroup with a memory limit in bytes, and returns its directory. It returns
// "" if it cannot create a cgroup on this machine.
func memoryCgroup(t *testing.T, limit int64) string {
	t.Helper()
	v1, v2 := "/sys/fs/cgroup/memory", "/sys/fs/cgroup"
	name := fmt.Sprintf("minikv-test-%d-%s", os.Getpid(), rand.Text()[:8])
	for _, c := range []struct{ dir, file string }{{v1, "memory.limit_in_bytes"}, {v2, "memory.max"}} {
		dir := filepath.Join(c.dir, name)
		if os.Mkdir(dir, 0o755) != nil {
			continue
		}
		if os.WriteFile(filepath.Join(dir, c.file), []byte(strconv.FormatInt(limit, 10)), 0o644) == nil {
			t.Cleanup(func() {
				harness.Eventually(t, time.Minute, "remove the cgroup", func() error { return os.Remove(dir) })
			})
			return dir
		}
		_ = os.Remove(dir)
	}
	return ""
}

// inCgroup returns a function for harness.Options.Wrap that starts a process in a cgroup.
func inCgroup(dir string) func(*exec.Cmd) {
	return func(cmd *exec.Cmd) {
		script := fmt.Sprintf("echo $$ > %s/cgroup.procs && exec \"$0\" \"$@\"", dir)
		cmd.Args = append([]string{"sh", "-c", script, cmd.Path}, cmd.Args[1:]...)
		cmd.Path = "/bin/sh"
	}
}

// residentPeak returns the peak resident memory (VmHWM) of a process, in bytes.
func residentPeak(t *testing.T, pid int) int64 {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	require.NoError(t, err)
	for line := range strings.Lines(string(b)) {
		if rest, ok := strings.CutPrefix(line, "VmHWM:"); ok {
			kb, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
			require.NoError(t, err)
			return kb << 10
		}
	}
	t.Fatal("no VmHWM")
	return 0
}

var memoryMiB = flag.Int("memory.mib", 16, "size of each of the 64 uploads of the memory test in MiB; CI takes 128")

// TestMemoryOf64Uploads checks that the server stays below 1 GiB of resident memory during 64
// concurrent uploads of -memory.mib each. Where possible, a cgroup enforces the limit.
func TestMemoryOf64Uploads(t *testing.T) {
	const uploads, limit = 64, 1 << 30
	size := int64(*memoryMiB) << 20
	opts := harness.Options{}
	// A cgroup also counts the page cache, but the kernel reclaims that, so the limit effectively
	// applies to resident memory.
	if dir := memoryCgroup(t, limit); dir != "" {
		opts.Wrap = inCgroup(dir)
	}
	n := harness.Start(t, opts)
	bucket := n.Bucket(t)
	block := harness.Noise(5, 1<<20)
	type answer struct {
		i   int
		err error
	}
	answers := make(chan answer, uploads)
	for i := range uploads {
		go func() {
			// On a slow disk, an upload may get SlowDown after a long wait for memory. Real clients retry
			// then, so this one does too.
			c := n.AWS(func(o *s3.Options) {
				o.Retryer = retry.NewStandard(func(o *retry.StandardOptions) { o.MaxAttempts, o.BaseDelay = 5, time.Second })
			})
			_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: aws.String(fmt.Sprintf("u/%02d", i)),
				ContentLength: aws.Int64(size), Body: harness.Repeat(block, size)})
			answers <- answer{i, err}
		}()
	}
	for range uploads {
		a := <-answers
		require.NoError(t, a.err, "upload %d", a.i)
	}
	peak := residentPeak(t, n.Pid())
	t.Logf("peak resident: %d MiB", peak>>20)
	require.Less(t, peak, int64(limit))
	want := sha256.New()
	_, _ = io.Copy(want, harness.Repeat(block, size))
	out, err := n.AWS().GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("u/63")})
	require.NoError(t, err)
	defer func() { _ = out.Body.Close() }()
	got := sha256.New()
	_, err = io.Copy(got, out.Body)
	require.NoError(t, err)
	require.Equal(t, want.Sum(nil), got.Sum(nil))
}

// A low memory limit allows few connections. Clients that keep theirs open must not lock out the
// others, which wait in the accept queue.
func TestClientsBeyondTheConnectionLimitAreServed(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--memory.limit", "64MiB", "--idle-timeout", "1h"}})
	harness.AwaitLog(t, n, "the memory limit is low")
	const clients, limit = 500, 64 << 20 / (192 << 10)
	kept := 0
	for range clients {
		conn, err := net.Dial("tcp", strings.TrimPrefix(n.S3, "http://"))
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
		_, err = io.WriteString(conn, "HEAD / HTTP/1.1\r\nHost: localhost\r\n\r\n")
		require.NoError(t, err)
		resp, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: http.MethodHead})
		require.NoError(t, err)
		if !resp.Close {
			kept++
		}
	}
	require.Greater(t, kept, limit/2)
	require.Less(t, kept, limit)
}

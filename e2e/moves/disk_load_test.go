//go:build e2e

package moves

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// diskLoad writes objects of all size classes, and reads back the acknowledged ones. A test either
// calls write, or has startDiskLoad write at a steady pace in the background.
type diskLoad struct {
	t      *testing.T
	client *s3.Client
	bucket string
	stop   func()

	full     atomic.Bool // if true, a write may fail with 507
	requests atomic.Int64

	mu sync.Mutex // held during each background request; guards acked
	// acked lists the numbers of the objects whose writes were acknowledged.
	acked []int
}

// diskBody returns the body of object i. Its size cycles through an inline, a staged, a replicated
// and two erasure-coded objects. diskLoad encrypts every second object.
func diskBody(i int) []byte {
	return harness.Noise(uint64(i), []int{100, 3000, 20_000, 300_000, 150_001}[i%5])
}

func newDiskLoad(t *testing.T, n *harness.Node) *diskLoad {
	return &diskLoad{t: t, client: n.AWS(harness.Retries), bucket: n.Bucket(t)}
}

func startDiskLoad(t *testing.T, n *harness.Node) *diskLoad {
	l := newDiskLoad(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	l.stop = func() { cancel(); wg.Wait() }
	t.Cleanup(l.stop)
	wg.Go(func() {
		for ; ctx.Err() == nil; harness.Pause(ctx, 120*time.Millisecond) {
			l.whilePaused(func() {
				if err := l.writeAndReadOne(ctx); err != nil && ctx.Err() == nil {
					t.Errorf("%v: %v", time.Now(), err)
				}
			})
		}
	})
	return l
}

// writeAndReadOne writes the next object, and then reads back a random acknowledged one.
func (l *diskLoad) writeAndReadOne(ctx context.Context) error {
	i := int(l.requests.Add(1))
	err := harness.PutMixed(ctx, l.client, l.bucket, fmt.Sprint(i), i, diskBody(i))
	status, _ := harness.Status(err)
	if err == nil {
		l.acked = append(l.acked, i)
	} else if status != http.StatusInsufficientStorage || !l.full.Load() {
		return fmt.Errorf("writing object %d: %w", i, err)
	}
	return l.check(ctx, l.acked[rand.IntN(len(l.acked))])
}

func (l *diskLoad) check(ctx context.Context, i int) error {
	out, err := l.client.GetObject(ctx, &s3.GetObjectInput{Bucket: &l.bucket, Key: new(fmt.Sprint(i))})
	if err != nil {
		return fmt.Errorf("reading object %d: %w", i, err)
	}
	defer out.Body.Close()
	if got, err := io.ReadAll(out.Body); err != nil || !bytes.Equal(got, diskBody(i)) {
		return fmt.Errorf("object %d has other bytes: %v", i, err)
	}
	return nil
}

// write synchronously stores the given number of objects.
func (l *diskLoad) write(objects int) {
	l.t.Helper()
	for range objects {
		require.NoError(l.t, l.writeAndReadOne(l.t.Context()))
	}
}

func (l *diskLoad) checkAll() {
	l.t.Helper()
	for _, i := range l.acked {
		require.NoError(l.t, l.check(l.t.Context(), i))
	}
}

// whilePaused calls f while the background load sends no requests.
func (l *diskLoad) whilePaused(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// await waits until the background load has sent the given number of additional writes.
func (l *diskLoad) await(requests int64) {
	l.t.Helper()
	want := l.requests.Load() + requests
	require.Eventually(l.t, func() bool { return l.requests.Load() > want }, 2*time.Minute, 20*time.Millisecond)
}

func containsAll(text string, parts ...string) error {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return fmt.Errorf("%q is not in %.2000q", part, text)
		}
	}
	return nil
}

func awaitStatus(t *testing.T, n *harness.Node, what string, ok func(health ops.Health, text string) error) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, what, func() error {
		var st ops.StatusAnswer
		err := n.Operate("status", ops.None{}, &st)
		if err == nil {
			err = ok(st.Health, strings.Join(append(st.Reasons, st.Notes...), "\n"))
		}
		if err != nil {
			harness.Pause(t.Context(), 100*time.Millisecond)
		}
		return err
	})
}

// awaitAdvice waits until the reasons and notes of the status contain all the texts.
func awaitAdvice(t *testing.T, n *harness.Node, texts ...string) {
	t.Helper()
	awaitStatus(t, n, "the advice", func(_ ops.Health, text string) error { return containsAll(text, texts...) })
}

func awaitHealthy(t *testing.T, n *harness.Node) {
	t.Helper()
	awaitStatus(t, n, "a healthy store", func(health ops.Health, text string) error {
		if health != ops.Healthy {
			return fmt.Errorf("%s: %s", health, text)
		}
		return nil
	})
}

func awaitDisks(t *testing.T, n *harness.Node, what string, ok func([]ops.Disk) bool) []ops.Disk {
	t.Helper()
	var a ops.DiskListAnswer
	harness.Eventually(t, 2*time.Minute, what, func() error {
		a = ops.DiskListAnswer{}
		if err := n.Operate("disk/list", ops.None{}, &a); err != nil || !ok(a.Disks) {
			harness.Pause(t.Context(), 100*time.Millisecond)
			return fmt.Errorf("%+v: %v", a.Disks, err)
		}
		return nil
	})
	return a.Disks
}

func mustRun(t *testing.T, n *harness.Node, args ...string) string {
	t.Helper()
	r := n.CLI(t, args...)
	require.Zero(t, r.Code, "minikv %s: %+v", args, r)
	return r.Out
}

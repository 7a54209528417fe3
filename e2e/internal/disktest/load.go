// Package disktest prepares and removes the disks of a real minikv process. A [Load] checks that no
// object is lost meanwhile.
package disktest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// Load writes objects of all size classes, and reads back the acknowledged ones. A test either
// calls Write, or has StartLoad write at a steady pace in the background.
type Load struct {
	T      *testing.T
	Client *s3.Client
	Bucket string
	Stop   func()
	random *rand.Rand

	Full     atomic.Bool // if true, a write may fail with 507
	Requests atomic.Int64

	mu sync.Mutex // held during each background request; guards Acked
	// Acked lists the numbers of the objects whose writes were acknowledged.
	Acked []int
}

// Body returns the body of object i. Its size cycles through an inline, a staged, a replicated
// and two erasure-coded objects. Load encrypts every second object.
func Body(i int) []byte {
	return harness.Noise(uint64(i), []int{100, 3000, 20_000, 300_000, 150_001}[i%5])
}

// NewLoad returns a load on a new bucket that writes only when Write is called.
func NewLoad(t *testing.T, n *harness.Node) *Load {
	return &Load{T: t, Client: n.AWS(harness.Retries), Bucket: n.Bucket(t), random: testenv.Rand(t)}
}

// StartLoad returns a load on a new bucket that writes in the background until Stop is called.
func StartLoad(t *testing.T, n *harness.Node) *Load {
	l := NewLoad(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	l.Stop = func() { cancel(); wg.Wait() }
	t.Cleanup(l.Stop)
	wg.Go(func() {
		for ; ctx.Err() == nil; harness.Pause(ctx, 120*time.Millisecond) {
			l.WhilePaused(func() {
				if err := l.writeAndReadOne(ctx); err != nil && ctx.Err() == nil {
					t.Errorf("%v: %v", time.Now(), err)
				}
			})
		}
	})
	return l
}

// writeAndReadOne writes the next object, and then reads back a random acknowledged one.
func (l *Load) writeAndReadOne(ctx context.Context) error {
	i := int(l.Requests.Add(1))
	err := harness.PutMixed(ctx, l.Client, l.Bucket, fmt.Sprint(i), i, Body(i))
	status, _ := harness.Status(err)
	if err == nil {
		l.Acked = append(l.Acked, i)
	} else if status != http.StatusInsufficientStorage || !l.Full.Load() {
		return fmt.Errorf("writing object %d: %w", i, err)
	}
	return l.Check(ctx, l.Acked[l.random.IntN(len(l.Acked))])
}

// Check reads object i and compares its bytes.
func (l *Load) Check(ctx context.Context, i int) error {
	out, err := l.Client.GetObject(ctx, &s3.GetObjectInput{Bucket: &l.Bucket, Key: new(fmt.Sprint(i))})
	if err != nil {
		return fmt.Errorf("reading object %d: %w", i, err)
	}
	defer out.Body.Close()
	got, err := io.ReadAll(out.Body)
	if err != nil {
		return fmt.Errorf("reading the body of object %d: %w", i, err)
	}
	if !bytes.Equal(got, Body(i)) {
		return fmt.Errorf("object %d has other bytes", i)
	}
	return nil
}

// Write synchronously stores the given number of objects.
func (l *Load) Write(objects int) {
	l.T.Helper()
	for range objects {
		require.NoError(l.T, l.writeAndReadOne(l.T.Context()))
	}
}

// CheckAll requires that every acknowledged object is intact.
func (l *Load) CheckAll() {
	l.T.Helper()
	for _, i := range l.Acked {
		require.NoError(l.T, l.Check(l.T.Context(), i))
	}
}

// WhilePaused calls f while the background load sends no requests.
func (l *Load) WhilePaused(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// Await waits until the background load has sent the given number of additional writes.
func (l *Load) Await(requests int64) {
	l.T.Helper()
	want := l.Requests.Load() + requests
	require.Eventually(l.T, func() bool { return l.Requests.Load() > want }, 2*time.Minute, 20*time.Millisecond)
}

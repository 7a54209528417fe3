//go:build e2e

package space

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
	"minikv/internal/throttle"
)

const (
	mib     = 1 << 20
	clients = 8
)

var (
	mixedSizes = []int{70_000, 200_000, 1_000_000, 3_000_000, 8_000_000}
	noise      = harness.Noise(1, 16*mib)
)

// churn is a bucket whose objects are overwritten at random, so that its live data stays constant.
type churn struct {
	t       *testing.T
	node    *harness.Node
	client  *s3.Client
	bucket  string
	random  *rand.Rand
	objects [][]byte // the current content of each
	rate    int64    // limits the bytes per second of overwrites, unless it is 0
}

// singleAttempt makes every refusal fail the request, and saves the client's hashing.
func singleAttempt(o *s3.Options) {
	o.Retryer = aws.NopRetryer{}
	o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
	o.APIOptions = append(o.APIOptions, v4.SwapComputePayloadSHA256ForUnsignedPayloadMiddleware)
}

// fill stores live bytes in objects of the given sizes.
func fill(t *testing.T, n *harness.Node, live int64, sizes []int) *churn {
	c := &churn{t: t, node: n, client: n.AWS(singleAttempt), bucket: n.Bucket(t), random: testenv.Rand(t)}
	for left := live; left > 0; {
		size := min(int64(sizes[len(c.objects)%len(sizes)]), left)
		c.objects = append(c.objects, noise[:size])
		left -= size
	}
	require.NoError(t, c.eachObject(c.put))
	return c
}

func (c *churn) eachObject(do func(i int) error) error {
	group, ctx := errgroup.WithContext(c.t.Context())
	group.SetLimit(clients)
	for i := 0; i < len(c.objects) && ctx.Err() == nil; i++ {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}

func (c *churn) put(i int) error {
	c.objects[i] = noise[c.random.IntN(mib):][:len(c.objects[i])]
	return harness.PutKey(c.t.Context(), c.client, c.bucket, fmt.Sprint(i), c.objects[i])
}

// overwrite replaces objects until it has written total bytes, or ctx ends.
func (c *churn) overwrite(ctx context.Context, total int64) error {
	var written atomic.Int64
	began, limit := time.Now(), throttle.New(nil, c.rate)
	group, ctx := errgroup.WithContext(ctx)
	for client := range clients {
		group.Go(func() error {
			for written.Load() < total && ctx.Err() == nil {
				i := c.random.IntN(len(c.objects)/clients)*clients + client
				size := int64(len(c.objects[i]))
				if err := c.put(i); err != nil {
					return err
				}
				written.Add(size)
				_ = limit.Did(ctx, size) // fails only when ctx has ended
			}
			return nil
		})
	}
	err := group.Wait()
	c.t.Logf("overwrote %d MiB in %v", written.Load()/mib, time.Since(began).Round(time.Second))
	return err
}

// check compares every object, and requires a sound store.
func (c *churn) check() {
	require.NoError(c.t, c.eachObject(func(i int) error {
		if !bytes.Equal(harness.Get(c.t, c.client, c.bucket, fmt.Sprint(i)), c.objects[i]) {
			return fmt.Errorf("object %d differs", i)
		}
		return nil
	}))
	harness.Eventually(c.t, time.Minute, "a sound store", func() error {
		if ran := c.node.CLI(c.t, "verify", "--deep"); ran.Code != 0 {
			return fmt.Errorf("%s%s", ran.Out, ran.Err)
		}
		return nil
	})
}

// filmBytes is more than a gateway and the connection read ahead.
const filmBytes = 48 * mib

// slowDownload begins to download an object, and deletes it. The returned function reads the rest.
func slowDownload(t *testing.T, n *harness.Node) (finish func()) {
	client, bucket, film := n.AWS(), n.Bucket(t), harness.Noise(2, filmBytes)
	require.NoError(t, harness.PutKey(t.Context(), client, bucket, "film", film))
	require.Zero(t, n.CLI(t, "undo", "set", bucket, "off").Code)
	response, err := client.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: new("film")})
	require.NoError(t, err)
	_, err = client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: new("film")})
	require.NoError(t, err)
	slow, hurry := context.WithCancel(t.Context())
	var got bytes.Buffer
	ended := make(chan error, 1)
	go func() {
		defer response.Body.Close()
		for {
			if _, err := io.CopyN(&got, response.Body, 20_000); err != nil {
				ended <- err
				return
			}
			harness.Pause(slow, 100*time.Millisecond)
		}
	}()
	return func() {
		hurry()
		require.ErrorIs(t, <-ended, io.EOF)
		require.True(t, bytes.Equal(film, got.Bytes()))
	}
}

// TestOverwritesOnNearlyFullDisk is a small case of TestOldStore.
func TestOverwritesOnNearlyFullDisk(t *testing.T) {
	n := harness.Start(t, harness.Options{Data: smallDisk(t, "600m")})
	c := fill(t, n, 480*mib-filmBytes, mixedSizes)
	finish := slowDownload(t, n)
	require.NoError(t, c.overwrite(t.Context(), 900*mib))
	finish()
	n.Kill()
	n.Run()
	c.check()
}

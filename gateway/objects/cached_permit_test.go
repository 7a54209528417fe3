package objects

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// partitionedCluster simulates a gateway that cannot reach its cluster. While cut is set, volume
// writes hang and metadata reads fail after a delay.
type partitionedCluster struct {
	Metadata
	*memVolume
	cut bool
}

func (c *partitionedCluster) Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	if c.cut {
		time.Sleep(6 * time.Second) // fake time in the synctest bubble
		return nil, errs.E("", errs.Unavailable, "no coordinator answers")
	}
	return c.Metadata.Read(ctx, q)
}

func (c *partitionedCluster) Volume(n uint32) (Volume, bool) { return c, n == 1 }

func (c *partitionedCluster) Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (bool, error) {
	if c.cut {
		<-ctx.Done()
		return false, ctx.Err()
	}
	return c.memVolume.Prepare(ctx, id, ep, data)
}

// A write with a cached permit reports an unreachable cluster only bucketCacheTTL later than a
// write that reads the bucket first.
func TestWriteWithCachedPermitDetectsUnreachableCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &partitionedCluster{Metadata: newFakeMeta(1 << 20), memVolume: newMemVolume()}
		o := New(c, c, Options{})
		defer o.Close()
		put := func() error {
			p, err := o.Allow(t.Context(), ownerAsk(iam.PutObject, "k"))
			require.NoError(t, err)
			_, err = o.Put(t.Context(), PutRequest{Permit: p, Body: bodyOf(pattern(100, 1))})
			return err
		}
		require.NoError(t, put())
		require.NoError(t, put())
		c.cut = true
		began := time.Now()
		err := put()
		require.True(t, errs.Is(err, errs.Unavailable), err)
		require.ErrorContains(t, err, "no coordinator answers")
		require.Equal(t, bucketCacheTTL+6*time.Second, time.Since(began))
	})
}

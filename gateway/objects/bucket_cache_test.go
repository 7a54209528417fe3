package objects

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

// slowMeta responds to a bucket query after a delay, with the row as it was when the query arrived.
type slowMeta struct {
	Metadata
	row  *metapb.BucketRow
	late time.Duration
}

func (m *slowMeta) Read(context.Context, *metapb.Query) (*metapb.Answer, error) {
	row, late := m.row, m.late
	time.Sleep(late) // fake time in the synctest bubble
	return &metapb.Answer{A: &metapb.Answer_Bucket{Bucket: row}}, nil
}

// A slow response does not replace the cached row from a later query, and its time in the cache
// counts from when its query was sent.
func TestCachedBucketAgesFromStartOfQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before, after := &metapb.BucketRow{Id: []byte("before")}, &metapb.BucketRow{Id: []byte("after")}
		m := &slowMeta{row: before, late: 900 * time.Millisecond}
		o := &Objects{meta: m}
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, err := o.bucket(t.Context(), "b")
			require.NoError(t, err)
		}()
		synctest.Wait()
		time.Sleep(100 * time.Millisecond)
		m.row, m.late = after, 0
		_, err := o.bucket(t.Context(), "b")
		require.NoError(t, err)
		<-done
		require.Same(t, after, o.buckets.get("b"))
		time.Sleep(300 * time.Millisecond)
		require.Nil(t, o.buckets.get("b"))

		m.late = bucketCacheTTL
		_, err = o.bucket(t.Context(), "b")
		require.NoError(t, err)
		require.Nil(t, o.buckets.get("b"))
	})
}

package objects

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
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

// A steady client of a far leader waits for the bucket's row only once. With a near leader, nothing
// is read in the background.
func TestCachedBucketIsRefreshedAhead(t *testing.T) {
	for late, misses := range map[time.Duration]int{0: 5, 200 * time.Millisecond: 1} {
		synctest.Test(t, func(t *testing.T) {
			o := &Objects{meta: &slowMeta{row: theBucket, late: late}}
			missed := 0
			for range 50 {
				p, err := o.Allow(t.Context(), ownerAsk(iam.DeleteObject, "k"))
				require.NoError(t, err)
				if !p.cached {
					missed++
				}
				time.Sleep(bucketCacheTTL / 10)
			}
			o.buckets.refreshing.Wait()
			require.Equal(t, misses, missed)
		})
	}
}

// A cached row neither allows nor refuses a DELETE that the current row decides otherwise.
func TestDeleteWithStaleCachedBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t, 1000, Options{})
		w.meta.before = func(_ int, cmd *metapb.Command) (*metapb.Result, error) {
			if string(cmd.GetDeleteObjects().Bucket.Id) != string(w.meta.bucket.Id) {
				return nil, errs.E("fake.Do", errs.StaleBucket, "")
			}
			deleted := &metapb.DeleteResults{Results: []*metapb.DeleteResult{{}}}
			return &metapb.Result{Value: &metapb.Result_Deletes{Deletes: deleted}}, nil
		}
		remove := func(ask Ask) (*metapb.DeleteResults, error) {
			p, err := w.Allow(t.Context(), ask)
			require.NoError(t, err)
			return w.Delete(t.Context(), p, []*metapb.DeleteKey{{Key: "k"}})
		}
		ask := ownerAsk(iam.DeleteObject, "k")
		for range 3 {
			_, err := remove(ask)
			require.NoError(t, err)
		}
		require.Len(t, w.meta.queries, 1)

		refusing, checks := ask, 0
		refusing.Expect = func(string) error { // simulates a cached policy that refuses only the key's conditions
			if checks++; checks == 2 {
				return errs.E("test", errs.AccessDenied, "stale")
			}
			return nil
		}
		res, err := remove(refusing)
		require.NoError(t, err)
		require.False(t, res.Results[0].Failed)
		require.Len(t, w.meta.queries, 2)

		w.meta.bucket = &metapb.BucketRow{Id: []byte("new"), Name: "b", Owner: "another"}
		_, err = remove(ask)
		require.Equal(t, errs.AccessDenied, errs.KindOf(err))
	})
}

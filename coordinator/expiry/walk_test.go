package expiry

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/meta/lifecycle"
	"minikv/proto/metapb"
)

// busyStore is fake metadata with a long deletion queue and one bucket that has lifecycle rules.
type busyStore struct{ proposed int }

func (s *busyStore) Propose(context.Context, *metapb.Command) (*metapb.Result, error) {
	s.proposed++
	return &metapb.Result{}, nil
}

func (*busyStore) Read(_ context.Context, q *metapb.Query) (*metapb.Answer, error) {
	switch {
	case q.GetStats() != nil:
		return &metapb.Answer{A: &metapb.Answer_Stats{Stats: &metapb.StatsAnswer{Queued: 10_000_000}}}, nil
	case q.GetListBuckets() != nil && q.GetListBuckets().After == "":
		return &metapb.Answer{A: &metapb.Answer_ListBuckets{ListBuckets: &metapb.ListBucketsAnswer{
			Buckets: []*metapb.BucketRow{{Name: "b", Expires: true}},
		}}}, nil
	}
	return &metapb.Answer{}, nil
}

func TestRulesRunDespiteLongDeletionQueue(t *testing.T) {
	s := new(busyStore)
	w := &Walker{Metadata: s, Day: lifecycle.Day(24 * time.Hour)}
	_, err := w.Step(t.Context(), time.Now())
	require.NoError(t, err)
	require.Equal(t, 1, s.proposed)
}

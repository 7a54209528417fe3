package convert

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// runningConversion is the metadata of a store that converts 100 bytes per second.
type runningConversion struct {
	metadata.Store
	commands int
}

func (*runningConversion) RefreshLayout(context.Context) error { return nil }

func (*runningConversion) Layout() *metapb.Layout {
	return &metapb.Layout{Cluster: &metapb.ClusterRow{Level: object.LevelFloor}}
}

func (*runningConversion) Read(context.Context, *metapb.Query) (*metapb.Answer, error) {
	workers := &metapb.WorkersAnswer{Conversion: &metapb.ConversionRow{Limit: 100}}
	return &metapb.Answer{A: &metapb.Answer_Workers{Workers: workers}}, nil
}

func (m *runningConversion) Do(context.Context, *metapb.Command) (*metapb.Result, error) {
	m.commands++
	return new(metapb.Result), nil
}

func TestResumeInterruptsARunningConversionOnlyForANewLimit(t *testing.T) {
	for limit, commands := range map[*uint64]int{nil: 0, new(uint64(100)): 0, new(uint64(0)): 1} {
		meta := new(runningConversion)
		_, err := New(meta, nil, nil, 0, 0).resume(t.Context(), &ops.ConvertResumeRequest{BytesPerSecond: limit}, nil)
		require.NoError(t, err)
		require.Equal(t, commands, meta.commands)
	}
}

// missingBucket is the metadata of a store that lacks the bucket of every query.
type missingBucket struct{ runningConversion }

func (*missingBucket) Read(context.Context, *metapb.Query) (*metapb.Answer, error) {
	return nil, errs.E("", errs.NoSuchBucket, "there is no such bucket")
}

func TestPlanReportsNoProgressAfterAFailedRead(t *testing.T) {
	progress := func(event any) error {
		t.Errorf("unexpected progress: %+v", event)
		return nil
	}
	_, err := New(new(missingBucket), nil, nil, 0, 0).plan(t.Context(), &ops.ConvertPlanRequest{Bucket: "none"}, progress)
	require.Equal(t, errs.NoSuchBucket, errs.KindOf(err))
}

package clusterops

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

type viewWithoutWorkers struct{ View }

func (viewWithoutWorkers) Workers(context.Context) ([]*metapb.WorkerRow, error) {
	return nil, context.DeadlineExceeded
}

func TestStatusSaysThatTheLDAPReportWasNotRead(t *testing.T) {
	layout := &metapb.Layout{Cluster: &metapb.ClusterRow{Level: object.LevelFloor}}
	round := lastLDAPRound(t.Context(), viewWithoutWorkers{}, layout)

	var gateway ops.StatusAnswer
	describeLDAP(&gateway, round, true)
	require.Len(t, gateway.Problems, 1)
	require.Equal(t, ops.ProblemLDAPUserUnreadable.Code, gateway.Problems[0].Code)
	require.Contains(t, gateway.Problems[0].Message, "cannot check")

	other := ops.StatusAnswer{Counts: new(ops.StatusCounts)}
	describeLDAP(&other, round, false)
	require.Empty(t, other.Problems)
	require.Len(t, other.Notes, 1)
}

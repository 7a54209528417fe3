//go:build e2e && long

package storage

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// TestStagingWithoutVolumes checks that while all volumes are down, objects are staged up to
// staging.backlog and stay readable. After the mover's gateway and the leader are killed, another
// gateway must move them.
func TestStagingWithoutVolumes(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: 3, Volumes: 3, Gateways: 2, Args: []string{"--staging.backlog", "16KiB", "--shards", "24"}})
	g := f.Gateways()[0]
	s := newSmallObjects(t, g)
	for _, v := range f.Volumes() {
		v.Kill()
	}
	s.mustPut(g, 4096, 4096, 4096, 4096)
	_, err := s.put(g, 4096)
	require.ErrorContains(t, err, "503", "the backlog is full")
	_, err = g.AWS(func(o *s3.Options) { o.Retryer = aws.NopRetryer{} }).CopyObject(t.Context(),
		&s3.CopyObjectInput{Bucket: &s.bucket, Key: new("copy"), CopySource: new(s.bucket + "/key-0")})
	require.ErrorContains(t, err, "503", "a copy does not add to it")
	s.mustPut(g, 100)
	st := harness.StatusShows(t, g, "the mover's failure", func(st ops.StatusAnswer) bool { return len(st.FailingWorkers) == 1 })
	require.EqualValues(t, 16<<10, st.Counts.StagedBytes)
	require.Contains(t, strings.Join(st.Reasons, "\n"), "staged objects cannot be moved")
	s.check(g)

	holder := f.Nodes[st.FailingWorkers[0].Node]
	if holder == g {
		g = f.Gateways()[1]
	}
	holder.Kill()
	leader := f.Leader()
	leader.Kill()
	for _, n := range append(f.Volumes(), leader) {
		require.NoError(t, n.Launch())
	}
	harness.StatusShows(t, g, "no staged object", func(st ops.StatusAnswer) bool {
		return st.Counts != nil && st.Counts.StagedObjects == 0 && len(st.FailingWorkers) == 0
	})
	holder.Run()
	require.EqualValues(t, 1, awaitMoved(t, g).InlineObjects)
	s.check(g)
	operator.RequireIntact(t, g)
}

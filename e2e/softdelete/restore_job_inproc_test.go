//go:build !e2e

package softdelete

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

// A quota blocks the restore job after its first step, so that the leader is always killed in the
// middle of the job.
func TestRestoreJobSurvivesLossOfLeader(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const bucket = "bucket"
		network := new(memnet.Network)
		cluster, client := inproc.StartCluster(t, network, 3), network.NewHost().Client()
		leader, follower := site.LeaderOf(t, cluster)
		s, objects := site.At(follower, client), site.Numbered("key", 1010) // one step of a restore job handles 1,000 objects
		objects["large"] = site.BodyOf(5 << 20)
		site.CreateBucket(t, s.S3, bucket)
		s.PutAll(t, bucket, objects)
		s.Remove(t, bucket, s.Keys(t, bucket)...)

		s.LimitObjects(t, bucket, len(objects)-1)
		id := site.Only(t, site.Do(t, s, ops.UndoRestore, &ops.RestoreRequest{Bucket: bucket, Undelete: true}).Jobs).ID
		halfway := s.AwaitRestore(t, id, "waiting").Counts.Undeleted
		require.NotZero(t, halfway)
		require.Len(t, s.Keys(t, bucket), int(halfway))

		site.Kill(t, cluster, leader)
		s.LimitObjects(t, bucket, 0)
		job := s.AwaitRestore(t, id, "done")
		require.EqualValues(t, len(objects), job.Counts.Undeleted)
		require.Zero(t, job.Counts.Conflicts)
		s.RequireContents(t, bucket, objects)
	})
}

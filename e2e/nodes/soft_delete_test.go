package nodes

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/internal/ops"
)

// A quota blocks the restore job after its first step, so that the leader is always killed in the
// middle of the job.
func TestRestoreJobSurvivesLossOfLeader(t *testing.T) {
	t.Parallel()
	const bucket = "bucket"
	network := new(memnet.Network)
	cluster, client := inproc.StartCluster(t, network, 3), network.NewHost().Client()
	leader, follower := leaderOf(t, cluster)
	s, objects := siteAt(follower, client), numbered("key", 1010) // one step of a restore job handles 1,000 objects
	objects["large"] = bodyOf(5 << 20)
	createBucket(t, s.s3, bucket)
	s.putAll(t, bucket, objects)
	s.remove(t, bucket, s.keys(t, bucket)...)

	s.limitObjects(t, bucket, len(objects)-1)
	id := only(t, do(t, s, ops.UndoRestore, &ops.RestoreRequest{Bucket: bucket, Undelete: true}).Jobs).ID
	halfway := s.awaitRestore(t, id, "waiting").Counts.Undeleted
	require.NotZero(t, halfway)
	require.Len(t, s.keys(t, bucket), int(halfway))

	kill(t, cluster, leader)
	s.limitObjects(t, bucket, 0)
	job := s.awaitRestore(t, id, "done")
	require.EqualValues(t, len(objects), job.Counts.Undeleted)
	require.Zero(t, job.Counts.Conflicts)
	s.requireContents(t, bucket, objects)
}

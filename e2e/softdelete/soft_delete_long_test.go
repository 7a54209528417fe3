//go:build e2e && long

package softdelete

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

// TestUndoSpaceLimit checks that when the history exceeds soft-delete.limit, deletes evict no kept
// objects, and a write evicts about as many bytes as it adds.
func TestUndoSpaceLimit(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--soft-delete.limit=20KiB"}})
	bucket, c, body := n.Bucket(t), n.AWS(), strings.Repeat("x", 10<<10)
	for i := range 8 {
		s3test.PutAll(t, c, bucket, map[string]string{fmt.Sprint(i): body})
	}
	s3test.DeleteAll(t, c, bucket, strings.Fields("0 1 2 3 4 5 6 7")...)
	nextSecond(t)
	// Give the leader time to check the space limit.
	nextSecond(t)
	require.EqualValues(t, 8, operator.RunJSON[ops.UndoStatusAnswer](t, n, "undo", "status", bucket).Buckets[0].Objects)
	s3test.PutAll(t, c, bucket, map[string]string{"new": body + body + body})
	st := harness.StatusShows(t, n, "a shorter period", func(st ops.StatusAnswer) bool { return st.SoftDelete != nil && st.SoftDelete.Shortened == 1 })
	require.Contains(t, strings.Join(st.Notes, "\n"), "cut the soft delete period")
	require.Contains(t, operator.Run(t, n, 8, "undelete", bucket+"/0", "--yes"), "lack of space has pushed out")
	require.Contains(t, operator.Run(t, n, 0, "undelete", bucket, "--yes"), "lack of space has pushed out")
	require.Equal(t, strings.Fields("3 4 5 6 7 new"), harness.ListKeys(t, c, bucket))
}

func TestMassRestoreIsFasterThanTheDeletes(t *testing.T) {
	const objects = 300_000
	n := harness.Start(t, harness.Options{Args: []string{"--rest-bucket=mass"}})
	key, then, deletes := massDelete(t, n, objects)
	began := time.Now()
	a := operator.RunJSON[ops.RestoreJobs](t, n, "undo", "restore", "mass", "--to", then, "--key", key, "--yes")
	took := time.Since(began)
	t.Logf("the deletes took %v, and the restore %v", deletes, took)
	require.Less(t, took, deletes)
	requireMassRestored(t, n, objects, a.Jobs[0])
}

// TestMassRestoreSurvivesLeaderCrash kills the leader, which runs the restore job, while a quota
// blocks the job partway through. The next leader must finish the job.
func TestMassRestoreSurvivesLeaderCrash(t *testing.T) {
	t.Parallel()
	const objects = 30_000
	leader, followers := harness.StartCluster(t, 3, nil, "--rest-bucket=mass").Roles()
	n := followers[0]
	key, then, _ := massDelete(t, n, objects)
	operator.Run(t, n, 0, "quota", "set", "mass", "--objects", fmt.Sprint(objects-objects/20))
	require.Contains(t, operator.Run(t, n, 8, "undo", "restore", "mass", "--to", then, "--key", key, "--yes"), "is waiting: 1000 undeleted")
	leader.Kill()
	operator.Run(t, n, 0, "quota", "set", "mass", "--objects", fmt.Sprint(objects))
	var job ops.RestoreJob
	harness.Eventually(t, time.Minute, "the end of the job", func() error {
		if job = operator.RunJSON[ops.RestoreJobs](t, n, "undo", "jobs").Jobs[0]; job.State != "done" {
			return fmt.Errorf("%+v", job)
		}
		return nil
	})
	requireMassRestored(t, n, objects, job)
}

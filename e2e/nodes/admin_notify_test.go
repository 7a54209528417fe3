package nodes

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

func (x *adminSuite) notifications(t *testing.T) {
	targets := do(t, x.site, ops.NotifyTargets, nil)
	target := only(t, targets.Targets)
	require.Equal(t, hookName, target.Name)
	require.ElementsMatch(t, namesOf(running(x.cluster)), target.Gateways)
	require.Equal(t, []string{x.killed.Name}, missingNames(targets.Missing))

	results := do(t, x.site, ops.NotifyTest, &ops.NotifyTestRequest{Target: hookName}).Results
	require.Len(t, results, 3)
	require.Equal(t, x.killed.Name, only(t, filter(results, func(r ops.NotifyTestResult) bool { return r.Error != "" })).Gateway)
	require.EqualValues(t, 2, x.hook.tests.Load())
}

func (x *adminSuite) workers(t *testing.T) {
	const bucket = "notifying"
	q := &ops.WorkerRequest{Bucket: bucket, Worker: "notify/" + hookName + ":webhook"}
	worker := func(ok func(ops.BucketWorker) bool) *ops.WorkersAnswer {
		t.Helper()
		return await(t, x.site, ops.WorkerList, q, func(a *ops.WorkersAnswer) bool { return ok(only(t, a.Workers)) })
	}
	idle := func(w ops.BucketWorker) bool { return w.LagChanges == 0 && w.Error == "" }
	x.createNotifyingBucket(t, bucket)

	x.hook.failing.Store(true)
	put(t, x.s3, bucket, "skipped", nil)
	require.Equal(t, "skipped", only(t, worker(func(w ops.BucketWorker) bool { return w.Error != "" }).Oldest).Key)
	require.EqualValues(t, 1, do(t, x.site, ops.WorkerSkip, q).Changes)
	require.EqualValues(t, 1, worker(idle).Workers[0].Skipped)

	// These changes exceed changes.limit.
	x.putAll(t, bucket, numbered(strings.Repeat("k", 1000), 80))
	worker(func(w ops.BucketWorker) bool { return w.Lost > 0 })
	x.hook.failing.Store(false)
	put(t, x.s3, bucket, "delivered", nil)
	x.hook.await(t, "delivered", 1)
	lost := worker(idle).Workers[0].Lost
	require.Empty(t, x.hook.received("skipped"))
	require.Equal(t, lost, do(t, x.site, ops.WorkerAcknowledge, q).Changes)
	require.Zero(t, worker(idle).Workers[0].Lost)
}

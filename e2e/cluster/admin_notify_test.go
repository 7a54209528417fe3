//go:build !e2e

package cluster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

func (x *adminSuite) notifications(t *testing.T) {
	targets := site.Do(t, x.Site, ops.NotifyTargets, nil)
	target := site.Only(t, targets.Targets)
	require.Equal(t, hookName, target.Name)
	require.ElementsMatch(t, site.NamesOf(site.Running(x.cluster)), target.Gateways)
	require.Equal(t, []string{x.killed.Name}, missingNames(targets.Missing))

	results := site.Do(t, x.Site, ops.NotifyTest, &ops.NotifyTestRequest{Target: hookName}).Results
	require.Len(t, results, 3)
	require.Equal(t, x.killed.Name, site.Only(t, site.Filter(results, func(r ops.NotifyTestResult) bool { return r.Error != "" })).Gateway)
	require.EqualValues(t, 2, x.hook.tests.Load())
}

func (x *adminSuite) workers(t *testing.T) {
	const bucket = "notifying"
	q := &ops.WorkerRequest{Bucket: bucket, Worker: "notify/" + hookName + ":webhook"}
	worker := func(ok func(ops.BucketWorker) bool) *ops.WorkersAnswer {
		t.Helper()
		return site.Await(t, x.Site, ops.WorkerList, q, func(a *ops.WorkersAnswer) bool { return ok(site.Only(t, a.Workers)) })
	}
	idle := func(w ops.BucketWorker) bool { return w.LagChanges == 0 && w.Error == "" }
	createNotifyingBucket(t, x.Site, bucket)

	x.hook.failing.Store(true)
	site.Put(t, x.S3, bucket, "skipped", nil)
	require.Equal(t, "skipped", site.Only(t, worker(func(w ops.BucketWorker) bool { return w.Error != "" }).Oldest).Key)
	require.EqualValues(t, 1, site.Do(t, x.Site, ops.WorkerSkip, q).Changes)
	require.EqualValues(t, 1, worker(idle).Workers[0].Skipped)

	// These changes exceed changes.limit.
	x.PutAll(t, bucket, site.Numbered(strings.Repeat("k", 1000), 80))
	worker(func(w ops.BucketWorker) bool { return w.Lost > 0 })
	x.hook.failing.Store(false)
	site.Put(t, x.S3, bucket, "delivered", nil)
	x.hook.await(t, "delivered", 1)
	lost := worker(idle).Workers[0].Lost
	require.Empty(t, x.hook.received("skipped"))
	require.Equal(t, lost, site.Do(t, x.Site, ops.WorkerAcknowledge, q).Changes)
	require.Zero(t, worker(idle).Workers[0].Lost)
}

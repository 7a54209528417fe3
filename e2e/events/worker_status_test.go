//go:build e2e && long

package events

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

// TestWorkersShowFailuresAndLosses checks I18. While a notification target refuses a change, the
// store is degraded until the operator skips that change. Changes that the feed drops because of
// its limits are counted as lost until the operator acknowledges the loss.
func TestWorkersShowFailuresAndLosses(t *testing.T) {
	var taken sync.Map
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if _, key, _ := strings.Cut(string(body), `"key":"`); strings.HasPrefix(key, "bad") {
			w.WriteHeader(http.StatusBadRequest)
		} else {
			taken.Store(strings.Split(key, `"`)[0], true)
		}
	}))
	defer hook.Close()
	n := harness.Start(t, harness.Options{
		Args: []string{"--changes.limit=8KiB", "--reach.allow=127.0.0.0/8"},
		Env:  map[string]string{"MINIKV_NOTIFY_TARGETS": fmt.Sprintf("[{name: hook, type: webhook, url: %q}]", hook.URL)},
	})
	c := n.AWS()
	_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new("inbox")})
	require.NoError(t, err)
	_, err = c.PutBucketNotificationConfiguration(t.Context(), &s3.PutBucketNotificationConfigurationInput{
		Bucket: new("inbox"), NotificationConfiguration: &types.NotificationConfiguration{QueueConfigurations: []types.QueueConfiguration{{
			QueueArn: new("arn:minio:sqs::hook:webhook"), Events: []types.Event{"s3:ObjectCreated:*"},
		}}},
	})
	require.NoError(t, err)
	await := func(what string, health ops.Health, wanted func(ops.BucketWorker) bool) ops.BucketWorker {
		t.Helper()
		return harness.StatusShows(t, n, what, func(st ops.StatusAnswer) bool {
			return len(st.BucketWorkers) == 1 && wanted(st.BucketWorkers[0]) && st.Health == health
		}).BucketWorkers[0]
	}
	inStep := func(w ops.BucketWorker) bool { return w.LagChanges == 0 && w.Error == "" }
	metric := func(name string, w ops.BucketWorker) float64 {
		return harness.Metric(t, n, fmt.Sprintf(`%s{bucket="inbox",worker=%q}`, name, w.Worker))
	}

	s3test.PutAll(t, c, "inbox", map[string]string{"bad": "x"})
	s3test.PutAll(t, c, "inbox", map[string]string{"good": "x"})
	w := await("the failure", ops.Degraded, func(w ops.BucketWorker) bool { return w.Error != "" && w.LagChanges == 2 })
	require.Equal(t, []float64{1, 2}, []float64{metric("minikv_worker_failing", w), metric("minikv_worker_lag_changes", w)})
	require.Positive(t, metric("minikv_worker_lag_seconds", w))
	require.Regexp(t, `\ninbox +`+w.Worker+` +\S+ +2 +\d+s +0 +0 +.*400`, operator.Run(t, n, 8, "status"))
	require.Regexp(t, `^skipped 1 change\ninbox to \S+: the first skipped change was of the key bad, at .*\n$`,
		operator.Run(t, n, 0, "worker", "skip", "inbox", w.Worker))
	require.EqualValues(t, 1, await("the skip", ops.Healthy, inStep).Skipped)
	_, arrived := taken.Load("good")
	require.True(t, arrived)

	const refused = 100
	for i := range refused {
		s3test.PutAll(t, c, "inbox", map[string]string{fmt.Sprint("bad", i): "x"})
	}
	await("the loss to changes.limit", ops.Degraded, func(w ops.BucketWorker) bool {
		return w.Lost > 0 && w.Lost+w.LagChanges == refused && harness.Metric(t, n, "minikv_feed_bytes") <= 8<<10
	})
	require.NoError(t, n.Stop())
	n.Set("--changes.unsent=1s")
	n.Run()
	w = await("the loss to changes.unsent", ops.Degraded, inStep)
	require.Equal(t, []float64{refused, refused}, []float64{float64(w.Lost), metric("minikv_worker_lost_changes", w)})
	require.Contains(t, operator.Run(t, n, 8, "status"), "minikv worker ack inbox")
	require.Equal(t, "acknowledged the loss of 100 changes\n", operator.Run(t, n, 0, "worker", "ack", "inbox"))
	await("the acknowledgement", ops.Healthy, inStep)
}

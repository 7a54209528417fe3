//go:build e2e

package backup

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestOnlyResumeLetsARestoredStoreNotify(t *testing.T) {
	t.Parallel()
	var events atomic.Int64
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { events.Add(1) }))
	t.Cleanup(hook.Close)
	r := inDirectory(t)
	r.env = map[string]string{
		"MINIKV_REACH_ALLOW":    "127.0.0.1",
		"MINIKV_NOTIFY_TARGETS": fmt.Sprintf("[{name: hook, type: webhook, url: %q}]", hook.URL),
	}
	n := r.newStore()
	createBucket(t, n.AWS(), "photos", false)
	backUp(t, n)
	require.NoError(t, n.Stop())

	n = r.serve(r.restore(), eagerCollection...)
	rules := []types.QueueConfiguration{{QueueArn: new("arn:minio:sqs::hook:webhook"), Events: []types.Event{"s3:ObjectCreated:*"}}}
	succeeds(t)(n.AWS().PutBucketNotificationConfiguration(t.Context(), &s3.PutBucketNotificationConfigurationInput{
		Bucket: new("photos"), NotificationConfiguration: &types.NotificationConfiguration{QueueConfigurations: rules},
	}))
	assert.Zero(t, events.Swap(0), "saving a rule")

	tested := n.CLI(t, "notify", "test", "hook")
	assert.NotZero(t, tested.Code)
	assert.Contains(t, tested.Out+tested.Err, "minikv resume")
	assert.Zero(t, events.Swap(0), "notify test")

	put(t, n, "photos", "new", []byte("new"))
	run(t, n, 0, "compact", "--unnamed")
	awaitCollection(t, n)
	status, _ := harness.StatusOf(t, n)
	require.False(t, status.CollectionPaused)
	require.Contains(t, fmt.Sprint(status.Notes), "contacts no standby")
	require.Zero(t, events.Load(), "compact --unnamed")

	run(t, n, 0, "resume", "--yes")
	await(t, "the waiting event", func() bool { return events.Load() > 0 })
}

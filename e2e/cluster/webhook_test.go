//go:build !e2e

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
)

const (
	hookName = "hook"
	hookARN  = "arn:aws:sqs:us-east-1:000000000000:" + hookName
	hookPort = 8080
)

// eventObject is the object that a notification event describes.
type eventObject struct {
	Key       string
	Size      int
	Sequencer string
}

// webhook is a notification target on its own network host.
type webhook struct {
	failing atomic.Bool  // if set, the webhook responds with 503 and records nothing
	tests   atomic.Int64 // number of test events

	mu     sync.Mutex
	events []eventObject
}

// startWebhook starts a webhook, and configures it as a notification target on all nodes of c. The
// cluster must not be running yet.
func startWebhook(t *testing.T, network *memnet.Network, c *inproc.Cluster) *webhook {
	host, h := network.NewHost(), new(webhook)
	l, err := host.Listen(t.Context(), "tcp", host.Address(hookPort))
	require.NoError(t, err)
	server := &http.Server{Handler: h, ReadHeaderTimeout: site.WaitMax}
	var serving sync.WaitGroup
	serving.Go(func() { assert.ErrorIs(t, server.Serve(l), http.ErrServerClosed) })
	t.Cleanup(func() {
		assert.NoError(t, server.Close())
		serving.Wait()
	})
	for _, n := range c.Nodes {
		n.Env = append(n.Env, fmt.Sprintf(`MINIKV_NOTIFY_TARGETS=[{name: %s, type: webhook, url: "http://%s/"}]`, hookName, l.Addr()))
	}
	return h
}

func (h *webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var message struct {
		Event   string
		Records []struct{ S3 struct{ Object eventObject } }
	}
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil || h.failing.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	if message.Event == "s3:TestEvent" {
		h.tests.Add(1)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, record := range message.Records {
		h.events = append(h.events, record.S3.Object)
	}
}

// received returns the events of a key in order of arrival, without duplicates.
func (h *webhook) received(key string) (first []eventObject) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.events {
		if e.Key == key && !slices.Contains(first, e) {
			first = append(first, e)
		}
	}
	return first
}

// await waits until the webhook has received count distinct events for a key, and returns them.
func (h *webhook) await(t *testing.T, key string, count int) []eventObject {
	t.Helper()
	site.Eventually(t, func() error {
		if got := h.received(key); len(got) < count {
			return fmt.Errorf("%s has %d of %d events: %v", key, len(got), count, got)
		}
		return nil
	})
	return h.received(key)
}

// createNotifyingBucket creates a bucket that reports new objects to the webhook.
func createNotifyingBucket(t *testing.T, s *site.Site, bucket string) {
	t.Helper()
	site.CreateBucket(t, s.S3, bucket)
	_, err := s.S3.PutBucketNotificationConfiguration(t.Context(), &s3.PutBucketNotificationConfigurationInput{
		Bucket: &bucket,
		NotificationConfiguration: &types.NotificationConfiguration{QueueConfigurations: []types.QueueConfiguration{
			{QueueArn: aws.String(hookARN), Events: []types.Event{"s3:ObjectCreated:*"}},
		}},
	})
	require.NoError(t, err)
}

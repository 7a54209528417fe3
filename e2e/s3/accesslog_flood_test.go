//go:build !e2e

package s3

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/server/accesslog"
)

// TestAccessLogsSurviveRequestsToOtherBuckets checks that a flood of requests for nonexistent
// buckets does not prevent the logging of a refused request to a bucket with access logging.
func TestAccessLogsSurviveRequestsToOtherBuckets(t *testing.T) {
	x := &inproc.Sender{T: t, Store: inproc.Start(t, func(c *gateway.Options) { c.LogInterval = time.Hour })}
	logs := x.Gateway.AccessLogs
	x.Reset()
	owner := inproc.Callers[0]
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/logs", "", "x-amz-acl", "log-delivery-write"))
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?logging", loggingTo("logs", "")))
	for i := range 5000 {
		logs.Find(&accesslog.Entry{Bucket: fmt.Sprintf("absent-%d", i)})
	}
	require.Equal(t, "403 SignatureDoesNotMatch", x.Send(x.URL, inproc.Caller{Name: "", Key: owner.Key, Secret: "wrong"}, "GET", "/bkt/secret", ""))
	require.Equal(t, "200", x.Send(x.URL, owner, "HEAD", "/logs", ""), "on the same connection, so the refusal has ended")
	x.Gateway.Close()
	x.URL = x.AnotherGateway()
	require.Zero(t, logs.Samples()[1].Value, "lost lines")
	require.True(t, slices.ContainsFunc(loggedLines(x, owner, "logs", "log/", 1), func(f []string) bool { return f[7] == "secret" }))
}

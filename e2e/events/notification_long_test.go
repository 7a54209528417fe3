//go:build e2e && long

package events

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/eventtest"
	"minikv/internal/ops"
)

// TestNotificationTargetsDifferBetweenGateways checks that events wait while no gateway defines
// their target. After a reload of the settings, the worker must move to a gateway that defines it.
func TestNotificationTargetsDifferBetweenGateways(t *testing.T) {
	t.Parallel()
	hook, server := eventtest.StartWebhook(t)
	target := fmt.Sprintf("[{name: hook, type: webhook, url: %q, token: %s}]", server.URL, eventtest.HookToken)
	files := map[string]string{"n1": harness.WriteConfig(t, target), "g1": harness.WriteConfig(t, "[]")}
	f := harness.StartFleet(t, harness.Plan{Nodes: 1, Gateways: 1, Args: []string{"--reach.allow", "127.0.0.1", "--replication", "1"},
		Change: func(name string, o *harness.Options) { o.Env["MINIKV_NOTIFY_TARGETS"] = files[name] }})
	n, g := f.Nodes["n1"], f.Nodes["g1"]
	reload := func(node *harness.Node, targets string) {
		require.NoError(t, os.WriteFile(files[node.Name], []byte(targets), 0o600))
		require.NoError(t, syscall.Kill(node.Pid(), syscall.SIGHUP))
	}
	c, bucket, rule := g.AWS(harness.Retries), n.Bucket(t), eventtest.QueueRule(eventtest.QueueARN("hook"), createAndRemoveEvents, "")
	require.ErrorContains(t, eventtest.PutRules(t, c, bucket, false, rule), "not a target of this gateway")
	require.NoError(t, eventtest.PutRules(t, n.AWS(), bucket, false, rule))
	require.NoError(t, eventtest.PutRules(t, c, bucket, false, rule), "a target that is in use may stay")
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "first", nil))
	hook.Await("ObjectCreated:Put first")
	harness.Eventually(t, time.Minute, "the status shows the difference", func() error {
		if out := g.Ask(t, "notify", "status").Out; !strings.Contains(out, "warning: only n1 of the gateways g1, n1 define hook:webhook") {
			return fmt.Errorf("it is %s", out)
		}
		return nil
	})
	ran := g.Ask(t, "notify", "test", "hook", "--json")
	var tested ops.NotifyTestAnswer
	require.NoError(t, json.Unmarshal([]byte(ran.Out), &tested), ran.Err)
	require.Equal(t, []any{1, "this gateway does not have the target", ""}, []any{ran.Code, tested.Results[0].Error, tested.Results[1].Error})

	reload(n, "[]")
	awaitWorkers(t, n, "no gateway has the target", func(all []ops.BucketWorker) bool {
		return all[0].Node == "" && strings.Contains(all[0].Error, "no running gateway has the target hook:webhook")
	})
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "second", nil))
	reload(g, target)
	hook.Await("ObjectCreated:Put second")
	awaitWorkers(t, n, "the other gateway has taken over", func(all []ops.BucketWorker) bool { return all[0].Node == "g1" && all[0].Error == "" })
}

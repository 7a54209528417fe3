//go:build e2e && long

package tracing

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestBackgroundWorkHasItsOwnTraces checks that moves of staged objects, repair, shard moves and
// lifecycle rules each start their own traces.
func TestBackgroundWorkHasItsOwnTraces(t *testing.T) {
	r := startReceiver(t)
	f := harness.StartFleet(t, harness.Plan{Nodes: 3, Args: []string{harness.StableLeader, "--lifecycle.day", "1s"}, Change: func(_ string, o *harness.Options) {
		maps.Copy(o.Env, r.environment("grpc"))
		o.Env["OTEL_TRACES_SAMPLER"] = "always_on"
	}})
	awaitPath := func(root, below string) {
		t.Helper()
		harness.Eventually(t, 2*time.Minute, root, func() error {
			for _, s := range r.all().where(func(s span) bool { return s.name == root && s.parent == "" }) {
				if all, _ := r.trace(s.traceID); len(all.at(root+below)) > 0 {
					return nil
				}
			}
			return fmt.Errorf("no span %s%s", root, below)
		})
	}
	n := f.Nodes["n1"]
	c, bucket := n.AWS(harness.Retries), n.Bucket(t)
	var moved spans
	harness.Eventually(t, time.Minute, "a move of several staged objects", func() error {
		put(t, c, bucket, rand.Text(), small)
		moved = r.all().where(func(s span) bool {
			n, _ := strconv.Atoi(s.attributes["minikv.objects"]) // 0 if the span lacks the attribute
			return s.name == "staging.move" && n > 1
		})
		if len(moved) == 0 {
			return errors.New("none")
		}
		return nil
	})
	all := awaitTrace(t, r, moved[0].traceID, map[string]int{"staging.move > blob.write > volume.prepare > volume.fsync": 2})
	for _, s := range all.at("staging.move > blob.write > volume.prepare") {
		require.Equal(t, moved[0].attributes["minikv.objects"], s.attributes["minikv.blobs"], "one span for all blobs")
	}

	require.NoError(t, f.Nodes["n3"].Stop())
	for i := range 30 {
		put(t, c, bucket, fmt.Sprint(i), medium)
	}
	f.Nodes["n3"].Run()
	awaitPath("repair.batch", " > volume.read")
	awaitPath("repair.batch", " > volume.prepare > volume.fsync")

	f.Join("v4", "volume")
	harness.Eventually(t, time.Minute, "the new volume", func() error {
		if volumes := harness.VolumesByNode(t, n); len(volumes) < 4 {
			return fmt.Errorf("%v", volumes)
		}
		return nil
	})
	require.Zero(t, n.CLI(t, "rebalance", "start").Code)
	awaitPath("rebalance.move", " > volume.prepare")

	_, err := c.PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: &bucket, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{}, Expiration: &types.LifecycleExpiration{Days: aws.Int32(1)},
		}}},
	})
	require.NoError(t, err)
	awaitPath("lifecycle.page", " > raft.propose")
}

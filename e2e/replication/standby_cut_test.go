//go:build e2e

package replication

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func (s drSite) put(key, body string) {
	s.t.Helper()
	require.NoError(s.t, harness.PutKey(s.t.Context(), s.AWS(), *drBucket, key, []byte(body)))
}

// contents returns the current objects of the bucket photos.
func (s drSite) contents() map[string]string {
	all := map[string]string{}
	for _, key := range harness.ListKeys(s.t, s.AWS(), *drBucket) {
		got, err := s.AWS().GetObject(s.t.Context(), &s3.GetObjectInput{Bucket: drBucket, Key: &key})
		require.NoError(s.t, err)
		body, err := io.ReadAll(got.Body)
		require.NoError(s.t, err)
		all[key] = string(body)
	}
	return all
}

// awaitPlan waits until a dry run of a consistent promotion prints all of texts.
func (s drSite) awaitPlan(which string, texts ...string) {
	s.t.Helper()
	harness.Eventually(s.t, time.Minute, "the plan", func() error {
		r := s.CLI(s.t, "replicate", "promote", which, "--consistent", "--dry-run", "--force")
		for _, text := range texts {
			if !strings.Contains(r.Out, text) {
				return fmt.Errorf("%q is missing: %+v", text, r)
			}
		}
		return nil
	})
}

// holdBack makes the complete index of the bucket photos stand still, by an object that is too
// large for the link.
func (s drSite) holdBack() {
	var remotes ops.RemoteListAnswer
	require.NoError(s.t, s.Operate(ops.RemoteList.Name, ops.ReplicationScope{Bucket: "photos"}, &remotes))
	require.Zero(s.t, s.CLI(s.t, "remote", "set", "photos", remotes.Remotes[0].Name, "--bandwidth", "64KiB").Code)
	s.put("large", string(bytes.Repeat([]byte{1}, 16<<20)))
}

// TestConsistentPromotion follows the guide with the binary. A second pair has an object with
// SSE-C, which stops its complete index.
func TestConsistentPromotion(t *testing.T) {
	t.Parallel()
	a, b := startDRPair(t, "")
	a.create("secrets")
	b.replicate(0, "standby secrets "+a.S3, drKeys...)
	a.replicate(0, "primary secrets --enable-versioning "+b.S3, drKeys...)
	_, err := b.AWS().PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: drBucket, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			ID: new("tidy"), Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{Prefix: new("changed")},
			NoncurrentVersionExpiration: &types.NoncurrentVersionExpiration{NoncurrentDays: new(int32(3))},
		}}},
	})
	require.NoError(t, err)
	then := map[string]string{"changed": "old", "deleted": "old", "same": "old"}
	for key, body := range then {
		a.put(key, body)
	}
	a.wait()
	b.awaitPlan("--all", "photos goes back", "secrets goes back")
	require.Contains(t, b.replicate(8, "promote photos"), "left out: photos has a running primary")

	a.putWithCustomerKey("secrets")
	b.awaitPlan("--all", "left out: secrets is complete only up to")
	a.holdBack()
	a.put("changed", "new")
	a.put("added\tlate", "new")
	_, err = drWrite{key: "deleted"}.send(t.Context(), a.AWS())
	require.NoError(t, err)
	plan := []string{"photos\trevert\tchanged\n", "photos\tundelete\tdeleted\n", "photos\tdelete\t\"added\\tlate\"\n", `lifecycle rule "tidy"`}
	b.awaitPlan("--all", append(plan, "with their earlier object: 1, without an object: 1, deleted objects that reappear: 1")...)
	a.Kill()

	require.Contains(t, b.replicate(8, "promote --all --dry-run"), "nothing was changed")
	require.Equal(t, "new", b.contents()["changed"])
	b.Restart()
	out := b.replicate(8, "promote --all")
	for _, text := range append(plan, "photos is the primary (term 1) and accepts writes", "secrets is left out") {
		require.Contains(t, out, text)
	}
	require.Equal(t, then, b.contents())
	require.Len(t, drVersions(t, b.Node, "photos"), 9, "the later writes stay")
	b.put("same", "at the new primary")
	require.Contains(t, b.replicate(0, "promote photos"), "with their earlier object: 1", "a second run changes nothing")
	require.Contains(t, b.replicate(0, "promote secrets"), "the complete index has stopped at this moment")
	require.Equal(t, "at the new primary", b.contents()["same"])

	a.Run()
	a.awaitStatus("diverged")
	require.Contains(t, a.replicate(0, "rejoin photos"), "put\tlarge\t")
	b.requireEqual(a)
}

func (s drSite) putWithCustomerKey(bucket string) {
	_, err := s.AWS().PutObject(s.t.Context(), &s3.PutObjectInput{
		Bucket: &bucket, Key: new("sse-c"), Body: strings.NewReader("secret"), SSECustomerAlgorithm: new("AES256"),
		SSECustomerKey: new("AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="), SSECustomerKeyMD5: new("cLyPS3KoaSFGi/joRB3OUQ=="),
	})
	require.NoError(s.t, err)
}

func TestRevisionsAfterAPromotionExceedThoseOfLostWrites(t *testing.T) {
	t.Parallel()
	a, b := startDRPair(t, "")
	harness.PutRevision(t, a.Node, "photos", "lock")
	a.wait()
	refused := b.CLI(t, "put", "lock", "x", "--bucket", "photos")
	require.Contains(t, refused.Err, "is a standby and read-only")
	a.holdBack()
	var lost string
	for range 300 {
		lost = harness.PutRevision(t, a.Node, "photos", "lock")
	}
	a.Kill()
	b.replicate(0, "promote photos")
	promoted := harness.PutRevision(t, b.Node, "photos", "lock")
	require.Greater(t, promoted, lost)
	require.Zero(t, b.CLI(t, "put", "lock", "x", "--bucket", "photos", "--if-revision", promoted).Code)
}

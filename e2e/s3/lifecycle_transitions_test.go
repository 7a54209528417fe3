//go:build !e2e

package s3

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestLifecycleTransitions checks that each version gets the storage class of the latest transition
// that is due, and keeps its version ID, ETag and metadata.
func TestLifecycleTransitions(t *testing.T) {
	t.Parallel()
	p := inproc.StartWithDay(t, nil, shortDay)
	c, b := p.Bucket()
	_, err := c.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{Bucket: b,
		VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled}})
	require.NoError(t, err)
	large := strings.Repeat("x", 128<<10)
	put := func(key, body string, class types.StorageClass) *s3.PutObjectOutput {
		out, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b, Key: &key, Body: strings.NewReader(body),
			StorageClass: class, Metadata: map[string]string{"k": "v"}})
		require.NoError(t, err)
		return out
	}
	put("a/colder", large, types.StorageClassGlacierIr)
	put("a/large", large, "")
	put("a/large", large, "")
	written := put("a/large", large, "")
	put("a/small", "x", "")
	put("other", large, "")
	put("sized/small", "x", "")

	rules := []types.LifecycleRule{expirationRule("a/", 1<<20), expirationRule("sized/", 1)}
	rules[0].Transitions = []types.Transition{
		{Days: aws.Int32(0), StorageClass: "STANDARD_IA"}, {Days: aws.Int32(1), StorageClass: "ONEZONE_IA"},
		{Days: aws.Int32(1 << 19), StorageClass: "GLACIER_IR"},
	}
	rules[0].NoncurrentVersionTransitions = []types.NoncurrentVersionTransition{
		{NoncurrentDays: aws.Int32(1), NewerNoncurrentVersions: aws.Int32(1), StorageClass: "GLACIER_IR"},
	}
	rules[1].Expiration = nil
	rules[1].Filter = &types.LifecycleRuleFilter{And: &types.LifecycleRuleAndOperator{Prefix: aws.String("sized/"), ObjectSizeGreaterThan: aws.Int64(0)}}
	rules[1].Transitions = []types.Transition{{Date: aws.Time(time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)), StorageClass: "INTELLIGENT_TIERING"}}
	require.NoError(t, setRules(t, c, b, rules...))
	got, err := c.GetBucketLifecycleConfiguration(t.Context(), &s3.GetBucketLifecycleConfigurationInput{Bucket: b})
	require.NoError(t, err)
	require.Equal(t, rules, got.Rules)

	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		list, err := c.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: b})
		require.NoError(collect, err)
		var classes []string
		for _, v := range list.Versions {
			classes = append(classes, fmt.Sprint(*v.Key, " ", v.StorageClass))
		}
		require.Equal(collect, []string{"a/colder GLACIER_IR", "a/large ONEZONE_IA", "a/large STANDARD", "a/large GLACIER_IR",
			"a/small STANDARD", "other STANDARD", "sized/small INTELLIGENT_TIERING"}, classes)
	}, time.Minute, 20*time.Millisecond)
	head, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: aws.String("a/large")})
	require.NoError(t, err)
	require.Equal(t, []any{types.StorageClassOnezoneIa, *written.VersionId, *written.ETag, "v"},
		[]any{head.StorageClass, *head.VersionId, *head.ETag, head.Metadata["k"]})
}

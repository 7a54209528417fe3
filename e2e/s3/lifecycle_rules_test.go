//go:build !e2e

package s3

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

func setRules(t *testing.T, c *s3.Client, bucket *string, rules ...types.LifecycleRule) error {
	t.Helper()
	_, err := c.PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: bucket, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: rules},
	})
	return err
}

// expirationRule returns a lifecycle rule that expires the objects under prefix after n days.
func expirationRule(prefix string, n int32) types.LifecycleRule {
	return types.LifecycleRule{
		ID: aws.String("of " + prefix), Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{Prefix: aws.String(prefix)},
		Expiration: &types.LifecycleExpiration{Days: aws.Int32(n)},
	}
}

func newTag(key, value string) *types.Tag {
	return &types.Tag{Key: aws.String(key), Value: aws.String(value)}
}

// TestLifecycleRules checks the error codes for invalid lifecycle rules, and that valid rules are
// returned as they were set.
func TestLifecycleRules(t *testing.T) {
	p := inproc.Start(t)
	c, b := p.Bucket()
	_, err := c.GetBucketLifecycleConfiguration(t.Context(), &s3.GetBucketLifecycleConfigurationInput{Bucket: b})
	requireAPIError(t, err, "NoSuchLifecycleConfiguration", "")

	midnight := aws.Time(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))
	with := func(change func(r *types.LifecycleRule)) []types.LifecycleRule {
		r := expirationRule("a/", 1)
		change(&r)
		return []types.LifecycleRule{r}
	}
	for _, x := range []struct {
		code, text string
		rules      []types.LifecycleRule
	}{
		{"MalformedXML", "", []types.LifecycleRule{}},
		{"InvalidArgument", "unique", []types.LifecycleRule{expirationRule("a", 1), expirationRule("a", 2)}},
		{"InvalidArgument", "255", with(func(r *types.LifecycleRule) { r.ID = aws.String(strings.Repeat("x", 256)) })},
		{"InvalidArgument", "positive", with(func(r *types.LifecycleRule) { r.Expiration.Days = aws.Int32(0) })},
		{"InvalidArgument", "'Date' must be at midnight GMT", with(func(r *types.LifecycleRule) {
			r.Expiration = &types.LifecycleExpiration{Date: aws.Time(midnight.Add(time.Hour))}
		})},
		{"InvalidRequest", "At least one action", with(func(r *types.LifecycleRule) { r.Expiration = nil })},
		{"InvalidRequest", "Duplicate Tag Keys", with(func(r *types.LifecycleRule) {
			r.Filter = &types.LifecycleRuleFilter{And: &types.LifecycleRuleAndOperator{Tags: []types.Tag{*newTag("k", "1"), *newTag("k", "2")}}}
		})},
		{"InvalidRequest", "AbortIncompleteMultipartUpload", with(func(r *types.LifecycleRule) {
			r.Filter = &types.LifecycleRuleFilter{Tag: newTag("k", "v")}
			r.AbortIncompleteMultipartUpload = &types.AbortIncompleteMultipartUpload{DaysAfterInitiation: aws.Int32(1)}
		})},
		{"InvalidRequest", "ExpiredObjectDeleteMarker", with(func(r *types.LifecycleRule) {
			r.Filter = &types.LifecycleRuleFilter{ObjectSizeGreaterThan: aws.Int64(1)}
			r.Expiration = &types.LifecycleExpiration{ExpiredObjectDeleteMarker: aws.Bool(true)}
		})},
		{"MalformedXML", "", with(func(r *types.LifecycleRule) { r.Status = "enabled" })},
		{"MalformedXML", "", with(func(r *types.LifecycleRule) { r.Filter = nil })},
		{"MalformedXML", "", with(func(r *types.LifecycleRule) { r.Expiration.ExpiredObjectDeleteMarker = aws.Bool(true) })},
		{"MalformedXML", "", with(func(r *types.LifecycleRule) {
			r.NoncurrentVersionExpiration = &types.NoncurrentVersionExpiration{NewerNoncurrentVersions: aws.Int32(1)}
		})},
		{"NotImplemented", "Transition", with(func(r *types.LifecycleRule) {
			r.Transitions = []types.Transition{{Days: aws.Int32(30), StorageClass: types.TransitionStorageClassGlacier}}
		})},
		{"NotImplemented", "NoncurrentVersionTransition", with(func(r *types.LifecycleRule) {
			r.NoncurrentVersionTransitions = []types.NoncurrentVersionTransition{{NoncurrentDays: aws.Int32(30), StorageClass: types.TransitionStorageClassGlacier}}
		})},
		{"InvalidRequest", "must be different", with(func(r *types.LifecycleRule) {
			r.Transitions = []types.Transition{{Days: aws.Int32(30), StorageClass: "STANDARD_IA"}, {Days: aws.Int32(60), StorageClass: "STANDARD_IA"}}
		})},
		{"MalformedXML", "", with(func(r *types.LifecycleRule) {
			r.Transitions = []types.Transition{{Days: aws.Int32(30), StorageClass: "COLD"}}
		})},
	} {
		requireAPIError(t, setRules(t, c, b, x.rules...), x.code, x.text)
	}

	rules := []types.LifecycleRule{
		expirationRule("a", 3),
		{ID: aws.String("date"), Status: types.ExpirationStatusDisabled, Filter: &types.LifecycleRuleFilter{Tag: newTag("k", "v")}, Expiration: &types.LifecycleExpiration{Date: midnight}},
		{ID: aws.String("marker"), Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{}, Expiration: &types.LifecycleExpiration{ExpiredObjectDeleteMarker: aws.Bool(true)},
			AbortIncompleteMultipartUpload: &types.AbortIncompleteMultipartUpload{DaysAfterInitiation: aws.Int32(7)}},
		{ID: aws.String("old"), Status: types.ExpirationStatusEnabled, Prefix: aws.String("p"), //nolint:staticcheck // clients send it still
			NoncurrentVersionExpiration: &types.NoncurrentVersionExpiration{NoncurrentDays: aws.Int32(9), NewerNoncurrentVersions: aws.Int32(2)}},
		{Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{And: &types.LifecycleRuleAndOperator{
			Prefix: aws.String("q"), Tags: []types.Tag{*newTag("k", "v")}, ObjectSizeGreaterThan: aws.Int64(5), ObjectSizeLessThan: aws.Int64(10),
		}}, Expiration: &types.LifecycleExpiration{Days: aws.Int32(1)}},
	}
	put, err := c.PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: b, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: rules}, TransitionDefaultMinimumObjectSize: "varies_by_storage_class",
	})
	require.NoError(t, err)
	require.EqualValues(t, "varies_by_storage_class", put.TransitionDefaultMinimumObjectSize)
	got, err := c.GetBucketLifecycleConfiguration(t.Context(), &s3.GetBucketLifecycleConfigurationInput{Bucket: b})
	require.NoError(t, err)
	require.EqualValues(t, "varies_by_storage_class", got.TransitionDefaultMinimumObjectSize)
	require.NotEmpty(t, *got.Rules[4].ID)
	rules[4].ID = got.Rules[4].ID
	require.Equal(t, rules, got.Rules)

	require.NoError(t, setRules(t, c, b, rules[0]))
	got, err = c.GetBucketLifecycleConfiguration(t.Context(), &s3.GetBucketLifecycleConfigurationInput{Bucket: b})
	require.NoError(t, err)
	require.EqualValues(t, "all_storage_classes_128K", got.TransitionDefaultMinimumObjectSize)
	_, err = c.DeleteBucketLifecycle(t.Context(), &s3.DeleteBucketLifecycleInput{Bucket: b})
	require.NoError(t, err)
	_, err = c.GetBucketLifecycleConfiguration(t.Context(), &s3.GetBucketLifecycleConfigurationInput{Bucket: b})
	requireAPIError(t, err, "NoSuchLifecycleConfiguration", "")
}

// avoidMidnight waits until the date in UTC will stay the same for a minute.
func avoidMidnight(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool {
		now := time.Now().UTC()
		return now.Day() == now.Add(time.Minute).Day()
	}, 2*time.Minute, 10*time.Millisecond)
}

// TestExpirationHeaders checks that the x-amz-expiration header of each response names the
// currently matching rule that expires the object first.
func TestExpirationHeaders(t *testing.T) {
	avoidMidnight(t)
	p := inproc.Start(t)
	c, b := p.Bucket()
	tag := expirationRule("", 1)
	tag.ID, tag.Filter = aws.String("tag"), &types.LifecycleRuleFilter{Tag: newTag("k", "v")}
	abort := expirationRule("", 0)
	abort.ID, abort.Expiration, abort.AbortIncompleteMultipartUpload = aws.String("abort"), nil, &types.AbortIncompleteMultipartUpload{DaysAfterInitiation: aws.Int32(2)}
	require.NoError(t, setRules(t, c, b, expirationRule("x", 10), tag, abort))
	want := func(rule string, days int) string {
		if rule == "" {
			return ""
		}
		day := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, days+1)
		return fmt.Sprintf("expiry-date=%q, rule-id=%q", day.Format(http.TimeFormat), rule)
	}
	put := func(key, tags string) string {
		r, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b, Key: &key, Body: strings.NewReader("12345"), Tagging: &tags})
		require.NoError(t, err)
		return aws.ToString(r.Expiration)
	}
	head := func(key string) string {
		r, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: &key})
		require.NoError(t, err)
		return aws.ToString(r.Expiration)
	}
	require.Equal(t, want("of%20x", 10), put("x", ""))
	require.Equal(t, want("tag", 1), put("xy", "k=v"))
	require.Empty(t, put("other", "k=w"))
	require.Empty(t, head("other"))
	_, err := c.PutObjectTagging(t.Context(), &s3.PutObjectTaggingInput{Bucket: b, Key: aws.String("other"), Tagging: &types.Tagging{TagSet: []types.Tag{*newTag("k", "v")}}})
	require.NoError(t, err)
	require.Equal(t, want("tag", 1), head("other"))
	get, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: b, Key: aws.String("other")})
	require.NoError(t, err)
	_ = get.Body.Close()
	require.Equal(t, want("tag", 1), aws.ToString(get.Expiration))
	cp, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: b, Key: aws.String("copy"), CopySource: aws.String(*b + "/other")})
	require.NoError(t, err)
	require.Equal(t, want("tag", 1), aws.ToString(cp.Expiration))
	versioned, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: aws.String("other"), VersionId: aws.String("null")})
	require.NoError(t, err)
	require.Nil(t, versioned.Expiration)

	up, err := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: b, Key: aws.String("up"), Tagging: aws.String("k=v")})
	require.NoError(t, err)
	require.Equal(t, "abort", aws.ToString(up.AbortRuleId))
	require.Equal(t, time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, 3), *up.AbortDate)
	part, err := c.UploadPart(t.Context(), &s3.UploadPartInput{Bucket: b, Key: up.Key, UploadId: up.UploadId, PartNumber: aws.Int32(1), Body: strings.NewReader("1")})
	require.NoError(t, err)
	parts, err := c.ListParts(t.Context(), &s3.ListPartsInput{Bucket: b, Key: up.Key, UploadId: up.UploadId})
	require.NoError(t, err)
	require.Equal(t, up.AbortDate, parts.AbortDate)
	done, err := c.CompleteMultipartUpload(t.Context(), &s3.CompleteMultipartUploadInput{Bucket: b, Key: up.Key, UploadId: up.UploadId,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: []types.CompletedPart{{PartNumber: aws.Int32(1), ETag: part.ETag}}}})
	require.NoError(t, err)
	require.Equal(t, want("tag", 1), aws.ToString(done.Expiration))
}

//go:build !e2e

package s3

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// awsTags converts alternating keys and values to the SDK's tags.
func awsTags(pairs ...string) (tags []types.Tag) {
	for i := 0; i < len(pairs); i += 2 {
		tags = append(tags, types.Tag{Key: &pairs[i], Value: &pairs[i+1]})
	}
	return tags
}

func requireAPIError(t *testing.T, err error, code, text string) {
	t.Helper()
	var e smithy.APIError
	require.ErrorAs(t, err, &e)
	require.Equal(t, code, e.ErrorCode())
	require.Contains(t, e.ErrorMessage(), text)
}

// TestBucketTags checks that valid bucket tags are returned as they were set, and that invalid ones
// get the same errors as on AWS.
func TestBucketTags(t *testing.T) {
	p := inproc.Start(t)
	c, bucket := p.Bucket()
	put := func(tags []types.Tag) error {
		_, err := c.PutBucketTagging(t.Context(), &s3.PutBucketTaggingInput{Bucket: bucket, Tagging: &types.Tagging{TagSet: tags}})
		return err
	}
	get := func(bucket *string) ([]types.Tag, error) {
		out, err := c.GetBucketTagging(t.Context(), &s3.GetBucketTaggingInput{Bucket: bucket})
		if err != nil {
			return nil, err
		}
		return out.TagSet, nil
	}
	_, err := get(bucket)
	requireAPIError(t, err, "NoSuchTagSet", "The TagSet does not exist")

	want := awsTags("team", "a b", "cost:center", "", "Ünïcode", "+-=._:/@")
	require.NoError(t, put(want))
	got, err := get(bucket)
	require.NoError(t, err)
	require.Equal(t, want, got)

	var many []string
	for i := range 51 {
		many = append(many, fmt.Sprint("k", i), "v")
	}
	for _, refused := range []struct {
		code, text string
		tags       []types.Tag
	}{
		{"BadRequest", "Bucket tag count cannot be greater than 50", awsTags(many...)},
		{"InvalidTag", "same key", awsTags("a", "1", "a", "2")},
		{"InvalidTag", "System tags", awsTags("aws:x", "1")},
		{"InvalidTag", "TagKey", awsTags("", "1")},
		{"InvalidTag", "TagKey", awsTags(strings.Repeat("k", 129), "1")},
		{"InvalidTag", "TagValue", awsTags("k", strings.Repeat("v", 257))},
		{"InvalidTag", "TagValue", awsTags("k", "a;b")},
	} {
		requireAPIError(t, put(refused.tags), refused.code, refused.text)
	}
	got, err = get(bucket)
	require.NoError(t, err)
	require.Equal(t, want, got, "what is refused changes nothing")

	require.NoError(t, put(awsTags(many[:100]...)))
	got, err = get(bucket)
	require.NoError(t, err)
	require.Len(t, got, 50)
	_, err = c.DeleteBucketTagging(t.Context(), &s3.DeleteBucketTaggingInput{Bucket: bucket})
	require.NoError(t, err)
	_, err = get(bucket)
	requireAPIError(t, err, "NoSuchTagSet", "")

	// CreateBucket with tags is atomic: an invalid tag prevents the creation. A recreated bucket does
	// not inherit the old tags.
	tagged := aws.String("tagged")
	create := func(tags []types.Tag) error {
		_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: tagged, CreateBucketConfiguration: &types.CreateBucketConfiguration{Tags: tags}})
		return err
	}
	requireAPIError(t, create(awsTags("aws:x", "1")), "InvalidTag", "")
	_, err = get(tagged)
	requireAPIError(t, err, "NoSuchBucket", "")
	require.NoError(t, create(want))
	got, err = get(tagged)
	require.NoError(t, err)
	require.Equal(t, want, got)
	requireAPIError(t, create(awsTags("other", "1")), "BucketAlreadyOwnedByYou", "")
	_, err = c.DeleteBucket(t.Context(), &s3.DeleteBucketInput{Bucket: tagged})
	require.NoError(t, err)
	require.NoError(t, create(nil))
	_, err = get(tagged)
	requireAPIError(t, err, "NoSuchTagSet", "")
}

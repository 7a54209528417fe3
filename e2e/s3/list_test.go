//go:build !e2e

package s3

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
)

func TestS3APIListOracle(t *testing.T) {
	t.Parallel()
	p := inproc.Start(t)
	c, b := p.Bucket()
	letters := []string{"a", "b", "/", "/", "ü", "z", "--"}
	stored := map[string]bool{}
	key := rapid.Custom(func(r *rapid.T) string {
		var sb strings.Builder
		for range rapid.IntRange(1, 5).Draw(r, "n") {
			sb.WriteString(rapid.SampledFrom(letters).Draw(r, "letter"))
		}
		return sb.String()
	})
	for _, k := range rapid.SliceOfN(key, 120, 120).Example(7) {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b, Key: &k, Body: strings.NewReader("x")})
		require.NoError(t, err)
		stored[k] = true
	}
	var keys []string
	for k := range stored {
		keys = append(keys, k)
	}
	rapid.Check(t, func(r *rapid.T) {
		prefix := rapid.SampledFrom([]string{"", "a", "a/", "/", "//", "ü", "b/a", "none"}).Draw(r, "prefix")
		delimiter := rapid.SampledFrom([]string{"", "/", "--", "a", "/a"}).Draw(r, "delimiter")
		size := int32(rapid.SampledFrom([]int{1, 2, 3, 7, 1000}).Draw(r, "page"))
		after := rapid.SampledFrom(append([]string{"", "a", "a/", "zzz"}, keys[:10]...)).Draw(r, "after")
		want := harness.NaiveList(keys, prefix, delimiter, after)

		var got []harness.Row
		in := &s3.ListObjectsV2Input{Bucket: b, Prefix: &prefix, Delimiter: &delimiter, MaxKeys: &size, StartAfter: &after}
		for {
			page, err := c.ListObjectsV2(t.Context(), in)
			if err != nil {
				r.Fatal(err)
			}
			rows := harness.RowsOf(page.Contents, page.CommonPrefixes)
			if int(aws.ToInt32(page.KeyCount)) != len(rows) || len(rows) > int(size) {
				r.Fatalf("KeyCount %d of %d rows, page %d", aws.ToInt32(page.KeyCount), len(rows), size)
			}
			got = append(got, rows...)
			if !aws.ToBool(page.IsTruncated) {
				break
			}
			in.ContinuationToken = page.NextContinuationToken
		}
		if !slices.Equal(want, got) {
			r.Fatalf("v2 prefix %q delimiter %q after %q by %d:\n got %q\nwant %q", prefix, delimiter, after, size, got, want)
		}

		got = nil
		v1 := &s3.ListObjectsInput{Bucket: b, Prefix: &prefix, Delimiter: &delimiter, MaxKeys: &size, Marker: &after}
		for {
			page, err := c.ListObjects(t.Context(), v1)
			if err != nil {
				r.Fatal(err)
			}
			rows := harness.RowsOf(page.Contents, page.CommonPrefixes)
			got = append(got, rows...)
			if !aws.ToBool(page.IsTruncated) {
				break
			}
			if (page.NextMarker != nil) != (delimiter != "") {
				r.Fatalf("NextMarker only with delimiter")
			}
			v1.Marker = page.NextMarker
			if v1.Marker == nil {
				v1.Marker = page.Contents[len(page.Contents)-1].Key
			}
		}
		if !slices.Equal(want, got) {
			r.Fatalf("v1 prefix %q delimiter %q marker %q by %d:\n got %q\nwant %q", prefix, delimiter, after, size, got, want)
		}
	})
}

func TestS3APIListDetails(t *testing.T) {
	t.Parallel()
	p := inproc.Start(t)
	c, b := p.Bucket()
	for _, k := range []string{"dir/", "dir/x", "a", "a/b", "sp ace", "new\nline", "amp&<>"} {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b, Key: &k, Body: strings.NewReader("")})
		require.NoError(t, err)
	}
	page, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: b, MaxKeys: aws.Int32(0)})
	require.NoError(t, err)
	require.Empty(t, page.Contents)
	require.False(t, *page.IsTruncated)
	page, err = c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: b, MaxKeys: aws.Int32(5000), FetchOwner: aws.Bool(true)})
	require.NoError(t, err)
	require.EqualValues(t, 1000, *page.MaxKeys)
	require.Len(t, page.Contents, 7)
	require.Equal(t, "inproc-id", *page.Contents[0].Owner.ID)
	require.Equal(t, types.ObjectStorageClassStandard, page.Contents[0].StorageClass)
	page, err = c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: b})
	require.NoError(t, err)
	require.Nil(t, page.Contents[0].Owner)
	v1, err := c.ListObjects(t.Context(), &s3.ListObjectsInput{Bucket: b})
	require.NoError(t, err)
	require.Equal(t, "inproc", *v1.Contents[0].Owner.DisplayName)
	page, err = c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: b, EncodingType: types.EncodingTypeUrl, Prefix: aws.String("s"), Delimiter: aws.String(" ")})
	require.NoError(t, err)
	require.Equal(t, "sp%20", *page.CommonPrefixes[0].Prefix)
	require.Equal(t, "%20", *page.Delimiter)

	// HeadObject and listings report the same modification time and ETag.
	head, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: aws.String("a")})
	require.NoError(t, err)
	for _, o := range v1.Contents {
		if *o.Key == "a" {
			require.True(t, head.LastModified.Equal(*o.LastModified))
			require.Equal(t, *head.ETag, *o.ETag)
		}
	}
}

// Some clients delete the keys of each page before they request the next page. None of the three
// listing operations may skip a key in that case.
func TestS3APIListWhileDeleting(t *testing.T) {
	t.Parallel()
	p := inproc.Start(t)
	c, b := p.Bucket()
	keys := []string{"a", "a/b", "b", "b/", "c+d", "ü"}
	for name, page := range map[string]func(next *string) (keys []string, after *string){
		"v1": func(next *string) (keys []string, after *string) {
			out, err := c.ListObjects(t.Context(), &s3.ListObjectsInput{Bucket: b, MaxKeys: aws.Int32(2), Marker: next})
			require.NoError(t, err)
			for _, o := range out.Contents {
				keys, after = append(keys, *o.Key), o.Key
			}
			return keys, after
		},
		"v2": func(next *string) (keys []string, after *string) {
			out, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: b, MaxKeys: aws.Int32(2), ContinuationToken: next})
			require.NoError(t, err)
			for _, o := range out.Contents {
				keys = append(keys, *o.Key)
			}
			return keys, out.NextContinuationToken
		},
		"versions": func(next *string) (keys []string, after *string) {
			out, err := c.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: b, MaxKeys: aws.Int32(2), KeyMarker: next})
			require.NoError(t, err)
			for _, o := range out.Versions {
				keys = append(keys, *o.Key)
			}
			return keys, out.NextKeyMarker
		},
	} {
		for _, k := range slices.Backward(keys) { // Write in reverse order, so that a/b exists before a.
			_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b, Key: &k, Body: strings.NewReader(k)})
			require.NoError(t, err)
		}
		var seen []string
		got, next := page(nil)
		for len(got) > 0 {
			seen = append(seen, got...)
			for _, k := range got {
				_, err := c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: b, Key: &k})
				require.NoError(t, err)
			}
			if next == nil {
				break
			}
			got, next = page(next)
		}
		require.Equal(t, keys, seen, name)
	}
}

func TestS3APIListBuckets(t *testing.T) {
	t.Parallel()
	p := inproc.Start(t)
	c := p.Client(inproc.RootKey, inproc.RootSecret)
	for i := range 5 {
		_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String(fmt.Sprintf("bucket-%d", i))})
		require.NoError(t, err)
	}
	_, err := p.Client(inproc.OtherKey, inproc.OtherSecret).CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("bucket-not-mine")})
	require.NoError(t, err)
	var names []string
	pages := s3.NewListBucketsPaginator(c, &s3.ListBucketsInput{MaxBuckets: aws.Int32(2), Prefix: aws.String("bucket-")})
	for pages.HasMorePages() {
		page, err := pages.NextPage(t.Context())
		require.NoError(t, err)
		for _, b := range page.Buckets {
			names = append(names, *b.Name)
			require.Equal(t, "us-east-1", *b.BucketRegion)
		}
	}
	require.Equal(t, []string{"bucket-0", "bucket-1", "bucket-2", "bucket-3", "bucket-4"}, names)
	none, err := c.ListBuckets(t.Context(), &s3.ListBucketsInput{BucketRegion: aws.String("eu-west-1")})
	require.NoError(t, err)
	require.Empty(t, none.Buckets)
	_, err = c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("bucket-in-ireland"),
		CreateBucketConfiguration: &types.CreateBucketConfiguration{LocationConstraint: types.BucketLocationConstraintEuWest1}})
	require.NoError(t, err)
	abroad, err := c.ListBuckets(t.Context(), &s3.ListBucketsInput{BucketRegion: aws.String("eu-west-1"), MaxBuckets: aws.Int32(1)})
	require.NoError(t, err)
	require.Len(t, abroad.Buckets, 1, "those of other regions do not count")
	require.Equal(t, "bucket-in-ireland", *abroad.Buckets[0].Name)
}

//go:build !e2e

package cluster

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

func TestDeepVerificationReadsWithAWindow(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const buckets, objects, size = 40, 200, 8 << 10
		network := new(memnet.Network)
		c := startWithDefaults(t, network)
		_, follower := site.LeaderOf(t, c)
		s := site.At(follower, network.NewHost().Client())
		for i := range objects {
			bucket := fmt.Sprint("bucket-", i%buckets)
			if i < buckets {
				site.CreateBucket(t, s.S3, bucket)
			}
			if i < buckets && i%2 == 0 {
				_, err := s.S3.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
					Bucket: &bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
				})
				require.NoError(t, err)
			}
			_, err := s.S3.PutObject(t.Context(), &s3.PutObjectInput{
				Bucket: &bucket, Key: new(fmt.Sprint(i)), Body: bytes.NewReader(site.BodyOf(size)), ChecksumAlgorithm: types.ChecksumAlgorithmCrc32,
			})
			require.NoError(t, err)
		}
		separate(t, network, c, memnet.Link{Latency: roundTrip / 2})

		began := time.Now()
		replicas := site.Do(t, s, ops.Verify, &ops.VerifyRequest{Deep: true})
		require.True(t, replicas.Sound)
		require.EqualValues(t, objects, replicas.Sums)
		require.Less(t, time.Since(began), 50*roundTrip, "the checksums")

		began = time.Now()
		contents := site.Do(t, s, ops.VerifyContents, &ops.ContentsRequest{})
		require.EqualValues(t, objects, contents.Objects)
		require.EqualValues(t, objects*size, contents.Bytes)
		require.Less(t, time.Since(began), 25*roundTrip, "the contents")

		began = time.Now()
		require.Equal(t, contents, site.Do(t, s, ops.VerifyContents, &ops.ContentsRequest{BytesPerSecond: objects * size / 10}))
		require.InDelta(t, 11, time.Since(began).Seconds(), 1, "the limit applies to all reads together")
	})
}

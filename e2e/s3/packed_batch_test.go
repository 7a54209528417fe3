//go:build e2e

package s3

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

type batchOp struct {
	Op          string  `json:"op"`
	Key         string  `json:"key"`
	Value       *[]byte `json:"value_base64,omitempty"`
	ContentType string  `json:"content_type,omitempty"`
}

// sendBatch returns the results of a batch without their times and version IDs, and those IDs.
func sendBatch(t *testing.T, n *harness.Node, ops []batchOp) (results []map[string]any, versions []string) {
	t.Helper()
	body, err := json.Marshal(ops)
	require.NoError(t, err)
	var response struct{ Results []map[string]any }
	require.NoError(t, json.Unmarshal([]byte(harness.RESTAsRoot(t, n, http.MethodPost, "/batch", string(body))), &response))
	for _, result := range response.Results {
		versions = append(versions, fmt.Sprint(result["version"]))
		delete(result, "revision")
		delete(result, "version")
		delete(result, "modified")
	}
	return response.Results, versions
}

// TestPackedBatchesEqualOrdinaryOnes sends each seeded batch of puts twice: alone, which gets most
// of them packed, and followed by a get, which prevents that.
func TestPackedBatchesEqualOrdinaryOnes(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	bucket, client := aws.String("minikv"), n.AWS(harness.Retries)
	_, err := client.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket: bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	require.NoError(t, err)
	rng := rand.New(rand.NewPCG(1, 2))
	written := map[string]batchOp{} // by version ID
	for round, count := range []int{1, 2, 300, 20, 20, 20} {
		puts := make([]batchOp, count)
		for i := range puts {
			size := []int{0, 1, 100, 512}[rng.IntN(4)]
			puts[i] = batchOp{"put", fmt.Sprint("é/", rng.IntN(40)), new(harness.Noise(rng.Uint64(), size)), "text/x-one"}
		}
		switch round { // batches that cannot be packed
		case 4:
			puts[7].ContentType = "text/x-other"
		case 5:
			puts[7].Value = new(harness.Noise(1, 513))
		}
		packed, packedVersions := sendBatch(t, n, puts)
		ordinary, ordinaryVersions := sendBatch(t, n, append(puts, batchOp{Op: "get", Key: "none"}))
		require.Equal(t, ordinary[:count], packed)
		for i, put := range puts {
			written[packedVersions[i]], written[ordinaryVersions[i]] = put, put
		}
	}

	n.Kill()
	log := n.CLI(t, "metadata", "log", n.Data)
	require.Contains(t, log.Out, `keys=["é/`, log.Err)
	require.Contains(t, log.Out, `ops=[{key="é/`)
	n.Run()
	for version, put := range written {
		got, err := client.GetObject(t.Context(), &s3.GetObjectInput{
			Bucket: bucket, Key: &put.Key, VersionId: &version, ChecksumMode: types.ChecksumModeEnabled,
		})
		require.NoError(t, err)
		data, err := io.ReadAll(got.Body) // the SDK verifies the checksum
		require.NoError(t, err)
		require.NoError(t, got.Body.Close())
		require.Equal(t, *put.Value, data)
		require.Equal(t, put.ContentType, *got.ContentType)
		require.NotNil(t, got.ChecksumCRC64NVME)
	}
}

// The rows of a batch do not name the bucket's owner.
func TestBatchedObjectBelongsToItsWriter(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	bucket, client := aws.String("minikv"), n.AWS(harness.Retries)
	_, err := client.PutBucketOwnershipControls(t.Context(), &s3.PutBucketOwnershipControlsInput{
		Bucket:            bucket,
		OwnershipControls: &types.OwnershipControls{Rules: []types.OwnershipControlsRule{{ObjectOwnership: "ObjectWriter"}}},
	})
	require.NoError(t, err)
	sendBatch(t, n, []batchOp{{Op: "put", Key: "batched", Value: new([]byte("x"))}})
	require.NoError(t, harness.PutKey(t.Context(), client, *bucket, "single", []byte("x")))

	objects, err := client.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: bucket, FetchOwner: aws.Bool(true)})
	require.NoError(t, err)
	want := objects.Contents[1].Owner
	require.NotEmpty(t, *want.ID)
	require.Equal(t, want, objects.Contents[0].Owner)
	versions, err := client.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: bucket})
	require.NoError(t, err)
	require.Equal(t, want, versions.Versions[0].Owner)
	acl, err := client.GetObjectAcl(t.Context(), &s3.GetObjectAclInput{Bucket: bucket, Key: aws.String("batched")})
	require.NoError(t, err)
	require.Equal(t, want, acl.Owner)
}

// The messages of an ordinary batch of this size would leave no room for inline data.
func TestLargestBatchIsPacked(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	puts := make([]batchOp, 5000)
	for i := range puts {
		puts[i] = batchOp{Op: "put", Key: fmt.Sprintf("%0170d", i), Value: new(make([]byte, 100))}
	}
	sendBatch(t, n, puts)
	require.EqualValues(t, len(puts), harness.Metric(t, n, "minikv_meta_inline_objects"))
}

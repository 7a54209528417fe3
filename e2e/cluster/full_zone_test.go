//go:build !e2e

package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

func (z *twoZones) tryPut(t *testing.T, key string, body []byte) error {
	_, err := z.S3.PutObject(t.Context(), &s3.PutObjectInput{Bucket: new(zonesBucket), Key: &key, Body: bytes.NewReader(body)})
	return err
}

// I38, I11: a zone that is only full is not left out, and writes resume with space or a drain.
func TestFullZoneRefusesWrites(t *testing.T) {
	t.Parallel()
	for domain, named := range map[string]bool{"zone b": true, "node n2": false} {
		t.Run(domain, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				z := startTwoZones(t, named)
				bucket, body := new(zonesBucket), site.BodyOf(100_000)
				z.PutAll(t, zonesBucket, site.Contents{"kept": body, "deleted": body})
				upload, err := z.S3.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: bucket, Key: new("parts")})
				require.NoError(t, err)
				require.NoError(t, z.far.Stop())
				z.far.Args = append(z.far.Args, "--volume.reserve=1PiB")
				require.NoError(t, z.far.Open())
				site.AwaitStatus(t, z.Node, "the full volume", func(a *ops.StatusAnswer) bool {
					return slices.ContainsFunc(a.Volumes, func(v ops.StatusVolume) bool { return v.Up && v.Full })
				})

				err = z.tryPut(t, "new", body)
				require.ErrorContains(t, err, "StatusCode: 507")
				require.ErrorContains(t, err, domain+" is full")
				_, err = z.S3.UploadPart(t.Context(), &s3.UploadPartInput{
					Bucket: bucket, Key: upload.Key, UploadId: upload.UploadId, PartNumber: new(int32(1)), Body: bytes.NewReader(body),
				})
				require.ErrorContains(t, err, domain+" is full")

				z.Remove(t, zonesBucket, "deleted")
				_, err = z.S3.PutPublicAccessBlock(t.Context(), &s3.PutPublicAccessBlockInput{
					Bucket: bucket, PublicAccessBlockConfiguration: &types.PublicAccessBlockConfiguration{IgnorePublicAcls: new(true)},
				})
				require.NoError(t, err)
				z.RequireContents(t, zonesBucket, site.Contents{"kept": body})

				if named {
					require.NoError(t, z.cluster.Add("--roles=volume", "--zone=a").Open())
					require.ErrorContains(t, z.tryPut(t, "new", body), "zone b is full")
					site.Do(t, z.Site, ops.NodeDrain, &ops.NodeRequest{Node: z.far.Name})
				} else {
					require.NoError(t, z.far.Stop())
					z.far.Args = z.far.Args[:len(z.far.Args)-1]
					require.NoError(t, z.far.Open())
				}
				site.Eventually(t, func() error { return z.tryPut(t, "new", body) })
			})
		})
	}
}

// I38, I11: the zone with the smallest disk fills up first. Deletes make room there, although they
// go to the soft delete history, and no write goes on without the zone while it waits for that.
func TestDeletesMakeRoomInAFullZone(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		z := startTwoZones(t, true, "--volume.reserve=4MiB")
		usage, err := z.far.FS.GetDiskUsage("/")
		require.NoError(t, err)
		z.far.FS.SetCapacity(int64(usage.TotalBytes-usage.AvailBytes) + 48<<20)
		body := site.BodyOf(2 << 20)
		var keys []string
		for err == nil {
			require.Less(t, len(keys), 100, "writes go on without the full zone")
			keys = append(keys, fmt.Sprint(len(keys)))
			err = z.tryPut(t, keys[len(keys)-1], body)
		}
		require.ErrorContains(t, err, "zone b is full")

		z.Remove(t, zonesBucket, keys...)
		objects := site.Contents{}
		for _, key := range keys[:len(keys)/2] {
			objects[key] = body
			site.Eventually(t, func() error { return z.tryPut(t, key, body) })
			require.False(t, hasProblem(ops.ProblemDataInOneZone)(site.Call(t, z.Node, ops.Status, nil)))
		}
		z.requireSurvival(t, objects)
	})
}

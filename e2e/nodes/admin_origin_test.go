package nodes

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/internal/ops"
)

func (x *adminSuite) origin(t *testing.T) {
	const bucket = "imported"
	objects := numbered("key", 5)
	createBucket(t, x.other.s3, "source")
	x.other.putAll(t, "source", objects)

	origin := ops.Origin{Bucket: bucket, Endpoint: x.other.node.S3URL(), From: "source"}
	do(t, x.site, ops.OriginSet, &ops.OriginRequest{Origin: origin, AccessKey: inproc.RootKey, SecretKey: inproc.RootSecret})
	listed := only(t, do(t, x.site, ops.OriginList, nil).Origins)
	require.Equal(t, origin, ops.Origin{Bucket: listed.Bucket, Endpoint: listed.Endpoint, From: listed.From})
	require.Len(t, x.keys(t, bucket), len(objects), "the bucket lists the keys of its origin")

	copied := do(t, x.site, ops.OriginCopy, &ops.OriginCopyRequest{Bucket: bucket})
	require.EqualValues(t, len(objects), copied.Objects)
	require.Zero(t, copied.Failed)

	loss := ops.OriginLoss{Property: "tags", Reason: "they could not be read"}
	do(t, x.site, ops.OriginRecord, &ops.OriginRecordRequest{Bucket: bucket, Losses: []ops.OriginLoss{loss}})
	requireRefused(t, x.site, ops.OriginEnd, &ops.OriginEndRequest{Bucket: bucket}, loss.Reason)
	ended := do(t, x.site, ops.OriginEnd, &ops.OriginEndRequest{Bucket: bucket, AcceptLoss: []string{loss.Property}})
	require.Equal(t, loss.Property, only(t, ended.Losses).Property)
	require.Empty(t, do(t, x.site, ops.OriginList, nil).Origins)
	require.Empty(t, do(t, x.site, ops.OriginLosses, &ops.TakeoverLossesRequest{}).Losses, "the store has taken over no folder")

	x.other.remove(t, "source", x.other.keys(t, "source")...)
	x.requireContents(t, bucket, objects)
}

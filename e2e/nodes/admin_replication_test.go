package nodes

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

func (x *adminSuite) remotes(t *testing.T) {
	const bucket = "with-remote"
	createBucket(t, x.s3, bucket)
	createBucket(t, x.other.s3, bucket)
	added := do(t, x.site, ops.RemoteAdd, x.other.asRemote(bucket))
	scope := &ops.ReplicationScope{Bucket: bucket, Remote: added.Name}
	do(t, x.site, ops.RemoteSet, &ops.RemoteSetRequest{ReplicationScope: *scope, Bandwidth: aws.Int64(8 << 20)})
	listed := only(t, do(t, x.site, ops.RemoteList, scope).Remotes)
	require.Equal(t, x.other.node.S3URL(), listed.Endpoint)
	require.EqualValues(t, 8<<20, listed.Bandwidth)
	do(t, x.site, ops.RemoteRemove, scope)
	require.Empty(t, do(t, x.site, ops.RemoteList, &ops.ReplicationScope{Bucket: bucket}).Remotes)
}

func (x *adminSuite) replication(t *testing.T) {
	const bucket = "replicated"
	scope, objects := ops.ReplicationScope{Bucket: bucket}, numbered("key", 3)
	createBucket(t, x.s3, bucket)
	x.putAll(t, bucket, objects)
	added := do(t, x.site, ops.ReplicateAdd, &ops.ReplicateAddRequest{RemoteAddRequest: *x.other.asRemote(bucket)})
	require.True(t, added.Created)
	require.Equal(t, added.Rule, only(t, do(t, x.site, ops.ReplicateList, &scope).Rules))
	x.awaitInSync(t, bucket)
	x.other.requireContents(t, bucket, objects)

	put(t, x.other.s3, bucket, "key001", []byte("changed at the remote"))
	report := do(t, x.site, ops.ReplicateVerify, &ops.ReplicateVerifyRequest{ReplicationScope: scope, Deep: true})
	require.Equal(t, "key001", only(t, report.First).Key)
	do(t, x.site, ops.ReplicateResync, &ops.ReplicateResyncRequest{ReplicationScope: scope})
	x.awaitInSync(t, bucket)
	x.other.requireContents(t, bucket, objects)

	_, err := x.other.s3.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: aws.String(bucket), Policy: aws.String(
		`{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:PutObject",` +
			`"Resource":"arn:aws:s3:::` + bucket + `/denied"}]}`)})
	require.NoError(t, err)
	put(t, x.s3, bucket, "denied", nil)
	parked := x.awaitReplication(t, bucket, func(r ops.Replication) bool { return r.Parked > 0 })
	require.Equal(t, "denied", only(t, parked.ParkedKeys).Key)
	require.EqualValues(t, 1, do(t, x.site, ops.ReplicateSkip, &ops.ReplicateSkipRequest{ReplicationScope: scope, Key: "denied"}).Changes)
	require.EqualValues(t, 1, x.awaitInSync(t, bucket).Skipped)

	do(t, x.site, ops.ReplicateRemove, &ops.ReplicateRemoveRequest{ReplicationScope: scope, ID: added.Rule.ID})
	require.Empty(t, do(t, x.site, ops.ReplicateList, &scope).Rules)
	require.Empty(t, do(t, x.site, ops.RemoteList, &scope).Remotes)
}

func (x *adminSuite) standby(t *testing.T) {
	const bucket = "paired"
	objects := contents{}
	write := func(at *site, key string) {
		objects[key] = []byte(key)
		put(t, at.s3, bucket, key, objects[key])
	}
	unpair := func() {
		for _, s := range []*site{x.site, x.other} {
			require.Equal(t, ops.RoleNone, do(t, s, ops.ReplicateUnpair, &ops.UnpairRequest{Bucket: bucket}).Role)
		}
	}
	createBucket(t, x.s3, bucket)
	write(x.site, "existing")
	do(t, x.other, ops.ReplicateStandby, x.asRemote(bucket))
	do(t, x.site, ops.ReplicatePrimary, &ops.PrimaryRequest{RemoteAddRequest: *x.other.asRemote(bucket), EnableVersioning: true})
	x.awaitInSync(t, bucket)
	x.other.requireContents(t, bucket, objects)

	// The other store is promoted while it is cut off, so it never receives the write of "unsent".
	x.other.node.Host.Cut()
	put(t, x.s3, bucket, "unsent", []byte("unsent"))
	call(t, x.other.node, ops.ReplicatePromote, &ops.PromoteRequest{Bucket: bucket})
	x.other.node.Host.Reconnect()
	x.awaitRole(t, bucket, ops.RoleDiverged)
	rejoined := do(t, x.site, ops.ReplicateRejoin, &ops.RejoinRequest{Bucket: bucket, SaveIn: "saved"})
	require.Equal(t, "unsent", only(t, rejoined.Writes).Key)
	require.Equal(t, []byte("unsent"), get(t, x.s3, "saved", "unsent"))
	write(x.other, "after the rejoin")
	x.other.awaitInSync(t, bucket)
	x.requireContents(t, bucket, objects)
	x.requireReadOnly(t, bucket)

	promote := &ops.PromoteRequest{Bucket: bucket}
	requireRefused(t, x.site, ops.ReplicatePromote, promote, "is running")
	x.other.node.Host.Cut()
	require.Equal(t, ops.RolePrimary, do(t, x.site, ops.ReplicatePromote, promote).Role)
	write(x.site, "after the promotion")
	x.other.node.Host.Reconnect()
	x.other.awaitRole(t, bucket, ops.RoleDiverged)
	do(t, x.other, ops.ReplicateRejoin, &ops.RejoinRequest{Bucket: bucket})
	x.awaitInSync(t, bucket)

	write(x.site, "before the switch")
	require.Equal(t, ops.RoleStandby, do(t, x.site, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: bucket}).Role)
	x.requireReadOnly(t, bucket)
	write(x.other, "after the switch")
	x.other.requireContents(t, bucket, objects)

	unpair()
	write(x.site, "after the end of the pair")

	createBucket(t, x.other.s3, "inbound")
	standby := do(t, x.site, ops.ReplicateStandby, x.other.asRemote("inbound"))
	require.True(t, standby.Created)
	require.True(t, standby.Waiting)
	x.requireReadOnly(t, "inbound")
	do(t, x.site, ops.ReplicateUnpair, &ops.UnpairRequest{Bucket: "inbound"})
	put(t, x.s3, "inbound", "key", nil)
}

//go:build !e2e

package cluster

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

func (x *adminSuite) remotes(t *testing.T) {
	const bucket = "with-remote"
	site.CreateBucket(t, x.S3, bucket)
	site.CreateBucket(t, x.other.S3, bucket)
	added := site.Do(t, x.Site, ops.RemoteAdd, x.other.AsRemote(bucket))
	scope := &ops.ReplicationScope{Bucket: bucket, Remote: added.Name}
	site.Do(t, x.Site, ops.RemoteSet, &ops.RemoteSetRequest{ReplicationScope: *scope, Bandwidth: aws.Int64(8 << 20)})
	listed := site.Only(t, site.Do(t, x.Site, ops.RemoteList, scope).Remotes)
	require.Equal(t, x.other.Node.S3URL(), listed.Endpoint)
	require.EqualValues(t, 8<<20, listed.Bandwidth)
	site.Do(t, x.Site, ops.RemoteRemove, scope)
	require.Empty(t, site.Do(t, x.Site, ops.RemoteList, &ops.ReplicationScope{Bucket: bucket}).Remotes)
}

func (x *adminSuite) replication(t *testing.T) {
	const bucket = "replicated"
	scope, objects := ops.ReplicationScope{Bucket: bucket}, site.Numbered("key", 3)
	site.CreateBucket(t, x.S3, bucket)
	x.PutAll(t, bucket, objects)
	added := site.Do(t, x.Site, ops.ReplicateAdd, &ops.ReplicateAddRequest{RemoteAddRequest: *x.other.AsRemote(bucket)})
	require.True(t, added.Created)
	require.Equal(t, added.Rule, site.Only(t, site.Do(t, x.Site, ops.ReplicateList, &scope).Rules))
	x.AwaitInSync(t, bucket)
	x.other.RequireContents(t, bucket, objects)

	site.Put(t, x.other.S3, bucket, "key001", []byte("changed at the remote"))
	report := site.Do(t, x.Site, ops.ReplicateVerify, &ops.ReplicateVerifyRequest{ReplicationScope: scope, Deep: true})
	require.Equal(t, "key001", site.Only(t, report.First).Key)
	site.Do(t, x.Site, ops.ReplicateResync, &ops.ReplicateResyncRequest{ReplicationScope: scope})
	x.AwaitInSync(t, bucket)
	x.other.RequireContents(t, bucket, objects)

	_, err := x.other.S3.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: aws.String(bucket), Policy: aws.String(
		`{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:PutObject",` +
			`"Resource":"arn:aws:s3:::` + bucket + `/denied"}]}`)})
	require.NoError(t, err)
	site.Put(t, x.S3, bucket, "denied", nil)
	parked := x.AwaitReplication(t, bucket, func(r ops.Replication) bool { return r.Parked > 0 })
	require.Equal(t, "denied", site.Only(t, parked.ParkedKeys).Key)
	require.EqualValues(t, 1, site.Do(t, x.Site, ops.ReplicateSkip, &ops.ReplicateSkipRequest{ReplicationScope: scope, Key: "denied"}).Changes)
	require.EqualValues(t, 1, x.AwaitInSync(t, bucket).Skipped)

	site.Do(t, x.Site, ops.ReplicateRemove, &ops.ReplicateRemoveRequest{ReplicationScope: scope, ID: added.Rule.ID})
	require.Empty(t, site.Do(t, x.Site, ops.ReplicateList, &scope).Rules)
	require.Empty(t, site.Do(t, x.Site, ops.RemoteList, &scope).Remotes)
}

func (x *adminSuite) standby(t *testing.T) {
	const bucket = "paired"
	objects := site.Contents{}
	write := func(at *site.Site, key string) {
		objects[key] = []byte(key)
		site.Put(t, at.S3, bucket, key, objects[key])
	}
	unpair := func() {
		for _, s := range []*site.Site{x.Site, x.other} {
			require.Equal(t, ops.RoleNone, site.Do(t, s, ops.ReplicateUnpair, &ops.UnpairRequest{Bucket: bucket}).Role)
		}
	}
	site.CreateBucket(t, x.S3, bucket)
	write(x.Site, "existing")
	site.Do(t, x.other, ops.ReplicateStandby, x.AsRemote(bucket))
	site.Do(t, x.Site, ops.ReplicatePrimary, &ops.PrimaryRequest{RemoteAddRequest: *x.other.AsRemote(bucket), EnableVersioning: true})
	x.AwaitInSync(t, bucket)
	x.other.RequireContents(t, bucket, objects)

	// The other store is promoted while it is cut off, so it never receives the write of "unsent".
	x.other.Node.Host.Cut()
	site.Put(t, x.S3, bucket, "unsent", []byte("unsent"))
	site.Call(t, x.other.Node, ops.ReplicatePromote, &ops.PromoteRequest{Bucket: bucket})
	x.other.Node.Host.Reconnect()
	x.AwaitRole(t, bucket, ops.RoleDiverged)
	rejoined := site.Do(t, x.Site, ops.ReplicateRejoin, &ops.RejoinRequest{Bucket: bucket, SaveIn: "saved"})
	require.Equal(t, "unsent", site.Only(t, rejoined.Writes).Key)
	require.Equal(t, []byte("unsent"), site.Get(t, x.S3, "saved", "unsent"))
	write(x.other, "after the rejoin")
	x.other.AwaitInSync(t, bucket)
	x.RequireContents(t, bucket, objects)
	x.RequireReadOnly(t, bucket)

	promote := &ops.PromoteRequest{Bucket: bucket}
	site.RequireRefused(t, x.Site, ops.ReplicatePromote, promote, "is running")
	x.other.Node.Host.Cut()
	require.Equal(t, ops.RolePrimary, site.Do(t, x.Site, ops.ReplicatePromote, promote).Role)
	write(x.Site, "after the promotion")
	x.other.Node.Host.Reconnect()
	x.other.AwaitRole(t, bucket, ops.RoleDiverged)
	site.Do(t, x.other, ops.ReplicateRejoin, &ops.RejoinRequest{Bucket: bucket})
	x.AwaitInSync(t, bucket)

	write(x.Site, "before the switch")
	require.Equal(t, ops.RoleStandby, site.Do(t, x.Site, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: bucket}).Role)
	x.RequireReadOnly(t, bucket)
	write(x.other, "after the switch")
	x.other.RequireContents(t, bucket, objects)

	unpair()
	write(x.Site, "after the end of the pair")

	site.CreateBucket(t, x.other.S3, "inbound")
	standby := site.Do(t, x.Site, ops.ReplicateStandby, x.other.AsRemote("inbound"))
	require.True(t, standby.Created)
	require.True(t, standby.Waiting)
	x.RequireReadOnly(t, "inbound")
	site.Do(t, x.Site, ops.ReplicateUnpair, &ops.UnpairRequest{Bucket: "inbound"})
	site.Put(t, x.S3, "inbound", "key", nil)
}

// consistentPromotion needs the newest format level.
func (x *adminSuite) consistentPromotion(t *testing.T) {
	const bucket = "promoted"
	objects := site.Numbered("key", 3)
	site.CreateBucket(t, x.other.S3, bucket)
	site.Do(t, x.Site, ops.ReplicateStandby, x.other.AsRemote(bucket))
	site.Do(t, x.other, ops.ReplicatePrimary, &ops.PrimaryRequest{RemoteAddRequest: *x.AsRemote(bucket), EnableVersioning: true})
	x.other.PutAll(t, bucket, objects)
	index := x.AwaitInSync(t, bucket).Pair.CompleteIndex
	x.other.PutAll(t, bucket, site.Contents{"key000": []byte("later"), "later": nil})
	x.AwaitInSync(t, bucket)

	q := &ops.PromoteConsistentRequest{Buckets: []ops.CutMoment{{Bucket: bucket, Index: index}}}
	require.Contains(t, site.Only(t, site.Do(t, x.Site, ops.ReplicatePromoteConsistent, q).LeftOut).Reason, "has a running primary")
	q.Force = true
	require.Equal(t, ops.RolePrimary, site.Only(t, site.Do(t, x.Site, ops.ReplicatePromoteConsistent, q).Buckets).Role)
	x.RequireContents(t, bucket, objects)
	for _, s := range []*site.Site{x.Site, x.other} {
		site.Do(t, s, ops.ReplicateUnpair, &ops.UnpairRequest{Bucket: bucket})
	}
}

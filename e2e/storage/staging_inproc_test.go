//go:build !e2e

package storage

import (
	"bytes"
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/gateway"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/node"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// stagingStore starts a store that stages small objects in the metadata. They stay there until the
// test calls move, which runs the mover until all are on volumes.
func stagingStore(t *testing.T) (p *inproc.Store, move func()) {
	p = inproc.Start(t, func(o *gateway.Options) {
		o.Staging, o.CustomerKeysPlain = objects.Staging{On: true, Max: object.InlineMax}, true
	})
	return p, func() {
		mover := p.OpenGateway(func(o *gateway.Options) { o.Node, o.WorkerInterval = "mover", time.Millisecond })
		defer mover.Close()
		require.Eventually(t, func() bool {
			a, err := p.Meta.Read(t.Context(), &metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}})
			return err == nil && a.GetStats().InlineObjects == 0
		}, time.Minute, time.Millisecond)
	}
}

// Moving staged objects to volumes does not change any response. The test covers each encryption
// mode, locked and noncurrent versions, a copy, and a bucket that is over its quota.
func TestMoveChangesNothingThatClientsSee(t *testing.T) {
	t.Parallel()
	p, move := stagingStore(t)
	c, ctx, bucket := p.Client(inproc.RootKey, inproc.RootSecret), t.Context(), new("locked")
	_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: bucket, ObjectLockEnabledForBucket: new(true)})
	require.NoError(t, err)
	customerKey, customerMD5 := new(strings.Repeat("A", 43)+"="), new("cLyPS3KoaSFGi/joRB3OUQ==") // 32 zero bytes
	var gets []*s3.GetObjectInput
	var want [][]byte
	for i, in := range []*s3.PutObjectInput{
		{},
		{ServerSideEncryption: types.ServerSideEncryptionAes256},
		{ServerSideEncryption: types.ServerSideEncryptionAwsKms},
		{SSECustomerAlgorithm: new("AES256"), SSECustomerKey: customerKey, SSECustomerKeyMD5: customerMD5},
		{ObjectLockMode: types.ObjectLockModeCompliance, ObjectLockRetainUntilDate: new(time.Now().Add(time.Hour)), Tagging: new("a=b")},
	} {
		body := harness.Noise(uint64(i), object.InlineMax-i*3000)
		in.Bucket, in.Key, in.Body = bucket, new("key"), bytes.NewReader(body)
		out, err := c.PutObject(ctx, in)
		require.NoError(t, err)
		get := s3.GetObjectInput{Bucket: bucket, Key: in.Key, VersionId: out.VersionId, ChecksumMode: types.ChecksumModeEnabled,
			SSECustomerAlgorithm: in.SSECustomerAlgorithm, SSECustomerKey: in.SSECustomerKey, SSECustomerKeyMD5: in.SSECustomerKeyMD5}
		ranged := get
		ranged.Range = new("bytes=100-199")
		gets, want = append(gets, &get, &ranged), append(want, body, body[100:200])
	}
	_, err = c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: bucket, Key: new("copy"), CopySource: new("locked/key?versionId=" + *gets[2].VersionId)})
	require.NoError(t, err)
	gets, want = append(gets, &s3.GetObjectInput{Bucket: bucket, Key: new("copy")}), append(want, want[2])
	row, err := p.Objects.Bucket(ctx, objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: "locked"})
	require.NoError(t, err)
	_, err = p.Meta.Do(ctx, &metapb.Command{Op: &metapb.Command_SetQuota{SetQuota: &metapb.SetQuota{
		Bucket: &metapb.BucketRef{Name: row.Name, Id: row.Id, Revision: row.Revision}, Bytes: 1, Objects: 1,
	}}})
	require.NoError(t, err)

	read := func() (seen []s3.GetObjectOutput) {
		for i, in := range gets {
			out, err := c.GetObject(ctx, in)
			require.NoError(t, err)
			body, err := io.ReadAll(out.Body)
			require.NoError(t, err)
			require.True(t, bytes.Equal(want[i], body), i)
			out.Body, out.ResultMetadata = nil, s3.GetObjectOutput{}.ResultMetadata
			seen = append(seen, *out)
		}
		return seen
	}
	before := read()
	require.Zero(t, p.Blobs.Prepared.Load())
	move()
	require.EqualValues(t, 6, p.Blobs.Prepared.Load())
	require.Equal(t, before, read())
}

// A reader that has read a staged object's row still gets that object's data, even if the object is
// moved to a volume and overwritten before the reader fetches the data.
func TestReaderRacesAMove(t *testing.T) {
	t.Parallel()
	p, move := stagingStore(t)
	c, ctx := p.Client(inproc.RootKey, inproc.RootSecret), t.Context()
	_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: new("races")})
	require.NoError(t, err)
	put := func(body string) {
		for key, sse := range map[string]types.ServerSideEncryption{"plain": "", "encrypted": types.ServerSideEncryptionAes256} {
			_, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: new("races"), Key: &key, Body: strings.NewReader(body), ServerSideEncryption: sse})
			require.NoError(t, err)
		}
	}
	put("first")
	ask := objects.Ask{Who: p.Directory.ByKey(inproc.RootKey), Action: iam.ListBucket, Bucket: "races"}
	page, err := p.Objects.List(ctx, ask, &metapb.ListObjectsQuery{Limit: 10})
	require.NoError(t, err)
	require.Len(t, page.Entries, 2)
	move()
	put("second")
	for _, e := range page.Entries {
		require.True(t, e.Row.Staged)
		r, err := p.Objects.OpenRow(ctx, ask, page.Bucket, e)
		require.NoError(t, err)
		body, err := io.ReadAll(r)
		require.NoError(t, err)
		require.NoError(t, r.Close())
		require.Equal(t, "first", string(body))
	}
}

// A batch that has only gets adds no entry to the Raft log. The result of a batch already contains
// the inline data of all its objects. Simulated time keeps the leader's periodic entries out of the
// count.
func TestBatchOfGetsIsARead(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		n := inproc.NewNode(t, network, "n1")
		accounts := gateway.NewAccounts(inproc.Users, nil)
		n.Adjust = func(o *node.Options) {
			o.AdjustGateway = func(o *gateway.Options) {
				o.Accounts, o.Staging = accounts, objects.Staging{On: true, Max: object.InlineMax}
				o.Node = "" // no mover runs
			}
		}
		require.NoError(t, n.Open())
		c, ctx := n.S3(network.NewHost().Client()), t.Context()
		_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: new("gets")})
		require.NoError(t, err)
		body := harness.Noise(1, object.InlineMax)
		require.NoError(t, harness.PutKey(ctx, c, "gets", "key", body))
		index := func() uint64 {
			synctest.Wait()
			a, err := n.Gateway().Origins.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}})
			require.NoError(t, err)
			return a.Index
		}
		ops := make([]objects.BatchOp, 600) // more inline data than two metadata responses can hold
		for i := range ops {
			ops[i] = objects.BatchOp{Key: "key", Get: true}
		}
		for entries, ops := range [][]objects.BatchOp{ops, append(ops, objects.BatchOp{Key: "key", Delete: true})} {
			before := index()
			res, err := n.Gateway().Objects.Batch(ctx, objects.Ask{Who: accounts.Directory().ByKey(inproc.RootKey), Bucket: "gets"}, ops)
			require.NoError(t, err)
			require.EqualValues(t, entries, index()-before)
			for i := range 600 {
				require.True(t, bytes.Equal(body, res.Entry(i, "key").Inline.GetData()), i)
			}
		}
	})
}

// fullVolume refuses blobs while full is set.
type fullVolume struct {
	objects.Volume
	full atomic.Bool
}

func (v *fullVolume) Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (bool, error) {
	if v.full.Load() {
		return false, errs.E("test", errs.StorageFull, "the disk is full")
	}
	return v.Volume.Prepare(ctx, id, ep, data)
}

// Once the mover finds the volumes full, small writes get 507 like all others, and staged objects
// stay readable. Writes and the mover resume when there is space again (I11).
func TestStagingStopsWhileVolumesAreFull(t *testing.T) {
	t.Parallel()
	v := new(fullVolume)
	v.full.Store(true)
	p := inproc.StartWithVolume(t, v, func(o *gateway.Options) {
		o.Staging = objects.Staging{On: true, Max: object.InlineMax, InlineMax: 10}
		o.Node, o.WorkerInterval = "g", time.Millisecond
	})
	v.Volume = p.Blobs
	c, ctx := p.Client(inproc.RootKey, inproc.RootSecret), t.Context()
	_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: new("full")})
	require.NoError(t, err)
	body := harness.Noise(1, 1000)
	require.NoError(t, harness.PutKey(ctx, c, "full", "staged", body))
	awaitStats := func(ok func(*metapb.StatsAnswer) bool) {
		require.Eventually(t, func() bool {
			a, err := p.Meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}})
			return err == nil && ok(a.GetStats())
		}, time.Minute, time.Millisecond)
	}
	awaitStats(func(s *metapb.StatsAnswer) bool { return len(s.Failing) == 1 })
	for _, size := range []int{1, 1000} {
		harness.RequireStatus(t, harness.PutKey(ctx, c, "full", "refused", body[:size]), 507, "InsufficientStorage")
	}
	require.Equal(t, body, harness.Get(t, c, "full", "staged"))

	v.full.Store(false)
	require.NoError(t, harness.PutKey(ctx, c, "full", "later", body))
	awaitStats(func(s *metapb.StatsAnswer) bool { return s.InlineObjects == 0 && len(s.Failing) == 0 })
	require.Equal(t, body, harness.Get(t, c, "full", "staged"))
}

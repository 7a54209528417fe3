// Package inproc starts a whole store in the test's own process, from the S3 port to a disk in
// memory, and sends signed requests to it. The race detector sees all of the store.
package inproc

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"minikv/coordinator"
	"minikv/coordinator/kv"
	"minikv/gateway"
	"minikv/gateway/iam"
	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/gateway/objects"
	"minikv/gateway/origin"
	"minikv/internal/metaclient"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
	"minikv/volume"
	"minikv/volume/store"
)

// Store is a gateway over a real coordinator in this process, on a loopback port, and a
// real volume in memory.
type Store struct {
	T       testing.TB
	URL     string
	Blobs   *CountingVolume
	Gateway *gateway.Gateway
	options gateway.Options // of the gateway, without its listener
	instead objects.Volume  // of volume; nil: none

	Meta      objects.Metadata
	Objects   *objects.Objects
	Origins   *origin.Store
	Ring      *keyring.Ring
	Directory *iam.Directory
	Keys      *kms.Keys
	tokens    map[string]string // of sessions, by access key
}

// The credentials of Users.
const (
	RootKey, RootSecret   = "AKINPROC", "inproc-secret"
	OtherKey, OtherSecret = "AKOTHER", "other-secret"
	ThirdKey, ThirdSecret = "AKTHIRD", "third-secret"
)

// Users are the three accounts of every store. The first one is root.
var Users = []iam.User{
	{Account: iam.Account{AccessKey: RootKey, CanonicalID: "inproc-id", AccountID: "111111111111", DisplayName: "inproc", Root: true}, SecretKey: RootSecret},
	{Account: iam.Account{AccessKey: OtherKey, CanonicalID: "other-id", AccountID: "222222222222", DisplayName: "other"}, SecretKey: OtherSecret},
	{Account: iam.Account{AccessKey: ThirdKey, CanonicalID: "third-id", AccountID: "333333333333", DisplayName: "third", Email: "Third@example.org"}, SecretKey: ThirdSecret},
}

// Start starts a store that runs until the test ends.
func Start(t testing.TB, change ...func(*gateway.Options)) *Store {
	return StartWithVolume(t, nil, change...)
}

// StartWithVolume is Start with another volume, unless that is nil.
func StartWithVolume(t testing.TB, instead objects.Volume, change ...func(*gateway.Options)) *Store {
	t.Helper()
	return StartWithDay(t, instead, 0, change...)
}

// StartWithDay also says how long a day is for lifecycle rules.
func StartWithDay(t testing.TB, instead objects.Volume, day time.Duration, change ...func(*gateway.Options)) *Store {
	t.Helper()
	return StartAtLevel(t, 0, instead, day, change...)
}

// StartAtLevel also sets the format level of the new store; 0: the newest.
func StartAtLevel(t testing.TB, level uint32, instead objects.Volume, day time.Duration, change ...func(*gateway.Options)) *Store {
	t.Helper()
	log := zaptest.NewLogger(t, zaptest.Level(zap.ErrorLevel))
	cfg := coordinator.Config{
		FS: vfs.NewMem(), Dir: "/meta", Log: log, Fatal: func(err error) { t.Errorf("fatal: %v", err) },
		Pool:         coordinator.Pool{Shards: 16},
		Volumes:      []*metapb.VolumeRow{{Number: 1, Id: make([]byte, 16)}},
		BallastBytes: -1, Day: day, FoundLevel: level,
		Space: func() (free, total uint64, err error) { return 1 << 40, 1 << 40, nil },
		KV:    kv.Options{CacheBytes: 1 << 20, MemTableBytes: 256 << 10},
	}
	cfg.Raft.SegmentBytes = 1 << 20
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	coord, err := coordinator.Open(ctx, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = coord.Close() })
	require.NoError(t, coord.WaitReady(ctx))
	meta, err := metaclient.New(ctx, coord, metaclient.Config{RetryFor: time.Minute})
	require.NoError(t, err)
	t.Cleanup(func() { _ = meta.Close() })
	vol, err := volume.Open("/volume", volume.Config{Store: store.Options{FS: vfs.NewMem(), Reserve: -1, Ballast: -1}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = vol.Close() })
	p := &Store{T: t, Blobs: &CountingVolume{Server: vol}, instead: instead, Meta: meta}
	accounts := gateway.NewAccounts(Users, nil)
	p.options = gateway.Options{
		Accounts: accounts, Connect: gateway.Connected(meta, p), Log: log, LifecycleDay: day,
		// A key file: deriving a key from a cluster secret takes longer than most tests.
		RingSlots:  []keyring.Slot{keyring.File{Read: func() ([]byte, error) { return make([]byte, 32), nil }}},
		ReachAllow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
	}
	for _, c := range change {
		c(&p.options)
	}
	l, url := listen(t)
	g := p.OpenGateway(func(o *gateway.Options) { o.S3 = l })
	p.URL, p.Gateway, p.Directory = url, g, accounts.Directory()
	p.Objects, p.Origins, p.Ring, p.Keys = g.Objects, g.Origins, g.Ring, g.Keys
	return p
}

// listen opens a loopback port and returns it with its URL.
func listen(t testing.TB) (net.Listener, string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	return l, "http://" + l.Addr().String()
}

// OpenGateway opens a gateway over the store, which runs until the test ends.
func (p *Store) OpenGateway(change ...func(*gateway.Options)) *gateway.Gateway {
	opt := p.options
	for _, c := range change {
		c(&opt)
	}
	g, err := gateway.Open(p.T.Context(), opt)
	require.NoError(p.T, err)
	p.T.Cleanup(func() {
		g.Close()
		require.Empty(p.T, g.Failed(), "a listener failed")
	})
	return g
}

// AnotherGateway returns the URL of another gateway, which shares only the store with the first.
func (p *Store) AnotherGateway(change ...func(*gateway.Options)) string {
	l, url := listen(p.T)
	p.OpenGateway(append(change, func(o *gateway.Options) { o.S3 = l })...)
	return url
}

// Volume implements objects.Volumes.
func (p *Store) Volume(n uint32) (objects.Volume, bool) {
	if p.instead != nil {
		return p.instead, n == 1
	}
	return p.Blobs, n == 1
}

func (p *Store) Client(key, secret string) *s3.Client {
	return s3.New(s3.Options{
		Region: "us-east-1", BaseEndpoint: aws.String(p.URL), UsePathStyle: true, Retryer: aws.NopRetryer{},
		Credentials: credentials.NewStaticCredentialsProvider(key, secret, ""),
	})
}

// Bucket makes a client and a bucket.
func (p *Store) Bucket() (*s3.Client, *string) {
	p.T.Helper()
	c := p.Client(RootKey, RootSecret)
	name := aws.String("bucket")
	_, err := c.CreateBucket(p.T.Context(), &s3.CreateBucketInput{Bucket: name})
	require.NoError(p.T, err)
	return c, name
}

// CountingVolume is a real volume that counts the blobs it was given.
type CountingVolume struct {
	*volume.Server
	Prepared atomic.Int64
	Change   func([]byte) []byte // of blobs that come; nil: they are kept as they are
}

// PrepareMany counts and changes blobs as Prepare does.
func (v *CountingVolume) PrepareMany(ctx context.Context, ids []object.BlobID, epochs []object.Epochs, data [][]byte) (bool, error) {
	v.Prepared.Add(int64(len(ids)))
	if v.Change != nil {
		data = slices.Clone(data)
		for i := range data {
			data[i] = v.Change(slices.Clone(data[i]))
		}
	}
	return v.Server.PrepareMany(ctx, ids, epochs, data)
}

// Prepare implements objects.Volume.
func (v *CountingVolume) Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (bool, error) {
	v.Prepared.Add(1)
	if v.Change != nil {
		data = [][]byte{v.Change(slices.Concat(data...))}
	}
	return v.Server.Prepare(ctx, id, ep, data)
}

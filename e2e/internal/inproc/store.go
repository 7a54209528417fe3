// Package inproc runs nodes inside the test's own process, where the race detector covers all of
// them.
//
// A Store is one node on a loopback port, and a Sender sends signed requests to it. Begin with
// Start. A Node or a Cluster runs on an in-memory network in simulated time, and can be killed.
// Begin with StartNode or StartCluster.
package inproc

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/gateway"
	"minikv/gateway/auth/iam"
	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/gateway/objects"
	"minikv/gateway/origin"
	"minikv/internal/node"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume"
)

// Store is a node with one in-memory disk that listens on a loopback port. Staging, compression,
// soft delete and the background workers are off, unless a test turns them on.
type Store struct {
	T              testing.TB
	URL            string
	Node           *node.Node
	Blobs          *CountingVolume
	Gateway        *gateway.Gateway
	options        gateway.Options // the options for additional gateways
	volumeOverride objects.Volume  // if not nil, used instead of Blobs

	Meta      objects.Metadata
	Objects   *objects.Objects
	Origins   *origin.Store
	Ring      *keyring.Ring
	Directory *iam.Directory
	Keys      *kms.Keys
	tokens    map[string]string // session tokens, by access key
}

// These are the access keys and secret keys of Users.
const (
	RootKey, RootSecret   = "AKINPROC", "inproc-secret"
	OtherKey, OtherSecret = "AKOTHER", "other-secret"
	ThirdKey, ThirdSecret = "AKTHIRD", "third-secret"
)

// Users lists the three accounts that every Store has. The first one is root.
var Users = []iam.User{
	{Account: iam.Account{AccessKey: RootKey, CanonicalID: "inproc-id", AccountID: "111111111111", DisplayName: "inproc", Root: true}, SecretKey: RootSecret},
	{Account: iam.Account{AccessKey: OtherKey, CanonicalID: "other-id", AccountID: "222222222222", DisplayName: "other"}, SecretKey: OtherSecret},
	{Account: iam.Account{AccessKey: ThirdKey, CanonicalID: "third-id", AccountID: "333333333333", DisplayName: "third", Email: "Third@example.org"}, SecretKey: ThirdSecret},
}

// loopbackArgs are the flags of a node on real sockets.
var loopbackArgs = []string{"--s3=127.0.0.1:0", "--rest=127.0.0.1:0", "--shutdown-delay=0s", "--log-level=error"}

// Serve starts a node with the flags and the environment of minikv serve, on loopback ports and an
// in-memory disk. Unlike Start, it turns no feature off. The node runs until the test ends.
func Serve(t testing.TB, args, env []string) *node.Node {
	t.Helper()
	cfg, err := LoadConfig(slices.Concat(loopbackArgs, args), env)
	require.NoError(t, err)
	cfg.ShutdownTimeout = 0
	ctx, cancel := context.WithTimeout(t.Context(), openMax)
	defer cancel()
	n, err := node.Open(ctx, node.Options{
		Config: cfg, FS: vfs.NewMem(), Log: t.Output(), Fatal: func(err error) { t.Errorf("fatal: %v", err) },
		AdjustCoordinator: useLittleMemory, Intervals: node.Intervals{Workers: 50 * time.Millisecond},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	return n
}

// Start starts a store that runs until the test ends.
func Start(t testing.TB, change ...func(*gateway.Options)) *Store {
	return StartWithVolume(t, nil, change...)
}

// StartWithVolume is like Start, but the gateway uses override as its volume if that is not nil.
func StartWithVolume(t testing.TB, override objects.Volume, change ...func(*gateway.Options)) *Store {
	t.Helper()
	return StartWithDay(t, override, 0, change...)
}

// StartWithDay is like StartWithVolume, and also sets the length of a day for lifecycle rules. Zero
// means the default.
func StartWithDay(t testing.TB, override objects.Volume, day time.Duration, change ...func(*gateway.Options)) *Store {
	t.Helper()
	return StartAtLevel(t, 0, override, day, change...)
}

// StartAtLevel is like StartWithDay, and also sets the format level of the new store. Zero means
// the newest level.
func StartAtLevel(t testing.TB, level uint32, override objects.Volume, day time.Duration, change ...func(*gateway.Options)) *Store {
	t.Helper()
	cfg, err := LoadConfig(slices.Concat(loopbackArgs, []string{
		"--console.address=off", "--staging.mode=off", "--inline.max=0", "--compression=off", "--soft-delete.period=off",
	}), nil)
	require.NoError(t, err)
	cfg.LifecycleDay, cfg.ShutdownTimeout = cmp.Or(day, cfg.LifecycleDay), 0
	p, accounts := &Store{T: t, volumeOverride: override}, gateway.NewAccounts(Users, nil)
	ctx, cancel := context.WithTimeout(t.Context(), openMax)
	defer cancel()
	p.Node, err = node.Open(ctx, node.Options{
		Config: cfg, FS: vfs.NewMem(), Log: t.Output(), Fatal: func(err error) { t.Errorf("fatal: %v", err) },
		AdjustCoordinator: func(c *coordinator.Config) {
			useLittleMemory(c)
			c.FoundLevel = level
		},
		AdjustGateway: func(o *gateway.Options) {
			o.Accounts, o.Node, o.RESTBucket, o.Connect = accounts, "", "", p.countingBlobs(o.Connect)
			// Use a fixed key for the key ring, so that no key file in the data directory is needed.
			o.RingSlots = []keyring.Slot{keyring.File{Read: func() ([]byte, error) { return make([]byte, 32), nil }}}
			for _, c := range change {
				c(o)
			}
			p.options = *o
		},
	})
	require.NoError(t, err)
	g := p.Node.Gateway()
	t.Cleanup(func() {
		require.NoError(t, p.Node.Close())
		require.Empty(t, g.Failed(), "a listener failed")
	})
	p.URL, p.Gateway, p.Directory, p.Meta = "http://"+p.Node.S3Addr().String(), g, accounts.Directory(), g.Origins.Metadata
	o := &p.options
	o.Connect, o.S3, o.REST, o.Metrics, o.Requests = gateway.Connected(p.Meta, p), nil, nil, nil, nil
	p.Objects, p.Origins, p.Ring, p.Keys = g.Objects, g.Origins, g.Ring, g.Keys
	return p
}

// countingBlobs wraps connect so that the node's gateway reaches its volume through p.Blobs.
func (p *Store) countingBlobs(connect func(context.Context) (gateway.Backend, error)) func(context.Context) (gateway.Backend, error) {
	return func(ctx context.Context) (gateway.Backend, error) {
		b, err := connect(ctx)
		if err != nil {
			return b, err
		}
		own, _ := b.Volumes.Volume(1)
		p.Blobs, b.Volumes = &CountingVolume{Server: own.(*volume.Server)}, p
		return b, nil
	}
}

// listen opens a loopback port and returns it with its URL.
func listen(t testing.TB) (net.Listener, string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	return l, "http://" + l.Addr().String()
}

// OpenGateway opens an additional gateway for the store. It runs until the test ends.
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

// AnotherGateway opens an additional gateway with its own S3 port, and returns its URL. It shares
// only the metadata and the volume with the first gateway.
func (p *Store) AnotherGateway(change ...func(*gateway.Options)) string {
	l, url := listen(p.T)
	p.OpenGateway(append(change, func(o *gateway.Options) { o.S3 = l })...)
	return url
}

// Volume implements objects.Volumes.
func (p *Store) Volume(n uint32) (objects.Volume, bool) {
	if p.volumeOverride != nil {
		return p.volumeOverride, n == 1
	}
	return p.Blobs, n == 1
}

// Client returns an S3 client with the given credentials that does not retry.
func (p *Store) Client(key, secret string) *s3.Client {
	return s3.New(s3.Options{
		Region: "us-east-1", BaseEndpoint: aws.String(p.URL), UsePathStyle: true, Retryer: aws.NopRetryer{},
		Credentials: credentials.NewStaticCredentialsProvider(key, secret, ""),
	})
}

// Bucket creates a bucket as root, and returns root's client and the bucket's name.
func (p *Store) Bucket() (*s3.Client, *string) {
	p.T.Helper()
	c := p.Client(RootKey, RootSecret)
	name := aws.String("bucket")
	_, err := c.CreateBucket(p.T.Context(), &s3.CreateBucketInput{Bucket: name})
	require.NoError(p.T, err)
	return c, name
}

// CountingVolume wraps a real volume and counts the blobs that are prepared on it.
type CountingVolume struct {
	*volume.Server
	Prepared atomic.Int64
	// Change, if not nil, transforms the data of each blob before it is stored.
	Change func([]byte) []byte
}

// PrepareMany counts and transforms the blobs, as Prepare does.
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

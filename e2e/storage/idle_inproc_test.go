//go:build !e2e

package storage

import (
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/node"
	"minikv/internal/ops"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

var threeDisks = append([]string{"--data=/d3"}, site.TwoDisks...)

// idleServer is a single server in simulated time whose disk operations are recorded.
type idleServer struct {
	*site.Site
	network *memnet.Network

	mu       sync.Mutex
	accesses []diskAccess
	fault    func(vfs.Op) vfs.Fault // may be nil
}

type diskAccess struct {
	at   time.Time
	kind vfs.OpKind
	path string
}

// withIdleServer runs a test on a server that has stored objects, and then rested for a while.
func withIdleServer(t *testing.T, args []string, test func(*testing.T, *idleServer)) {
	site.Simulate(t, func(t *testing.T) {
		network, s := new(memnet.Network), new(idleServer)
		s.network = network
		n := inproc.NewNode(t, network, "n1", args...)
		n.Adjust = func(o *node.Options) {
			o.FS = vfs.NewInject(o.FS, vfs.Hooks{Before: s.record})
			o.Intervals = node.Intervals{}
		}
		require.NoError(t, n.Open())
		s.Site = site.At(n, network.NewHost().Client())
		site.PutAllSizes(t, s.S3, "bucket")
		time.Sleep(3 * time.Minute)
		test(t, s)
		require.NoError(t, n.Stop())
	})
}

func (s *idleServer) record(op vfs.Op) vfs.Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The key file is checked every minute, which keeps it in the page cache.
	reads := op.Kind == vfs.OpRead && path.Base(op.Path) != "ring.key"
	if op.Kind.Changes() || reads {
		s.accesses = append(s.accesses, diskAccess{time.Now(), op.Kind, op.Path})
	}
	if s.fault == nil {
		return vfs.Fault{}
	}
	return s.fault(op)
}

func (s *idleServer) setFault(fault func(vfs.Op) vfs.Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = fault
}

// rest lets time pass, and returns the reads and writes in that time.
func (s *idleServer) rest(d time.Duration) []diskAccess {
	began := time.Now()
	time.Sleep(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	return site.Filter(s.accesses, func(a diskAccess) bool { return a.at.After(began) })
}

func (s *idleServer) restart(t *testing.T) {
	require.NoError(t, s.Node.Stop())
	require.NoError(t, s.Node.Open())
}

func TestIdleServerUsesItsDisksOnceInAnEpoch(t *testing.T) {
	for name, args := range map[string][]string{"one disk": nil, "three disks": threeDisks} {
		t.Run(name, func(t *testing.T) {
			withIdleServer(t, append(args, "--epoch.interval=17m"), func(t *testing.T, s *idleServer) {
				const epochs = 4 // enough for the gateway's session to expire, and for hourly tasks
				var bursts []string
				var began time.Time
				for _, a := range s.rest(epochs * 17 * time.Minute) {
					if a.at.Sub(began) > 10*time.Second {
						began = a.at
						bursts = append(bursts, a.at.Format(time.TimeOnly)+" "+a.kind.String()+" "+a.path)
					}
				}
				require.Len(t, bursts, epochs)
				site.PutAllSizes(t, s.S3, "later")
				site.RequireAllSizes(t, s.S3, "bucket")
			})
		})
	}
}

func TestRecordingTheUseOfKeysWakesNoDisk(t *testing.T) {
	const epoch = 27 * time.Minute
	withIdleServer(t, []string{"--epoch.interval=27m"}, func(t *testing.T, s *idleServer) {
		lastUse := func() time.Time {
			a, err := s.Node.Gateway().Origins.Read(t.Context(), &metapb.Query{
				Q: &metapb.Query_KeyUses{KeyUses: &metapb.KeyUsesQuery{AccessKeys: []string{inproc.RootKey}}},
			})
			require.NoError(t, err)
			return time.UnixMilli(a.GetKeyUses().TimesMs[0])
		}
		for range 3 {
			used := time.Now().Truncate(time.Millisecond)
			_, err := s.S3.ListBuckets(t.Context(), nil)
			require.NoError(t, err)
			accesses := site.Filter(s.rest(epoch), func(a diskAccess) bool { return strings.Contains(a.path, "/coordinator/") })
			require.Less(t, accesses[len(accesses)-1].at.Sub(accesses[0].at), 10*time.Second, "the disk woke up twice")
			require.False(t, lastUse().Before(used))
		}
	})
}

func TestScrubsRestAcrossRestarts(t *testing.T) {
	withIdleServer(t, []string{"--scrub.interval=20m"}, func(t *testing.T, s *idleServer) {
		scrubbed := func(d time.Duration) (volume, metadata bool) {
			files := site.Pluck(s.rest(d), func(a diskAccess) string { return path.Base(a.path) })
			return slices.Contains(files, "SCRUB"), slices.Contains(files, "SCRUBBED")
		}
		for range 2 {
			s.restart(t)
			time.Sleep(time.Second)
			volume, metadata := scrubbed(15 * time.Minute)
			require.False(t, volume, "the volume was scrubbed early")
			require.False(t, metadata, "the metadata was scrubbed early")
			volume, metadata = scrubbed(5 * time.Minute)
			require.True(t, volume, "the volume was not scrubbed")
			require.True(t, metadata, "the metadata was not scrubbed")
		}
	})
}

// failProbes fails only the probes of the third disk, so that nothing else can notice.
func failProbes(op vfs.Op) vfs.Fault {
	if op.Kind == vfs.OpWrite && strings.HasPrefix(op.Path, "/d3/DISK-") {
		return vfs.Fault{Err: syscall.EIO}
	}
	return vfs.Fault{}
}

func TestStatusProbesIdleDisks(t *testing.T) {
	withIdleServer(t, threeDisks, func(t *testing.T, s *idleServer) {
		require.True(t, site.Healthy(site.Do(t, s.Site, ops.Status, nil)))
		s.setFault(failProbes)
		require.False(t, site.Healthy(site.Do(t, s.Site, ops.Status, nil)))
	})
}

func TestStatusProbesTheOnlyDisk(t *testing.T) {
	withIdleServer(t, nil, func(t *testing.T, s *idleServer) {
		s.setFault(func(op vfs.Op) vfs.Fault {
			if op.Kind.Changes() {
				return vfs.Fault{Err: syscall.EROFS}
			}
			return vfs.Fault{}
		})
		require.False(t, site.Healthy(site.Do(t, s.Site, ops.Status, nil)))
		s.setFault(nil)
		require.True(t, site.Healthy(site.Do(t, s.Site, ops.Status, nil)))
	})
}

func TestWriteProbesIdleDisks(t *testing.T) {
	withIdleServer(t, threeDisks, func(t *testing.T, s *idleServer) {
		const failed = "/d3 is out of use"
		s.setFault(failProbes)
		time.Sleep(time.Minute)
		require.NotContains(t, s.Node.Log(), failed)
		site.Put(t, s.S3, "bucket", "key", []byte("small"))
		time.Sleep(2 * time.Second)
		require.Contains(t, s.Node.Log(), failed)
	})
}

func TestDiskThatSpinsUpKeepsItsMetadata(t *testing.T) {
	withIdleServer(t, threeDisks, func(t *testing.T, s *idleServer) {
		awake := time.Now().Add(20 * time.Second)
		s.setFault(func(op vfs.Op) vfs.Fault {
			if op.Kind == vfs.OpSync && strings.HasPrefix(op.Path, "/d3/") {
				return vfs.Fault{Delay: time.Until(awake)}
			}
			return vfs.Fault{}
		})
		require.Contains(t, strings.Join(site.Do(t, s.Site, ops.Status, nil).Notes, "\n"), "/d3 has not finished a test write")
		site.Put(t, s.S3, "bucket", "key", []byte("small"))
		require.NotContains(t, s.Node.Log(), "slower than another copy")
		require.True(t, site.Healthy(site.Do(t, s.Site, ops.Status, nil)))
	})
}

func TestIdleStandbyWritesNothingAndStillFollowsItsPrimary(t *testing.T) {
	withIdleServer(t, nil, func(t *testing.T, s *idleServer) {
		const bucket = "paired"
		home := site.At(inproc.StartNode(t, s.network, "home"), s.network.NewHost().Client())
		site.CreateBucket(t, home.S3, bucket)
		site.Do(t, s.Site, ops.ReplicateStandby, home.AsRemote(bucket))
		site.Do(t, home, ops.ReplicatePrimary, &ops.PrimaryRequest{RemoteAddRequest: *s.AsRemote(bucket), EnableVersioning: true})
		completeUpTo := func() time.Time {
			return time.UnixMilli(site.Only(t, site.Do(t, s.Site, ops.Status, nil).BucketWorkers).Pair.CompleteMs)
		}
		time.Sleep(time.Minute)
		require.Empty(t, s.rest(time.Minute))

		written, objects := time.Now(), site.Numbered("key", 1)
		home.PutAll(t, bucket, objects)
		time.Sleep(10 * time.Second)
		s.RequireContents(t, bucket, objects)
		require.WithinRange(t, completeUpTo(), written, time.Now())

		time.Sleep(2 * time.Minute)
		stopped := time.Now()
		require.NoError(t, home.Node.Stop())
		time.Sleep(15 * time.Second)
		require.WithinDuration(t, stopped, completeUpTo(), 3*time.Second)
	})
}

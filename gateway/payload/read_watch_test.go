package payload

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway/payload/sse"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

const twoPlusTwo = object.Code(0x22)

// linkedVolume is a volume on another node, whose reads arrive in parts of 16 KiB.
type linkedVolume struct {
	*fakeVolume
	partTime time.Duration
	parts    int // after this many parts of a read, the volume is silent; 0 means never
}

func (v *linkedVolume) Remote() {}

func (v *linkedVolume) ReadAt(ctx context.Context, id object.BlobID, dst []byte, off int64) (int, error) {
	const part = 16 << 10
	n, err := v.fakeVolume.ReadAt(ctx, id, dst, off)
	for i := 0; i*part < n; i++ {
		wait := v.partTime
		if v.parts > 0 && i == v.parts {
			wait = time.Hour
		}
		if err := throttle.Sleep(ctx, wait); err != nil {
			return 0, err
		}
		throttle.ProgressOf(ctx).Add(part)
	}
	return n, err
}

// linkAll puts all volumes behind equal links, and resets their counts of calls.
func (c *cluster) linkAll(partTime time.Duration) {
	c.forEachVolume(func(number uint32, v *fakeVolume) {
		c.volumes[number], v.calls = &linkedVolume{fakeVolume: v, partTime: partTime}, 0
	})
}

func (c *cluster) callCount() (n int) {
	c.forEachVolume(func(_ uint32, v *fakeVolume) { n += v.calls })
	return n
}

func TestSlowReadIsNotRepeatedWhileDataArrives(t *testing.T) {
	for name, coding := range map[string]struct {
		code  object.Code
		calls int
	}{"replicas": {0, 1}, "stripe": {twoPlusTwo, 2}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, data := codedCluster(twoPlusTwo, 4, 1<<20), body(1<<20)
				s := newStore(t, c, Options{VolumeTimeout: 5 * time.Second})
				_, run := put(t, s, data, WriteOptions{Code: coding.code})
				c.linkAll(900 * time.Millisecond)
				got, err := readAll(s, run, 0, run.Length)
				require.NoError(t, err)
				require.Equal(t, data, got)
				require.Equal(t, coding.calls, c.callCount())
			})
		})
	}
}

func TestReadIsHedgedOneSecondAfterItsLastBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(3, 3, 4, 1<<20)
		s := newStore(t, c, Options{})
		_, run := put(t, s, body(1<<20), WriteOptions{})
		first := c.firstSource(s, run)
		c.volumes[first] = &linkedVolume{c.fakes[first], 300 * time.Millisecond, 5}
		began := time.Now()
		_, err := readAll(s, run, 0, run.Length)
		require.NoError(t, err)
		require.Equal(t, 1500*time.Millisecond+hedgeAfter, time.Since(began))
	})
}

func TestReadMayBeSilentLongerOnAFullLink(t *testing.T) {
	for name, c := range map[string]struct{ latestTook, idle, want time.Duration }{
		"a fast link":       {latestTook: 64 * time.Millisecond, want: hedgeAfter},
		"a slow link":       {latestTook: 640 * time.Millisecond, want: 2560 * time.Millisecond},
		"a very slow link":  {latestTook: 32 * time.Second, want: 4 * hedgeAfter},
		"the sample is old": {latestTook: 32 * time.Second, idle: sampleAgeMax, want: hedgeAfter},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const parts = 64
				cluster := newCluster(3, 3, 4, 1<<20)
				s := newStore(t, cluster, Options{})
				_, run := put(t, s, body(1<<20), WriteOptions{})
				cluster.linkAll(c.latestTook / parts)
				_, err := readAll(s, run, 0, run.Length)
				require.NoError(t, err)
				time.Sleep(c.idle)

				cluster.linkAll(0)
				first := cluster.firstSource(s, run)
				cluster.volumes[first] = &linkedVolume{fakeVolume: cluster.fakes[first], partTime: time.Hour}
				began := time.Now()
				_, err = readAll(s, run, 0, run.Length)
				require.NoError(t, err)
				require.Equal(t, c.want, time.Since(began))
			})
		})
	}
}

// firstSource returns the volume from which a read of the run begins.
func (c *cluster) firstSource(s *Store, run *metapb.Run) uint32 {
	id := object.RunBase(run.Base).Piece(object.Code(run.Ranges[0].Pool), run.Ranges[0].First, 0)
	return s.orderReplicas(c.Layout(), layout.Of(c.Layout(), id).Members, readOp{id: id})[0]
}

func TestReadLeavesAVolumeThatOthersOutpace(t *testing.T) {
	for name, code := range map[string]object.Code{"replicas": 0, "stripes": twoPlusTwo} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, data := codedCluster(twoPlusTwo, 4, 1<<20), body(16<<20)
				s := newStore(t, c, Options{})
				_, run := put(t, s, data, WriteOptions{Code: code})
				c.linkAll(time.Millisecond)
				sick := c.firstSource(s, run)%4 + 1 // the very first read would have nothing to be compared with
				c.volumes[sick] = &linkedVolume{fakeVolume: c.fakes[sick], partTime: 500 * time.Millisecond}
				began := time.Now()
				got, err := readAll(s, run, 0, run.Length)
				require.NoError(t, err)
				require.Equal(t, data, got)
				require.Less(t, time.Since(began), 4*hedgeAfter, "one read from the sick volume takes 16 s or more")
			})
		})
	}
}

// Far reads give the same bytes whichever pieces they choose, and whichever of those fail.
func TestFarReadsDecodeTheNearestPieces(t *testing.T) {
	for name, c := range map[string]struct {
		code object.Code
		key  *sse.Key
		lost uint32
	}{
		"2+2":               {code: twoPlusTwo},
		"padding":           {code: 0x32},
		"encrypted":         {code: 0x32, key: storageKey},
		"a near piece lost": {code: twoPlusTwo, lost: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, data := codedCluster(c.code, c.code.Pieces(), 4<<20), randomBytes(25<<20+1)
				isNear := func(volume uint32) bool { return volume <= 2 }
				s := newStore(t, cluster, Options{Distance: func(v *metapb.VolumeRow) int { return int(min(v.Number/3, 1)) }})
				_, run := put(t, s, data, WriteOptions{Code: c.code, Key: c.key})
				cluster.linkAll(time.Millisecond)
				cluster.Layout().Volumes[0].Address = "n1:5001"
				if c.lost != 0 {
					clear(cluster.fakes[c.lost].blobs)
				}
				var farBytes atomic.Int64
				cluster.forEachVolume(func(number uint32, v *fakeVolume) {
					v.read = func(_ context.Context, _ object.BlobID, dst []byte) (bool, int, error) {
						if !isNear(number) {
							farBytes.Add(int64(len(dst)))
						}
						return false, 0, nil
					}
				})
				requireRange(t, s, run, data, 0, len(data))
				if c.lost == 0 { // the first two stripes and the short last one are read from their data pieces
					k := c.code.Data()
					require.LessOrEqual(t, int(farBytes.Load()), len(data)*(k-2)/k+4<<20+len(data)%(4<<20))
					require.Zero(t, s.Counts().DegradedReads)
				}
			})
		})
	}
}

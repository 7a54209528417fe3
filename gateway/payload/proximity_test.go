package payload

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Reads use the nearest replica. They fail over to the next nearest if it fails, and shift some
// load to the next nearest if it is slow.
func TestReadsBeginAtTheNearestReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(3, 3, 8, 64<<10)
		for v := range uint32(3) {
			c.Layout().Volumes = append(c.Layout().Volumes, &metapb.VolumeRow{Number: v + 1})
		}
		distances := map[uint32]int{1: 3, 2: 0, 3: 2}
		s := NewStore(c, Options{Distance: func(row *metapb.VolumeRow) int { return distances[row.Number] }})
		want := body(2 << 20)
		_, w := mustWrite(t, s, want)
		var asked [4]atomic.Int64
		fail := false
		var held chan struct{}
		for number, v := range c.fakes {
			v.read = func(context.Context, object.BlobID, []byte) (bool, int, error) {
				asked[number].Add(1)
				if number == 2 && fail {
					return true, 0, errs.E("", errs.Unavailable, "away")
				}
				if number == 2 && held != nil {
					<-held
				}
				return false, 0, nil
			}
		}
		read := func() {
			got, err := readAll(s, w.Run, 0, uint64(len(want)))
			require.NoError(t, err)
			require.True(t, bytes.Equal(want, got))
		}
		read()
		require.Zero(t, asked[1].Load()+asked[3].Load())
		fail = true
		read()
		require.Zero(t, asked[1].Load(), "the next nearest is asked")
		require.Positive(t, asked[3].Load())

		fail, held = false, make(chan struct{})
		asked[3].Store(0)
		var wg sync.WaitGroup
		for range 4 * readImbalanceMax {
			wg.Go(func() {
				_, err := readAll(s, w.Run, 0, 1000)
				require.NoError(t, err)
			})
		}
		synctest.Wait()
		require.Positive(t, asked[3].Load(), "others help one that is slow")
		close(held)
		wg.Wait()
		s.Close()
	})
}

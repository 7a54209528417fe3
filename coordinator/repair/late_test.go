package repair

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
)

// putLate stores a blob whose first replica is on its way.
func (c *cluster) putLate(n int) replica {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := c.put(n, 9).Blob(2)
	r := replica{id, c.members(id)[0]}
	c.lose(id, r.volume, object.Missing, true)
	c.missing[r].Late = true
	return r
}

// R2: the row of a late replica stays until the volume has the blob, from its gateway or a copy.
func TestLateReplicaIsLeftToItsGatewayForABoundedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(3, 3)
		q, stop := c.start(t, 0)
		defer stop()
		time.Sleep(time.Millisecond)
		arrives := c.putLate(1)
		c.putLate(2)
		time.Sleep(5 * time.Second)
		require.Equal(t, 2, c.rows())

		c.mu.Lock()
		c.held[arrives] = object.Good
		c.mu.Unlock()
		time.Sleep(object.LateReplicaWait - 6*time.Second)
		require.Equal(t, 1, c.rows())
		stats := q.Stats()
		require.Zero(t, stats.Copied+stats.Failed+int64(stats.Lost+stats.Away))

		time.Sleep(time.Second + 2*scanEvery)
		require.Zero(t, c.rows())
		require.EqualValues(t, 1, q.Stats().Copied)
		c.mu.Lock()
		defer c.mu.Unlock()
		require.Less(t, len(c.fetches), 2*int(object.LateReplicaWait/scanEvery), "volumes are asked once in each scan")
	})
}

func TestRequestedRepairCopiesLateReplicasAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(3, 3)
		q, stop := c.start(t, 0)
		defer stop()
		time.Sleep(time.Millisecond)
		c.putLate(1)
		q.Nudge(true)
		synctest.Wait()
		require.Zero(t, c.rows())
	})
}

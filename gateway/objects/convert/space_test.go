package convert

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

// newLeader reports no free space until the volumes have sent it their heartbeats.
type newLeader struct{ heard time.Time }

func (l newLeader) Operate(context.Context, ops.Spec, []byte, ops.Sink) ([]byte, error) {
	pool := ops.Pool{Overhead: 3}
	if time.Now().After(l.heard) {
		pool.UsableBytes = 1000
	}
	return json.Marshal(ops.PoolListAnswer{Pools: []ops.Pool{pool}})
}

func TestElectionIsNotTakenForAFullStore(t *testing.T) {
	for silence, want := range map[time.Duration]uint64{3 * time.Second: 3000, time.Hour: 0} {
		synctest.Test(t, func(t *testing.T) {
			c := &Converter{admin: newLeader{time.Now().Add(silence)}, every: time.Second}
			free, err := c.freeBytes(t.Context(), nil)
			require.NoError(t, err)
			require.Equal(t, want, free)
		})
	}
}

package meta

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

// At every format level, a restore from a backup pauses expiry and garbage collection until
// commands of level 8 resume them. Those commands do not raise the store's level.
func TestRestorePausesExpiryAndCollection(t *testing.T) {
	for _, level := range []uint32{1, levelSealed, levelLimits} {
		h := harnessAt(t, level)
		horizon := func() uint64 {
			return h.read(&metapb.Query{Q: &metapb.Query_RunStates{RunStates: &metapb.RunStatesQuery{}}}).GetRunStates().Horizon
		}
		h.tickEpochs(60)
		require.False(t, ExpiryPaused(h.stats()))
		h.restore(time.Date(2030, 5, 1, 12, 0, 0, 0, time.UTC))
		h.tickEpochs(60)
		require.Zero(t, horizon())
		h.do(&metapb.Command{Op: &metapb.Command_DropUnnamed{DropUnnamed: &metapb.DropUnnamed{}}})
		require.NotZero(t, horizon())
		require.True(t, ExpiryPaused(h.stats()))
		h.do(&metapb.Command{Op: &metapb.Command_Expire{Expire: &metapb.Expire{Walk: &metapb.Walk{}}}})
		require.False(t, ExpiryPaused(h.stats()))
		require.Equal(t, level, h.m.cluster.Level)
	}
}

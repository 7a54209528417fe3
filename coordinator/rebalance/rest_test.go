package rebalance

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/upkeep"
	"minikv/proto/metapb"
)

func TestMoverRestsUntilSomethingChanges(t *testing.T) {
	w := newWorld(t, 8, 3, 3)
	applied, up := uint64(1), true
	m := New(w, w, Config{Up: func(uint32) bool { return up }, Applied: func() uint64 { return applied }})
	require.NoError(t, m.Step(t.Context()))
	var r rest
	stepsIn := func(turns int) (steps int) {
		for range turns {
			if !m.skipsStep(&r) {
				steps++
			}
		}
		return steps
	}
	require.Equal(t, restAfter, stepsIn(restAfter))
	require.Equal(t, 2, stepsIn(2*restingStepEvery))
	applied++
	require.Equal(t, restAfter, stepsIn(restAfter))
	up = false
	require.Equal(t, 100, stepsIn(100))
}

func TestIdleClientsRaiseOnlyTheDefaultLimit(t *testing.T) {
	idle := true
	m := New(nil, nil, Config{Idle: func() bool { return idle }})
	m.applySettings(&metapb.RebalanceRow{})
	require.EqualValues(t, upkeep.IdleRate, m.rateMax())
	m.applySettings(&metapb.RebalanceRow{BytesPerSecond: BytesPerSecondDefault})
	require.EqualValues(t, BytesPerSecondDefault, m.rateMax())
	idle = false
	m.applySettings(&metapb.RebalanceRow{})
	require.EqualValues(t, BytesPerSecondDefault, m.rateMax())
}

package volume

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/internal/vfs"
)

func TestOnlyInterruptedWritesAreDropped(t *testing.T) {
	published, interrupted, running := run(1).Blob(0), run(2).Blob(0), run(3).Blob(0)
	mem := vfs.NewMem()
	crashed := open(t, mem)
	defer crashed.Close()
	prepare(t, crashed, published, 1)
	prepare(t, crashed, interrupted, 1)

	s := open(t, mem.CrashClone(vfs.Survival{}))
	defer s.Close()
	prepare(t, s, running, 1)
	alive := object.RunState{Life: object.RunAlive, Ranges: []object.CounterRange{{Count: 1}}}
	dropped, err := s.DropInterrupted(ctx, &fakeLeader{runs: map[object.RunBase]object.RunState{run(1): alive}})
	must(t, err)
	require.Equal(t, 1, dropped)
	require.Zero(t, state(t, s, interrupted))
	require.NotZero(t, state(t, s, published))
	require.NotZero(t, state(t, s, running))
}

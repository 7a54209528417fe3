package process

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSpareProcessor(t *testing.T) {
	was := runtime.GOMAXPROCS(0)
	t.Cleanup(func() { runtime.GOMAXPROCS(was) })
	t.Setenv("GOMAXPROCS", "5")
	addProcessor()
	require.Equal(t, was, runtime.GOMAXPROCS(0), "the user said how many there are")
	t.Setenv("GOMAXPROCS", "")
	addProcessor()
	require.Equal(t, was+1, runtime.GOMAXPROCS(0))
}

package vfs

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Data that is unsynced before Clone stays unsynced, because a power failure after kill -9 can lose
// what the killed process wrote.
func TestCloneKeepsUnsyncedState(t *testing.T) {
	m := NewMem()
	require.NoError(t, AtomicWriteFile(m, "/synced", []byte("old"), 0o600))
	f, err := m.OpenReadWrite("/synced", "")
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("new"), 0)
	require.NoError(t, err)
	_, err = m.Create("/unsynced", "")
	require.NoError(t, err)

	clone := m.Clone()
	_, err = f.WriteAt([]byte("end"), 0)
	require.NoError(t, err)
	for want, fs := range map[string]*Mem{"end": m, "new": clone, "old": clone.CrashClone(Survival{})} {
		got, err := ReadFile(fs, "/synced", 10)
		require.NoError(t, err)
		require.Equal(t, want, string(got))
		_, err = fs.Stat("/unsynced")
		require.Equal(t, want == "old", IsNotExist(err))
	}
}

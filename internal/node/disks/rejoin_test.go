package disks

import (
	"bytes"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

func TestDiskThatFailsItsProbeKeepsItsRecord(t *testing.T) {
	mem, paths, _ := stoppedStore(t, 3)
	path := paths[2]
	readRecord := func() []byte {
		b, err := vfs.ReadFile(mem, path+"/"+RecordName, 2*slotBytes)
		require.NoError(t, err)
		return b
	}
	want := readRecord()

	// EACCES is no device error, so the Guard lets further writes through.
	fs := vfs.NewInject(mem, vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpWrite && strings.HasPrefix(op.Path, path+"/"+idPrefix) {
			return vfs.Fault{Err: syscall.EACCES}
		}
		return vfs.Fault{}
	}})
	mount := unmount(t, mem, path)
	s, err := Open(paths, testOptions(fs))
	require.NoError(t, err)
	defer s.Close()
	mount()

	_, err = s.Add(path, 0)
	require.ErrorContains(t, err, syscall.EACCES.Error())
	require.True(t, bytes.Equal(want, readRecord()), "the record of the refused disk was overwritten")
}

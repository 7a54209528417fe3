package disks

import (
	"fmt"
	"io/fs"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStatusRecognizesAReadOnlyDisk(t *testing.T) {
	refused := &fs.PathError{Op: "open", Path: "/a", Err: syscall.EROFS}
	require.True(t, Status{Cause: refused}.ReadOnly())
	require.True(t, Status{Cause: fmt.Errorf("probe: %w", &FailedError{"/a", refused})}.ReadOnly())
	require.False(t, Status{Cause: &FailedError{"/read-only file system", syscall.EIO}}.ReadOnly())
}

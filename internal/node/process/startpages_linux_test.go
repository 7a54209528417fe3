package process

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func filePages(t *testing.T) int {
	b, err := os.ReadFile("/proc/self/status")
	require.NoError(t, err)
	_, rest, found := strings.Cut(string(b), "RssFile:")
	require.True(t, found)
	n, err := strconv.Atoi(strings.Fields(rest)[0])
	require.NoError(t, err)
	return n
}

// After ForgetStart, fewer pages of the executable are resident, and the process keeps running.
func TestForgetStart(t *testing.T) {
	before := filePages(t)
	ForgetStart()
	require.Less(t, filePages(t), before)
}

// ForgetStart must keep modified pages of the executable. A dynamic linker writes to such pages and
// then makes them read-only, and a debugger writes to the code.
func TestForgetStartKeepsWhatWasWritten(t *testing.T) {
	f, err := os.Open("/proc/self/exe")
	require.NoError(t, err)
	defer f.Close()
	p, err := unix.Mmap(int(f.Fd()), 0, 4*os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE)
	require.NoError(t, err)
	defer func() { require.NoError(t, unix.Munmap(p)) }()
	copy(p[os.Getpagesize():], "written")
	require.NoError(t, unix.Mprotect(p, unix.PROT_READ))
	ForgetStart()
	require.Equal(t, "written", string(p[os.Getpagesize():][:7]))
}

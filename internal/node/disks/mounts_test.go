package disks

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

// mountinfo returns the text of /proc/self/mountinfo for a root file system and further mounts,
// each given as "POINT TYPE SOURCE".
func mountinfo(mounts ...string) string {
	var text strings.Builder
	for i, m := range append([]string{"/ ext4 /dev/root"}, mounts...) {
		point, rest, _ := strings.Cut(m, " ")
		fmt.Fprintf(&text, "%d 1 8:%[1]d / %s rw,relatime shared:1 - %s rw\n", i, point, rest)
	}
	return text.String()
}

func TestUnmounted(t *testing.T) {
	const fstab = "/dev/sda / ext4\n# /x/data1 ext4\nL=1 /x/disk1 xfs\r\nL=2\t/x/disk2/ xfs\n\nL=3 /x/my\\040disk xfs\nL=4 none swap\n"
	m := ParseMounts(mountinfo("/x/disk1 xfs /dev/sdb", "/x/disk2/own xfs /dev/sdc"), fstab)
	for path, want := range map[string]string{
		"/x/disk1": "", "/x/disk1/minikv": "", "/x/disk2": "/x/disk2", "/x/disk2/minikv": "/x/disk2", "/x/disk2/own": "",
		"/x/disk20": "", "/x/data1": "", "/x/my disk/a": "/x/my disk",
	} {
		require.Equal(t, want, m.Unmounted(path), path)
	}
	require.Empty(t, (*Mounts)(nil).Unmounted("/x/disk2"))
}

func TestFstabNamesALinkToTheMountPoint(t *testing.T) {
	dir := resolve(t.TempDir())
	require.NoError(t, os.Mkdir(dir+"/disk", 0o755))
	require.NoError(t, os.Symlink("disk", dir+"/link"))
	m := ParseMounts("1 0 8:1 / / rw - ext4 /dev/sda1 rw\n", "/dev/sdb1 "+dir+"/link ext4 defaults 0 2\n")
	require.Equal(t, dir+"/disk", m.Unmounted(dir+"/disk/minikv"))
	require.Empty(t, m.Unmounted(dir+"/other"))
}

func TestSubvolumesAreOneDevice(t *testing.T) {
	m := ParseMounts(mountinfo("/x/a btrfs /dev/sdb", "/x/b btrfs /dev/sdb", "/x/c btrfs /dev/sdc", "/x/d zfs tank/1", "/x/e zfs tank/2",
		"/x/f zfs other", "/x/g tmpfs tmpfs", "/x/h tmpfs tmpfs"), "")
	for pair, want := range map[string]bool{"a/1 a/2": true, "a b": true, "a c": false, "d e": true, "d f": false, "g h": false} {
		a, b, _ := strings.Cut(pair, " ")
		require.Equal(t, want, m.SameDevice("/x/"+a, "/x/"+b), pair)
	}
}

// TestAnUnmountedDiskIsNotFormatted checks that neither a first start nor Add formats the mount
// point of a disk that is not mounted (I27).
func TestAnUnmountedDiskIsNotFormatted(t *testing.T) {
	all := []string{"/d0 xfs /dev/sda", "/d1 xfs /dev/sdb", "/d2 xfs /dev/sdc"}
	fs, paths := vfs.NewMem(), diskPaths(3)
	with := func(fstab string, mounted ...string) Options {
		opt := testOptions(fs)
		opt.Mounts = func() *Mounts { return ParseMounts(mountinfo(mounted...), fstab) }
		return opt
	}
	_, err := Open(paths, with("L=2 /d2 xfs", all[:2]...))
	require.ErrorContains(t, err, "/d2 is not mounted, although /etc/fstab lists it")
	require.ErrorContains(t, CheckNewStore("/d2/data", with("L=2 /d2 xfs")), "/d2 is not mounted")

	s, _ := mustStart(t, paths, with("", all...))
	require.NoError(t, s.Close())
	mount := unmount(t, fs, "/d2")
	require.ErrorContains(t, CheckNewStore("/d2", with("", all[:2]...)), "is a disk of a store that had another disk there")
	require.NoError(t, CheckNewStore("/d3", with("", all[:2]...)))
	s, _ = mustStart(t, paths, with("", all[:2]...))
	_, err = s.Add("/d2", 3)
	require.ErrorContains(t, err, "/d2 is not mounted, although disk")

	require.NoError(t, fs.MkdirAll("/plain", 0o700))
	_, err = s.Add("/plain", 3)
	require.NoError(t, err)
	require.Contains(t, s.Status()[3].Warning, "root file system")
	mount()
}

func FuzzMounts(f *testing.F) {
	f.Add(mountinfo(`/x/a\040b btrfs /dev/sdb`), "L=1 /x/disk1 xfs\n")
	f.Fuzz(func(t *testing.T, mountinfo, fstab string) {
		if point := ParseMounts(mountinfo, fstab).Unmounted("/x/disk1/data"); point != "" {
			require.True(t, within("/x/disk1/data", point), point)
		}
	})
}

package minio

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSeparateMounts(t *testing.T) {
	const fstab = "/dev/sda / ext4\n# /data1 ext4\nLABEL=1 /mnt/disk1 xfs\nLABEL=2\t/mnt/disk2/ xfs\n\nLABEL=3 /srv xfs\n"
	require.True(t, separateMounts(fstab, []string{"/mnt/disk1", "/mnt/disk2"}))
	require.True(t, separateMounts(fstab, []string{"/mnt/disk1/minio", "/mnt/disk2/minio"}))
	require.False(t, separateMounts(fstab, []string{"/srv/1", "/srv/2"}))
	require.False(t, separateMounts(fstab, []string{"/data1", "/mnt/disk10"}))
	require.False(t, separateMounts("", []string{"/mnt/disk1", "/mnt/disk2"}))
}

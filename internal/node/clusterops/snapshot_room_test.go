package clusterops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

func TestRoomProblemsNameTheDisks(t *testing.T) {
	disk := func(path string, freeMiB uint64, metadata bool) ops.Disk {
		return ops.Disk{Node: "n1", ID: path, Path: path, Health: ops.DiskUp, Free: freeMiB << 20, Metadata: metadata}
	}
	a := &ops.StatusAnswer{Disks: []ops.Disk{disk("/a", 10, true), disk("/b", 90, true), disk("/c", 1, false)}}
	c := ops.StatusCoordinator{Node: "n1", SnapshotLacking: 20 << 20}
	require.Equal(t, "its disk /a lacks 20.0 MiB", lackingText(a, c))
	a.Disks[1].Free = 25 << 20
	require.Equal(t, "its disk /b lacks 5.0 MiB and its disk /a lacks 20.0 MiB", lackingText(a, c))
	require.Contains(t, copyLackingText(a, ops.StatusNode{Node: "n1", MetadataCopyLacking: 1}), "without a copy: /c)")
}

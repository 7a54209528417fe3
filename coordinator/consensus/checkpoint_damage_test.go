package consensus

import (
	"bytes"
	"io"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

// TestAFailedCheckpointStartsARepair damages the files that Pebble reads only for a checkpoint
// (I31). Without a repair, every backup and snapshot would fail until the next scrub.
func TestAFailedCheckpointStartsARepair(t *testing.T) {
	base := vfs.NewMem()
	must(t, agedNode(t, base).Close())
	uses := map[string]func(*testing.T, *Node) error{
		"snapshot": func(t *testing.T, n *Node) error { return n.Snapshot(t.Context()) },
		"backup": func(t *testing.T, n *Node) error {
			return n.Backup(t.Context(), func(Checkpointed, io.Reader) error { return nil })
		},
		"pin": func(t *testing.T, n *Node) error {
			p, err := n.Pin(t.Context())
			if err == nil {
				p.Release()
			}
			return err
		},
	}
	flipIn := func(text string) func([]byte) {
		return func(b []byte) { b[bytes.Index(b, []byte(text))] ^= 1 }
	}
	for _, c := range []struct {
		name, pattern string
		damage        func([]byte) // nil deletes the file
		failing       []string
	}{
		{"syntax of an option", "OPTIONS-*", flipIn("="), []string{"snapshot", "backup", "pin"}},
		{"value of an option", "OPTIONS-*", flipIn("BytewiseComparator"), []string{"backup", "pin"}},
		{"record", "MANIFEST-*", flipIn("BytewiseComparator"), []string{"snapshot", "backup", "pin"}},
		{"no manifest", "MANIFEST-*", nil, []string{"snapshot", "backup", "pin"}},
	} {
		for _, use := range c.failing {
			t.Run(c.name+"/"+use, func(t *testing.T) {
				fs := base.CrashClone(vfs.Survival{Percent: 100})
				n := openNode(t, agedOptions(t, fs))
				awaitReady(t, n)
				createBucket(t, n, "before")
				name := newestLiveFile(t, fs, c.pattern)
				if c.damage == nil {
					must(t, fs.Remove(name))
				} else {
					modifyFile(t, fs, name, c.damage)
				}
				require.Empty(t, n.Suspect())

				require.Error(t, uses[use](t, n))
				require.Len(t, n.Suspect(), 1)

				requireRepaired(t, n, nil)
				createBucket(t, n, "afterwards")
				require.NoError(t, uses[use](t, n))
			})
		}
	}
}

// newestLiveFile returns the file of the live database that matches and has the highest number.
func newestLiveFile(t *testing.T, fs vfs.FS, pattern string) (newest string) {
	t.Helper()
	for name := range filesBelow(t, fs, path.Join(testDir, stateDir)) {
		if match, _ := path.Match(pattern, path.Base(name)); match {
			newest = max(newest, name)
		}
	}
	require.NotEmpty(t, newest)
	return newest
}

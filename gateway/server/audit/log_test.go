package audit

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

// A partial line that a killed process left in the file does not corrupt the next record.
func TestTornLineDoesNotCorruptNextRecord(t *testing.T) {
	name := filepath.Join(t.TempDir(), "log")
	require.NoError(t, os.WriteFile(name, []byte("{\"time\":"), 0o600))
	l, err := Open(Options{File: name, Log: zap.NewNop()})
	require.NoError(t, err)
	l.Write(true, Record{Key: "a\nb<"}, Record{Key: strings.Repeat("ü", textMax)})
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	lines := strings.Split(string(text), "\n")
	require.Len(t, lines, 4)
	require.Contains(t, lines[1], `"key":"a\nb<"`)
	require.Less(t, len(lines[2]), 2*textMax)
	require.NoError(t, l.Close())
	l.Write(true, Record{})
	require.EqualValues(t, 1, l.toFile.dropped.Load())
}

// When the file blocks, the records of reads are dropped and counted, while the record of a write
// waits until it is in the file.
func TestReadsDoNotWaitForTheFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "log")
	l, err := Open(Options{File: name, Log: zap.NewNop()})
	require.NoError(t, err)
	l.file.mu.Lock() // simulate a disk that hangs
	reads := 0
	for ; l.toFile.dropped.Load() == 0; reads++ {
		require.LessOrEqual(t, reads, queueMax+writeMax, "more than the queue and one write can hold")
		l.Write(false, Record{})
	}
	changed := make(chan struct{})
	go func() { l.Write(true, Record{Key: "changed"}); close(changed) }()
	l.file.mu.Unlock()
	<-changed
	require.EqualValues(t, reads+1, l.toFile.written.Load()+l.toFile.dropped.Load())
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	require.Contains(t, string(text), "changed")
	require.NoError(t, l.Close())
}

package meta

// The script "record" adds this file to the tests of a release.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

// These limits keep the replay short, which hashes all rows after each entry.
const (
	recordedEntriesMax    = 300
	recordedEntryBytesMax = 32 << 10
	recordedLogsMax       = 10 // for each test; a model test has a log for each of its checks
)

var recorder = struct {
	sync.Mutex
	files map[*harness]string
	logs  map[string]int // by test
}{files: map[*harness]string{}, logs: map[string]int{}}

// recordEntry appends an entry that h is about to apply to the file of h, as a line of JSON.
func recordEntry(h *harness, raw []byte) {
	recorder.Lock()
	defer recorder.Unlock()
	test := strings.ReplaceAll(h.t.Name(), "/", "_")
	if h.index == 1 && recorder.logs[test] < recordedLogsMax {
		recorder.files[h] = filepath.Join(os.Getenv("ENTRIES"), fmt.Sprint(test, ".", recorder.logs[test]))
		recorder.logs[test]++
	}
	if h.index > recordedEntriesMax || len(raw) > recordedEntryBytesMax {
		delete(recorder.files, h)
	}
	if recorder.files[h] == "" {
		return
	}
	f, err := os.OpenFile(recorder.files[h], os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	require.NoError(h.t, err)
	require.NoError(h.t, json.NewEncoder(f).Encode(raw))
	require.NoError(h.t, f.Close())
}

// TestWriteRecording applies the entries again, and saves them with their outcomes. The outcomes in
// the tests themselves are of no use, because some tests also change rows directly.
func TestWriteRecording(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(os.Getenv("ENTRIES"), "*"))
	require.NoError(t, err)
	previous, err := strconv.ParseUint(os.Getenv("PREVIOUS_LEVEL"), 10, 32)
	require.NoError(t, err)
	var logs []recordedLog
	entries := 0
	add := func(name string, raw [][]byte) {
		t.Run(name, func(t *testing.T) {
			applied := applyUntilStopped(t, raw)
			logs = append(logs, recordedLog{name, applied})
			entries += len(applied)
		})
	}
	for _, file := range files {
		raw := readEntries(t, file)
		add(filepath.Base(file), raw)
		// Most tests begin at level 1, but the stores of a release begin at its highest level.
		if first := atHighestLevel(t, raw[0]); !bytes.Equal(first, raw[0]) {
			add(filepath.Base(file)+".highest", slices.Concat([][]byte{first}, raw[1:]))
		}
		// An upgraded store stays at the previous level, where the newer rules must not apply.
		if limited := upToLevel(t, raw, uint32(previous)); !slices.EqualFunc(limited, raw, bytes.Equal) {
			add(filepath.Base(file)+".upgraded", limited)
		}
	}
	text, err := json.Marshal(logs)
	require.NoError(t, err)
	packer, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(os.Getenv("RECORDING"), packer.EncodeAll(text, nil), 0o644))
	fmt.Printf("recorded %d logs with %d entries\n", len(logs), entries)
}

func readEntries(t *testing.T, file string) (entries [][]byte) {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	for line := range bytes.Lines(text) {
		var raw []byte
		require.NoError(t, json.Unmarshal(line, &raw))
		entries = append(entries, raw)
	}
	return entries
}

func atHighestLevel(t *testing.T, raw []byte) []byte {
	entry, err := DecodeEntry(raw)
	require.NoError(t, err)
	for _, command := range entry.Commands {
		command.Level = Level
	}
	raw, err = EncodeEntry(nil, entry)
	require.NoError(t, err)
	return raw
}

// upToLevel lowers the commands to a level. One that needs a higher level only raises the store to
// the given one.
func upToLevel(t *testing.T, entries [][]byte, level uint32) (limited [][]byte) {
	for _, raw := range entries {
		entry, err := DecodeEntry(raw)
		require.NoError(t, err)
		for i, command := range entry.Commands {
			command.Level = min(command.Level, level)
			if LevelOf(command) > level {
				raise := &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: level}}
				entry.Commands[i] = &metapb.Command{Level: level, TimeMs: command.TimeMs, Seed: command.Seed, Op: raise}
			}
		}
		raw, err = EncodeEntry(nil, entry)
		require.NoError(t, err)
		limited = append(limited, raw)
	}
	return limited
}

func applyUntilStopped(t *testing.T, entries [][]byte) (applied []recordedEntry) {
	r := newReplayer(t)
	for _, raw := range entries {
		entry, err := r.apply(raw)
		if err != nil {
			fmt.Printf("%s ends at entry %d: %v\n", t.Name(), r.index, err)
			break
		}
		applied = append(applied, entry)
	}
	return applied
}

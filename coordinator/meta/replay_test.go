package meta

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/proto/metapb"
)

// testdata/releases/record copies this file into the source of a release, so it must use only what
// the releases have too.

// recordedLog is a Raft log that begins at index 1, as a release has applied it.
type recordedLog struct {
	Name    string // the test that the entries come from
	Entries []recordedEntry
}

// recordedEntry is an encoded log entry with its outcome.
type recordedEntry struct {
	Entry   []byte
	Results [][]byte // the encoded result of each command
	Rows    string   // the first bytes of the hash of all rows after the entry
}

// replayer applies encoded entries to an empty database.
type replayer struct {
	t     *testing.T
	db    *kv.DB
	m     *Machine
	index uint64
}

func newReplayer(t *testing.T) *replayer {
	db, err := kv.Open(vfs.NewMem(), "db", kv.Options{MemTableBytes: 1 << 20})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	m, err := New(db)
	require.NoError(t, err)
	return &replayer{t: t, db: db, m: m}
}

// apply applies the next entry. It returns an error if the entry stops the state machine.
func (r *replayer) apply(raw []byte) (recordedEntry, error) {
	entry, err := DecodeEntry(raw)
	require.NoError(r.t, err)
	r.index++
	batch := r.db.NewBatch()
	results, err := r.m.Apply(batch, r.index, entry)
	if err != nil {
		return recordedEntry{}, err
	}
	require.NoError(r.t, batch.SetApplied(r.index, 1))
	require.NoError(r.t, batch.Commit())
	hash, err := r.m.Hash()
	require.NoError(r.t, err)
	applied := recordedEntry{Entry: raw, Rows: fmt.Sprintf("%x", hash[:4])}
	for _, result := range results {
		encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(result)
		require.NoError(r.t, err)
		applied.Results = append(applied.Results, encoded)
	}
	return applied, nil
}

// TestReleasesApplyEntriesIdentically replays the recorded logs of each release. If a result or a
// row differs, coordinators diverge during a rolling upgrade. The remedy is never a new recording:
// the changed rule must depend on a new format level.
func TestReleasesApplyEntriesIdentically(t *testing.T) {
	last, err := os.ReadFile("../../e2e/release/COMMIT")
	require.NoError(t, err)
	require.FileExists(t, fmt.Sprintf("testdata/releases/%.7s.json.zst", last), "run testdata/releases/record for the last release")
	files, err := filepath.Glob("testdata/releases/*.json.zst")
	require.NoError(t, err)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			for _, log := range readRecording(t, file) {
				t.Run(log.Name, log.replay)
			}
		})
	}
}

func readRecording(t *testing.T, file string) (logs []recordedLog) {
	f, err := os.Open(file)
	require.NoError(t, err)
	defer f.Close()
	text, err := zstd.NewReader(f)
	require.NoError(t, err)
	defer text.Close()
	require.NoError(t, json.NewDecoder(text).Decode(&logs))
	require.NotEmpty(t, logs)
	return logs
}

// replay fails at the first entry whose outcome differs from the recorded one.
func (log recordedLog) replay(t *testing.T) {
	r := newReplayer(t)
	for _, want := range log.Entries {
		entry, err := DecodeEntry(want.Entry)
		require.NoError(t, err)
		level := r.m.Cluster().GetLevel()
		got, err := r.apply(want.Entry)
		require.NoError(t, err, "entry %d at level %d: %v", r.index, level, entry)
		for i, command := range entry.Commands {
			was, is := new(metapb.Result), new(metapb.Result)
			require.NoError(t, proto.Unmarshal(want.Results[i], was))
			require.NoError(t, proto.Unmarshal(got.Results[i], is))
			if !proto.Equal(was, is) {
				t.Fatalf("entry %d at level %d has another result\ncommand: %v\nrelease: %v\ncurrent: %v", r.index, level, command, was, is)
			}
		}
		if got.Rows != want.Rows {
			t.Fatalf("entry %d at level %d leaves other rows than in the release: %v", r.index, level, entry)
		}
	}
}

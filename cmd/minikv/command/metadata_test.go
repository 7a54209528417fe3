package command

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	"minikv/coordinator/consensus"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// coordinatorCopies are two states of the directory of one coordinator.
type coordinatorCopies struct {
	early string // as after a crash, before the database was first flushed
	late  string // after the creation of a bucket and a clean stop
	last  uint64 // the index of the entry that created the bucket
}

func newCoordinatorCopies(t *testing.T) coordinatorCopies {
	c := coordinatorCopies{early: t.TempDir(), late: t.TempDir()}
	n, err := consensus.Open(consensus.Options{
		FS: vfs.OS(), Dir: c.late, Bootstrap: true, SegmentBytes: 256 << 10, Fatal: func(err error) { t.Error(err) },
	})
	require.NoError(t, err)
	defer func() { require.NoError(t, n.Close()) }()
	require.Eventually(t, func() bool {
		_, err := n.Ready()
		return err == nil
	}, time.Minute, time.Millisecond)
	propose := func(text string) uint64 {
		command := new(metapb.Command)
		require.NoError(t, prototext.Unmarshal([]byte(text), command))
		result, err := n.Propose(t.Context(), command)
		require.NoError(t, err)
		require.False(t, result.Failed, result.Message)
		return result.Index
	}
	propose(`level:1 create_cluster{id:"cluster-12345678" pool{shards:1 replication:1 blob_size:1048576}
		volumes{number:1 id:"volume-1-2345678"} shards{epoch:1 members:1}}`)
	require.NoError(t, os.CopyFS(c.early, os.DirFS(c.late)))
	c.last = propose(`level:1 create_bucket{name:"photos" owner:"alice"}`)
	return c
}

func runMetadata(t *testing.T, code int, args ...string) (stdout, stderr string) {
	t.Helper()
	var out, messages strings.Builder
	got := Run(t.Context(), Machine{Out: &out, Err: &messages}, append([]string{"metadata"}, args...))
	require.Equal(t, code, got, messages.String())
	return out.String(), messages.String()
}

func TestMetadataPrintsStructuredJSON(t *testing.T) {
	c := newCoordinatorCopies(t)
	row, _ := runMetadata(t, ExitOK, "rows", c.late, "--json", "--table", "buckets")
	require.Contains(t, row, `{"table":"buckets","key":{"name":"photos"},"value":{`)
	require.Contains(t, row, `"owner":"alice"`)

	difference, _ := runMetadata(t, ExitDegraded, "diff", c.early, c.late, "--json", "--table", "buckets")
	require.JSONEq(t, `{"first":null,"second":`+row+`}`, difference)

	line, _ := runMetadata(t, ExitOK, "log", c.late, "--json", "--from", fmt.Sprint(c.last))
	var entry struct{ Commands []map[string]json.RawMessage }
	require.NoError(t, json.Unmarshal([]byte(line), &entry))
	require.JSONEq(t, `{"name":"photos","owner":"alice"}`, string(entry.Commands[0]["create_bucket"]))
	require.Contains(t, string(entry.Commands[0]["seed"]), `"hidden":true`)
}

func TestMetadataLogRefusesARangeOutsideTheLog(t *testing.T) {
	c := newCoordinatorCopies(t)
	_, messages := runMetadata(t, ExitError, "log", c.late, "--from", fmt.Sprint(c.last+1))
	require.Contains(t, messages, fmt.Sprintf("has only entries 1 to %d", c.last))
	out, _ := runMetadata(t, ExitOK, "log", c.late, "--from", fmt.Sprint(c.last), "--to", "1000")
	require.Contains(t, out, "create_bucket")
}

func TestMetadataDiffReportsAMissingLog(t *testing.T) {
	c := newCoordinatorCopies(t)
	runMetadata(t, ExitOK, "diff", "--common-index", c.early, c.late)
	segments, err := filepath.Glob(filepath.Join(c.early, "log", "*.wal"))
	require.NoError(t, err)
	require.Len(t, segments, 1)
	require.NoError(t, os.Remove(segments[0]))
	_, messages := runMetadata(t, ExitError, "diff", "--common-index", c.early, c.late)
	require.Contains(t, messages, filepath.Base(segments[0]))
	require.Contains(t, messages, "Raft log or database is missing or damaged")
}

func TestMetadataIsInterruptedWhileItsOutputIsBlocked(t *testing.T) {
	c := newCoordinatorCopies(t)
	scratch := t.TempDir()
	t.Setenv("TMPDIR", scratch)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	reader, writer := io.Pipe()
	defer reader.Close()
	exited := make(chan int, 1)
	go func() {
		defer writer.Close()
		exited <- Run(ctx, Machine{Out: writer, Err: io.Discard}, []string{"metadata", "rows", c.late})
	}()
	_, err := reader.Read(make([]byte, 1)) // the rest of the first line is never read
	require.NoError(t, err)
	interrupt()
	select {
	case code := <-exited:
		require.Equal(t, ExitError, code)
	case <-time.After(time.Minute):
		t.Fatal("the command still waits for its output")
	}
	left, err := os.ReadDir(scratch)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestHelpNamesTheExitCodeOfMetadataDiff(t *testing.T) {
	var out strings.Builder
	require.Equal(t, ExitOK, Run(t.Context(), Machine{Out: &out, Err: io.Discard}, []string{"--help-all"}))
	require.Contains(t, out.String(), "metadata diff exit with 8")
}

package disks

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
)

const keyName = "ring.key"

// testOptions returns Options with a timeout that no test reaches, so that disks fail only when a
// test injects a fault.
func testOptions(fs vfs.FS) Options {
	return Options{
		FS: fs, Timeout: time.Hour, Shared: true, MarkerName: "marker", Inspect: inspectJournal,
		ReadMarker: func(fs vfs.FS, dir string) (int, error) {
			b, err := vfs.ReadFile(fs, dir+"/marker", 10)
			if vfs.IsNotExist(err) {
				return 0, nil
			} else if err != nil {
				return 0, err
			}
			return strconv.Atoi(string(b))
		},
		WriteMarker: func(fs vfs.FS, dir string) error { return vfs.AtomicWriteFile(fs, dir+"/marker", []byte("2"), 0o600) },
		Files:       map[string]func(vfs.FS, string) error{keyName: func(vfs.FS, string) error { return nil }},
		Logf:        func(string, ...any) {}, Fatal: func(error) {},
	}
}

func diskPaths(n int) (paths []string) {
	for i := range n {
		paths = append(paths, fmt.Sprintf("/d%d", i))
	}
	return paths
}

// machine is a file system whose disks can fail and hang.
type machine struct {
	*vfs.Inject
	mem   *vfs.Mem
	after func(vfs.Op) // if not nil, is called after each operation that changes a file

	faults sync.Map // by disk path, an error to return or a channel to block on
}

func newMachine(mem *vfs.Mem, after func(vfs.Op)) *machine {
	m := &machine{mem: mem, after: after}
	m.Inject = vfs.NewInject(mem, vfs.Hooks{
		Before: func(op vfs.Op) vfs.Fault {
			fault, _ := m.faults.Load(op.Path[:min(3, len(op.Path))])
			switch fault := fault.(type) {
			case chan struct{}:
				<-fault
			case error:
				if !vfs.IsNoSpace(fault) || op.Kind == vfs.OpCreate || op.Kind == vfs.OpWrite && strings.Contains(op.Path, MetadataDir) {
					return vfs.Fault{Err: fault}
				}
			}
			return vfs.Fault{}
		},
		After: func(op vfs.Op, _ error) {
			if m.after != nil && op.Kind.Changes() {
				m.after(op)
			}
		},
	})
	return m
}

func (m *machine) fail(path string)   { m.faults.Store(path, error(syscall.EIO)) }
func (m *machine) repair(path string) { m.faults.Delete(path) }

// start opens the disks, their Mirror and the background work, as a server does.
func start(paths []string, opt Options) (*Set, *Mirror, error) {
	s, err := Open(paths, opt)
	if err != nil {
		return nil, nil, err
	}
	m, err := s.Mirror(3)
	if err == nil {
		err = vfs.AtomicWriteFile(m, MetadataDir+"/NODE", []byte("node"), 0o600)
	}
	if err == nil {
		err = s.Watch()
	}
	if err != nil {
		s.Close()
		return nil, nil, err
	}
	return s, m, nil
}

func mustStart(t *testing.T, paths []string, opt Options) (*Set, *Mirror) {
	t.Helper()
	s, m, err := start(paths, opt)
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
	return s, m
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	require.Eventually(t, ok, time.Minute, time.Millisecond, what)
}

// copyPaths returns the paths of the disks that have a current copy of the metadata.
func copyPaths(s *Set) (paths []string) {
	for _, e := range s.Record().Disks {
		if e.Current {
			paths = append(paths, e.Path)
		}
	}
	return paths
}

func awaitRetired(t *testing.T, s *Set, path string) {
	t.Helper()
	eventually(t, "the disk is retired", func() bool { return s.canInspect(path) })
}

// journal writes files like a coordinator. It appends entries to a log that stays open, and
// periodically creates a table, which it hard-links into a snapshot directory.
type journal struct {
	fs    vfs.FS
	log   vfs.File
	acked *atomic.Int64 // the number of acknowledged entries
}

const (
	entryBytes = 700 // not a divisor of the block size, so that a crash can tear an entry
	tableEvery = 4
)

func entry(i int64) []byte { return fmt.Appendf(nil, "%0*d", entryBytes, i+1) }

func tableName(i int64) string { return fmt.Sprintf("%s/snapshot-%d/%06d.sst", MetadataDir, i, i) }

func openJournal(t *testing.T, fs vfs.FS, acked *atomic.Int64) *journal {
	f, err := vfs.OpenFile(fs, MetadataDir+"/log", os.O_RDWR|os.O_CREATE, 0o600)
	require.NoError(t, err)
	require.NoError(t, vfs.SyncDir(fs, MetadataDir))
	return &journal{fs, f, acked}
}

func (j *journal) append(t *testing.T, entries int) {
	t.Helper()
	for range entries {
		i := j.acked.Load()
		if i%tableEvery == 0 {
			table, dir := MetadataDir+"/table.sst", j.fs.PathDir(tableName(i))
			require.NoError(t, vfs.AtomicWriteFile(j.fs, table, entry(i), 0o600))
			require.NoError(t, j.fs.RemoveAll(dir))
			require.NoError(t, vfs.MkdirAll(j.fs, dir, 0o700))
			require.NoError(t, j.fs.Link(table, tableName(i)))
			require.NoError(t, vfs.SyncDir(j.fs, dir))
			require.NoError(t, j.fs.Remove(table))
		}
		_, err := j.log.WriteAt(entry(i), i*entryBytes)
		require.NoError(t, err)
		require.NoError(t, j.log.SyncData())
		j.acked.Add(1)
	}
}

// checkJournal returns an error if the journal below root lacks one of the first acked entries or
// their tables.
func checkJournal(fs vfs.FS, root string, acked int64) error {
	return checkJournalIn(fs, fs.PathJoin(root, MetadataDir), acked)
}

func checkJournalIn(fs vfs.FS, root string, acked int64) error {
	log, err := vfs.ReadFile(fs, fs.PathJoin(root, "log"), 1<<30)
	for i := range acked {
		if err != nil {
			return err
		}
		if int64(len(log)) < (i+1)*entryBytes || string(log[i*entryBytes:][:entryBytes]) != string(entry(i)) {
			return fmt.Errorf("entry %d of %d is lost in %q", i, acked, root)
		}
		if i%tableEvery == 0 {
			if b, err := vfs.ReadFile(fs, fs.PathJoin(root, strings.TrimPrefix(tableName(i), MetadataDir)), entryBytes); err != nil || string(b) != string(entry(i)) {
				return fmt.Errorf("table %d is lost in %q: %v", i, root, err)
			}
		}
	}
	return nil
}

// inspectJournal is the integrity.Inspector for a journal. A wrong log entry counts as damage only
// if a later entry is intact. Each table must contain its entry.
func inspectJournal(fs vfs.FS, dir string, _ integrity.Mode) (*integrity.Report, error) {
	r := &integrity.Report{ID: "node", Intact: map[string]bool{}}
	note := func(name string, intact bool) {
		r.Intact[name] = intact
		if !intact {
			delete(r.Intact, name)
			r.Damage = append(r.Damage, integrity.Damage{File: name, Cause: errors.New("wrong bytes")})
		}
	}
	log, err := vfs.ReadFile(fs, dir+"/log", 1<<30)
	if err != nil && !vfs.IsNotExist(err) {
		return nil, err
	}
	whole := uint64(0)
	for i := int64(0); (i+1)*entryBytes <= int64(len(log)); i++ {
		if string(log[i*entryBytes:][:entryBytes]) != string(entry(i)) {
			continue
		}
		r.LogIndex, r.Synced = uint64(i+1), uint64(i)
		if whole == uint64(i) {
			whole++
		}
		name := strings.TrimPrefix(tableName(i), MetadataDir+"/")
		if i%tableEvery == 0 {
			b, err := vfs.ReadFile(fs, dir+"/"+name, entryBytes)
			note(name, err == nil && string(b) == string(entry(i)))
		}
	}
	note("log", whole == r.LogIndex)
	r.Usable = len(r.Damage) == 0
	return r, nil
}

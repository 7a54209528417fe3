package meta

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/proto/metapb"
)

// testdata/scripts/record copies this file into the source of a release, so it must use only what
// the releases have too.

// scriptStep is an encoded log entry, an encoded query or, without either, a call of Rebase.
type scriptStep struct {
	RaftTerm uint64
	Entry    []byte
	Query    []byte
}

// scriptOutcome is the outcome of a step, and all replicated rows after it.
type scriptOutcome struct {
	Result  []byte // an encoded Result or Answer
	Refusal string // the error of a query
	Rows    map[string][]byte
}

// scriptMachine applies log entries of one command each to an empty database.
type scriptMachine struct {
	db    *kv.DB
	m     *Machine
	index uint64
}

func newScriptMachine(t *testing.T) *scriptMachine {
	db, err := kv.Open(vfs.NewMem(), "db", kv.Options{MemTableBytes: 1 << 20})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	m, err := New(db)
	require.NoError(t, err)
	return &scriptMachine{db: db, m: m}
}

func (s *scriptMachine) run(t *testing.T, step scriptStep) scriptOutcome {
	outcome := scriptOutcome{Rows: map[string][]byte{}}
	switch {
	case step.Entry != nil:
		outcome.Result = s.apply(t, step.RaftTerm, step.Entry)
	case step.Query != nil:
		outcome.Result, outcome.Refusal = s.read(t, step.Query)
	default:
		s.rebase(t)
	}
	require.NoError(t, scan(s.db, []byte{kv.LocalByte + 1}, nil, func(key, value []byte) (bool, error) {
		outcome.Rows[string(key)] = bytes.Clone(value)
		return true, nil
	}))
	return outcome
}

func (s *scriptMachine) apply(t *testing.T, raftTerm uint64, raw []byte) []byte {
	// Releases without timelines lack the method.
	if m, ok := any(s.m).(interface{ SetRaftTerm(uint64) }); ok {
		m.SetRaftTerm(raftTerm)
	}
	entry, err := DecodeEntry(raw)
	require.NoError(t, err)
	s.index++
	batch := s.db.NewBatch()
	results, err := s.m.Apply(batch, s.index, entry)
	require.NoError(t, err)
	require.NoError(t, batch.SetApplied(s.index, 1))
	require.NoError(t, batch.Commit())

	result, err := proto.Marshal(results[0])
	require.NoError(t, err)
	return result
}

func (s *scriptMachine) read(t *testing.T, raw []byte) (answer []byte, refusal string) {
	query := new(metapb.Query)
	require.NoError(t, proto.Unmarshal(raw, query))
	a, err := s.m.Read(query)
	if err != nil {
		return nil, err.Error()
	}
	answer, err = proto.Marshal(a)
	require.NoError(t, err)
	return answer, ""
}

func (s *scriptMachine) rebase(t *testing.T) {
	err := Rebase(s.db, []byte("restored-1234567"), 1_800_000_000)
	require.NoError(t, err)
	s.index, _, err = s.db.Applied()
	require.NoError(t, err)
	s.m, err = New(s.db)
	require.NoError(t, err)
}

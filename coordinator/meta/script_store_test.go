package meta

import (
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"minikv/internal/digest/crc32c"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

var (
	scriptLabel = regexp.MustCompile(`^(\w+) = `)
	scriptMacro = regexp.MustCompile(`\$(\w+)\(([^)]*)\)`)
)

// scriptStore turns the commands of a script into the log entries of one store.
type scriptStore struct {
	level    uint32 // the level at which the cluster is created
	raftTerm uint64
	machine  *scriptMachine
	release  *releasedMachine // if not nil, its outcomes replace those of machine
	rows     map[string][]byte
	labels   map[string]uint64 // the log index of each labeled command
}

func newScriptStore(t *testing.T, level uint32) *scriptStore {
	s := &scriptStore{level: level, machine: newScriptMachine(t), labels: map[string]uint64{}}
	if *scriptRelease != "" {
		s.release = startReleasedMachine(t)
	}
	return s
}

func (s *scriptStore) apply(t *testing.T, text string) (*metapb.Command, *metapb.Result) {
	command := s.parse(t, text)
	entry, err := EncodeEntry(nil, &metapb.Entry{Level: command.Level, Commands: []*metapb.Command{command}})
	require.NoError(t, err)
	if s.release != nil && command.Level > s.release.level {
		s.release = nil // it cannot continue after an entry that it has missed
	}
	outcome := s.run(t, scriptStep{RaftTerm: s.raftTerm, Entry: entry})
	result := new(metapb.Result)
	require.NoError(t, proto.Unmarshal(outcome.Result, result))
	return command, result
}

// query returns the formatted answer to a query. By default, the gateway has the store's level.
func (s *scriptStore) query(t *testing.T, text string) string {
	query := new(metapb.Query)
	s.unmarshal(t, text, query)
	query.Asker = cmp.Or(query.Asker, &metapb.Asker{Level: s.level})
	raw, err := proto.Marshal(query)
	require.NoError(t, err)
	outcome := s.run(t, scriptStep{Query: raw})
	if outcome.Refusal != "" {
		return fmt.Sprintf("  refused: %s\n", outcome.Refusal)
	}
	answer := new(metapb.Answer)
	require.NoError(t, proto.Unmarshal(outcome.Result, answer))
	return fmt.Sprintf("  %s\n", scriptPrinter.Message(answer))
}

func (s *scriptStore) run(t *testing.T, step scriptStep) scriptOutcome {
	outcome := s.machine.run(t, step)
	if s.release != nil {
		outcome = s.release.run(t, step)
	}
	s.rows = outcome.Rows
	return outcome
}

// parse returns the next command, with the level, time and seed that a proposer and a leader add.
func (s *scriptStore) parse(t *testing.T, text string) *metapb.Command {
	index := s.machine.index + 1
	if label := scriptLabel.FindStringSubmatch(text); label != nil {
		s.labels[label[1]] = index
		text = text[len(label[0]):]
	}
	c := new(metapb.Command)
	s.unmarshal(t, text, c)
	c.Level = cmp.Or(c.Level, LevelOf(c))
	c.TimeMs = cmp.Or(c.TimeMs, testTime+int64(index)*msPerSecond)
	c.Seed = scriptSeed(index)
	return c
}

// unmarshal expands the macros in text, and parses it into m.
func (s *scriptStore) unmarshal(t *testing.T, text string, m proto.Message) {
	text = scriptMacro.ReplaceAllStringFunc(text, func(call string) string {
		parts := scriptMacro.FindStringSubmatch(call)
		return s.expand(t, parts[1], parts[2])
	})
	require.NoError(t, prototext.Unmarshal([]byte(text), m), text)
}

func scriptSeed(index uint64) []byte {
	seed := md5.Sum(fmt.Append(nil, index))
	return seed[:]
}

// expand returns the text of the macro $name(arg).
func (s *scriptStore) expand(t *testing.T, name, arg string) string {
	switch name {
	case "cluster":
		return fmt.Sprintf(`level:%d create_cluster{id:"cluster-12345678" pool{shards:1 replication:1 blob_size:%d}
			volumes{number:1 id:"volume-1-2345678"} shards{epoch:1 members:1} %s}`, s.level, testBlobSize, arg)
	case "bucket":
		b := s.bucket(t, arg)
		return fmt.Sprintf("{name:%q id:%q revision:%d}", b.Name, b.Id, b.Revision)
	case "bucket_id":
		return fmt.Sprintf("%q", s.bucket(t, arg).Id)
	case "object_key":
		bucket, key, _ := strings.Cut(arg, "/")
		return fmt.Sprintf("%q", objectKey(s.bucket(t, bucket).Id, key))
	case "slots":
		return strings.Repeat("members:["+arg+"] ", object.Groups)
	case "object":
		return fmt.Sprintf("size:%d etag:%q", len(arg), md5.Sum([]byte(arg)))
	case "etag":
		return fmt.Sprintf(`"%x"`, md5.Sum([]byte(arg)))
	case "inline":
		return fmt.Sprintf("inline{data:%q crc:%d}", arg, crc32c.Checksum([]byte(arg)))
	case "base":
		return fmt.Sprintf("%q", scriptRunBase(arg))
	case "run":
		return fmt.Sprintf(`lowest_epoch:%d run{base:%q blob_size:%d length:%d ranges{count:1}}
			shards{epoch:1 confirmations{volumes:1 counters:0}}`, epochFirst, scriptRunBase(arg), testBlobSize, len(arg))
	}
	return s.expandLabel(t, name, arg)
}

// expandLabel returns the text of a macro that refers to a labeled command.
func (s *scriptStore) expandLabel(t *testing.T, name, label string) string {
	index, ok := s.labels[label]
	require.True(t, ok, "$%s(%s): unknown macro or label", name, label)
	switch name {
	case "index":
		return fmt.Sprint(index)
	case "stamp":
		return fmt.Sprintf("%q", stamp(index, 0, 0))
	case "version":
		return fmt.Sprintf(`"%x"`, stamp(index, 0, 0))
	case "upload":
		return fmt.Sprintf("%q", append(stamp(index, 0, 0), scriptSeed(index)[:4]...))
	case "queued":
		return fmt.Sprintf("%q", append(binary.BigEndian.AppendUint64(nil, index), 0, 0, 0, 0))
	}
	t.Fatalf("unknown macro $%s", name)
	return ""
}

func (s *scriptStore) bucket(t *testing.T, name string) *metapb.BucketRow {
	value, ok := s.rows[string(bucketKey(name))]
	require.True(t, ok, "there is no bucket %q", name)
	b := new(metapb.BucketRow)
	require.NoError(t, proto.Unmarshal(value, b))
	return b
}

func scriptRunBase(data string) []byte {
	sum := md5.Sum([]byte(data))
	base := object.NewRunBase(0, [12]byte(sum[:12]))
	return base[:]
}

package meta

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// eachPath calls f for every path of up to six message fields that starts at Command, and returns
// the number of paths. In each call, c has only that path set, and m is the message at its end.
func eachPath(f func(path []protoreflect.FieldDescriptor, c *metapb.Command, m protoreflect.Message)) (paths int) {
	var walk func(path []protoreflect.FieldDescriptor, d protoreflect.MessageDescriptor)
	walk = func(path []protoreflect.FieldDescriptor, d protoreflect.MessageDescriptor) {
		paths++
		c := new(metapb.Command)
		m := c.ProtoReflect()
		for _, f := range path {
			if f.IsList() {
				l := m.Mutable(f).List()
				l.AppendMutable() // checks must look beyond the first element
				m = l.AppendMutable().Message()
			} else {
				m = m.Mutable(f).Message()
			}
		}
		f(path, c, m)
		if len(path) == 6 {
			return
		}
		for i := range d.Fields().Len() {
			if f := d.Fields().Get(i); f.Message() != nil {
				walk(append(path[:len(path):len(path)], f), f.Message())
			}
		}
	}
	walk(nil, (&metapb.Command{}).ProtoReflect().Descriptor())
	return paths
}

// An unknown field is detected at any depth of a command (M7).
func TestUnknownFieldsAreFoundAnywhere(t *testing.T) {
	paths := eachPath(func(path []protoreflect.FieldDescriptor, c *metapb.Command, m protoreflect.Message) {
		c.Level = Level
		require.NoError(t, CheckCommand(c), "%v", path)
		m.SetUnknown([]byte{0xf8, 0x7f, 1}) // field 2047, varint 1
		require.True(t, errs.Is(CheckCommand(c), errs.Unsupported), "%v", path)
		raw, err := proto.Marshal(c)
		require.NoError(t, err)
		back := new(metapb.Command)
		require.NoError(t, proto.Unmarshal(raw, back))
		require.True(t, errs.Is(CheckCommand(back), errs.Unsupported), "decoded, %v", path)
	})
	require.Greater(t, paths, 50)
}

// firstFields is the file that lists the protobuf fields of the first release, each in a line
// "MESSAGE NUMBER NAME".
const firstFields = "testdata/first_fields.txt"

// A coordinator of the first release stops permanently at an unknown field, so every newer field
// must need a format level that this release does not support. Commands without newer fields must
// need the same level as they did in that release.
func TestNewFieldsHaveALevel(t *testing.T) {
	b, err := os.ReadFile(firstFields)
	require.NoError(t, err)
	known := map[string]bool{}
	for line := range strings.Lines(string(b)) {
		known[strings.TrimSpace(line)] = true
	}
	isKnown := func(f protoreflect.FieldDescriptor) bool {
		return known[fmt.Sprintf("%s %04d %s", f.Parent().FullName(), f.Number(), f.Name())]
	}
	compared, numbers := 0, 0
	eachPath(func(path []protoreflect.FieldDescriptor, c *metapb.Command, m protoreflect.Message) {
		fields := m.Descriptor().Fields()
		for i := range fields.Len() {
			f := fields.Get(i)
			switch {
			case !isKnown(f):
				if level := proto.GetExtension(f.Options(), metapb.E_NeedsLevel).(uint32); level <= levelInline {
					t.Errorf("%s is newer than the first release, and its needs_level is %d", f.FullName(), level)
				}
			case !slices.ContainsFunc(path, func(f protoreflect.FieldDescriptor) bool { return !isKnown(f) }):
				set(m, f)
				require.Equal(t, firstLevelOf(c), LevelOf(c), "%v %s", path, f.Name())
				if known := proto.GetExtension(f.Options(), metapb.E_KnownTo).(uint32); known > 0 {
					m.Set(f, protoreflect.ValueOfUint32(known))
					require.Equal(t, firstLevelOf(c), LevelOf(c), "%v %s", path, f.Name())
					m.Set(f, protoreflect.ValueOfUint32(known+1))
					require.Equal(t, proto.GetExtension(f.Options(), metapb.E_NeedsLevel), LevelOf(c), "%v %s", path, f.Name())
					numbers++
				}
				m.Clear(f)
				compared++
			}
		}
	})
	require.Greater(t, compared, 200)
	require.Greater(t, numbers, 5)
}

// set gives a field a value that protobuf counts as present, if its kind can affect the level.
func set(m protoreflect.Message, f protoreflect.FieldDescriptor) {
	v := m.NewField(f)
	switch {
	case f.IsList() && f.Message() != nil:
		v.List().AppendMutable()
	case f.IsList(), f.Message() != nil, f.HasPresence():
	case f.Kind() == protoreflect.BoolKind:
		v = protoreflect.ValueOfBool(true)
	case f.Kind() == protoreflect.Uint32Kind:
		v = protoreflect.ValueOfUint32(1)
	}
	m.Set(f, v)
}

// firstLevelOf is LevelOf as the first release implemented it.
func firstLevelOf(c *metapb.Command) uint32 {
	switch op := c.GetOp().(type) {
	case *metapb.Command_SetReplication, *metapb.Command_SetVolumeWeight:
		return 2
	case *metapb.Command_PutObject:
		if op.PutObject.GetWritten().GetInline() != nil {
			return levelInline
		}
	case *metapb.Command_Batch:
		for _, o := range op.Batch.GetOps() {
			if o.GetPut().GetWritten().GetInline() != nil {
				return levelInline
			}
		}
	case *metapb.Command_PutPart:
		if op.PutPart.GetWritten().GetInline() != nil {
			return levelInline
		}
	case *metapb.Command_CopyPart:
		if op.CopyPart.GetWritten() != nil {
			return levelInline
		}
	case *metapb.Command_RaiseLevel:
		return max(1, op.RaiseLevel.GetLevel())
	case *metapb.Command_RegisterVolume:
		if op.RegisterVolume != nil && op.RegisterVolume.Weight != nil {
			return 2
		}
	case *metapb.Command_CreateCluster:
		if slices.ContainsFunc(op.CreateCluster.GetVolumes(), func(v *metapb.VolumeRow) bool { return v.Weight != nil }) {
			return 2
		}
	}
	return 1
}

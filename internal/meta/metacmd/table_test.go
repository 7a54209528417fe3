package metacmd

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protoreflect"

	"minikv/proto/metapb"
)

const goldenFile = "testdata/table.txt"

var updateGolden = flag.Bool("update", false, "rewrite "+goldenFile)

// variants are commands whose fields give them another row than the sample of their operation.
var variants = []struct{ name, text string }{
	{"no operation", ``},
	{"put_object, imported", `import {} put_object {bucket {name: "bucket"} key: "key"}`},
	{"put_tags, no tags", `put_tags {bucket {name: "bucket"} key: "key"}`},
	{"set_snapshot, remove", `set_snapshot {remove: true}`},
	{"amend_replica, tags", `replica {version {tags {}}} amend_replica {}`},
	{"amend_replica, remove", `replica {version {tags {}}} amend_replica {remove: true}`},
	{"batch, get", `batch {bucket {name: "bucket"} ops {key: "a" get: true}}`},
	{"batch, get and delete", `batch {bucket {name: "bucket"} ops {key: "a" get: true} ops {key: "b" delete: true}}`},
	{"batch, delete and put", `batch {bucket {name: "bucket"} ops {key: "a" delete: true} ops {key: "b" put {}}}`},
	{"batch, delete and move", `batch {bucket {name: "bucket"} ops {key: "a" delete: true} ops {key: "b" move {}}}`},
	{"batch, 100 gets", `batch {` + strings.Repeat(`ops {get: true} `, 100) + `}`},
	{"batch, 101 gets", `batch {` + strings.Repeat(`ops {get: true} `, 101) + `}`},
}

func TestEveryCommandHasARow(t *testing.T) {
	t.Parallel()
	for _, s := range samples() {
		row := Of(s.command)
		if row.FullDisk == Unclassified || row.Weight == 0 {
			t.Errorf("give %s a row with FullDisk and Weight in table.go: "+
				"commands that remove data or take rights away must pass on a full disk", s.name)
		}
	}
}

// Add the line of a new command with -update. Read the package comment before you change a line.
func TestTableMatchesGoldenFile(t *testing.T) {
	t.Parallel()
	var got strings.Builder
	got.WriteString("# The row of each command. Names show the fields that they come from, and lists have two items.\n")
	got.WriteString("# Columns with their zero value are left out.\n\n")
	fmt.Fprintf(&got, lineFormat+"\n", "COMMAND", "FULL DISK", "WEIGHT", "OTHER COLUMNS")
	for _, s := range samples() {
		got.WriteString(describe(s.name, s.command))
	}
	got.WriteString("\n# Rows that depend on the fields of the command.\n\n")
	for _, v := range variants {
		command := new(metapb.Command)
		require.NoError(t, prototext.Unmarshal([]byte(v.text), command), v.name)
		got.WriteString(describe(v.name, command))
	}
	if *updateGolden {
		require.NoError(t, os.WriteFile(goldenFile, []byte(got.String()), 0o644))
	}
	want, err := os.ReadFile(goldenFile)
	require.NoError(t, err)
	require.Equal(t, string(want), got.String())
}

// A standby tells the written bucket from the source of a copy by comparing pointers.
func TestBucketIsTheReferenceOfTheCommand(t *testing.T) {
	t.Parallel()
	op := &metapb.CopyObject{Bucket: &metapb.BucketRef{Name: "bucket"}}
	require.Same(t, op.Bucket, Of(&metapb.Command{Op: &metapb.Command_CopyObject{CopyObject: op}}).Bucket)
}

func TestLookupDoesNotAllocate(t *testing.T) {
	for _, s := range samples() {
		require.Zero(t, testing.AllocsPerRun(10, func() { Of(s.command) }), s.name)
	}
}

func BenchmarkOf(b *testing.B) {
	command := &metapb.Command{Op: &metapb.Command_PutObject{PutObject: &metapb.PutObject{Key: "key"}}}
	for b.Loop() {
		Of(command)
	}
}

type sample struct {
	name    string
	command *metapb.Command
}

// samples returns a command for each operation, with its fields filled in.
func samples() (all []sample) {
	ops := new(metapb.Command).ProtoReflect().Descriptor().Oneofs().ByName("op").Fields()
	for i := range ops.Len() {
		command := new(metapb.Command)
		fill(command.ProtoReflect().Mutable(ops.Get(i)).Message(), "")
		all = append(all, sample{string(ops.Get(i).Name()), command})
	}
	return all
}

// fill sets each string of m to the path of its field, and gives each list two items. It leaves
// numbers, flags and oneofs unset.
func fill(m protoreflect.Message, prefix string) {
	const depthMax = 3 // reaches upload.bucket.name
	if strings.Count(prefix, ".") == depthMax {
		return
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		path := prefix + string(field.Name())
		switch {
		case field.ContainingOneof() != nil, field.IsMap():
		case field.IsList():
			appendItem(m.Mutable(field).List(), field.Kind(), path+"[0]")
			appendItem(m.Mutable(field).List(), field.Kind(), path+"[1]")
		case field.Kind() == protoreflect.MessageKind:
			fill(m.Mutable(field).Message(), path+".")
		case field.Kind() == protoreflect.StringKind:
			m.Set(field, protoreflect.ValueOfString(strings.TrimSuffix(path, ".name")))
		}
	}
}

func appendItem(list protoreflect.List, kind protoreflect.Kind, path string) {
	switch kind {
	case protoreflect.MessageKind:
		fill(list.AppendMutable().Message(), path+".")
	case protoreflect.StringKind:
		list.Append(protoreflect.ValueOfString(path))
	}
}

const lineFormat = "%-24s %-12s %6v  %s"

var (
	admissionNames   = map[Admission]string{Unclassified: "unclassified", Refused: "refused", Admitted: "admitted", Metered: "metered"}
	disturbanceNames = map[Disturbance]string{DisturbsNever: "never", DisturbsAlways: "always", DisturbsIfNewBucket: "if-new-bucket"}
)

// describe returns the line of a command in the golden file.
func describe(name string, command *metapb.Command) string {
	row := Of(command)
	var columns []string
	addIf := func(set bool, column string) {
		if set {
			columns = append(columns, column)
		}
	}
	addIf(row.ClientDelete, "client-delete")
	addIf(row.Bucket != nil, "bucket="+row.Bucket.GetName())
	addIf(row.FromPrimary, "from-primary")
	addIf(row.WriteTargets() != nil, "writes="+strings.Join(row.WriteTargets(), ","))
	addIf(row.CopyTargets() != nil, "copies-to="+strings.Join(row.CopyTargets(), ","))
	addIf(!SubjectToQuota(command), "quota-exempt")
	addIf(row.Load != DisturbsInSession, "disturbs-load="+disturbanceNames[row.Load])
	line := fmt.Sprintf(lineFormat, name, admissionNames[row.FullDisk], row.Weight, strings.Join(columns, " "))
	return strings.TrimSpace(line) + "\n"
}

package meta

import (
	"crypto/md5"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

func scriptFiles(t *testing.T) []string {
	files, err := filepath.Glob("testdata/scripts/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	return files
}

// TestScripts runs the scripts whose language testdata/scripts/README.md describes. If the output
// for a released level differs, coordinators diverge during a rolling upgrade.
func TestScripts(t *testing.T) {
	for _, file := range scriptFiles(t) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			datadriven.RunTest(t, file, new(script).run)
		})
	}
}

func TestEveryCommandHasScript(t *testing.T) {
	success := regexp.MustCompile(`(?m)^  (\w+): ok`)
	shown := map[string]bool{}
	for _, file := range scriptFiles(t) {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, match := range success.FindAllStringSubmatch(string(text), -1) {
			shown[match[1]] = true
		}
	}
	operations := new(metapb.Command).ProtoReflect().Descriptor().Oneofs().ByName("op").Fields()
	for i := range operations.Len() {
		name := string(operations.Get(i).Name())
		assert.True(t, shown[name], "no script in testdata/scripts shows a successful %s", name)
	}
}

// script applies the same commands to several stores.
type script struct {
	stores map[int]*scriptStore // by the format level at which they were created
}

func (s *script) run(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "new":
		s.createStores(t, d)
	case "setup":
	case "apply", "query", "rebase":
		return s.show(t, d)
	default:
		d.Fatalf(t, "unknown directive %q", d.Cmd)
	}
	// An indented line continues a command.
	for command := range strings.Lines(strings.ReplaceAll(d.Input, "\n ", " ")) {
		for level, store := range s.stores {
			_, result := store.apply(t, command)
			require.False(t, result.Failed, "%s, level %d: %s: %s", d.Pos, level, command, result.Message)
		}
	}
	return ""
}

func (s *script) createStores(t *testing.T, d *datadriven.TestData) {
	var levels []int
	d.ScanArgs(t, "levels", &levels)
	s.stores = map[int]*scriptStore{}
	for _, level := range levels {
		s.stores[level] = newScriptStore(t, uint32(level))
		d.MaybeScanArgs(t, "raft-term", &s.stores[level].raftTerm)
	}
}

// show runs a directive on each store, and returns their outputs.
func (s *script) show(t *testing.T, d *datadriven.TestData) string {
	var out strings.Builder
	var previous string
	for _, level := range slices.Sorted(maps.Keys(s.stores)) {
		store := s.stores[level]
		before := store.rows
		var text string
		switch d.Cmd {
		case "apply":
			text = formatScriptResult(store.apply(t, d.Input))
		case "query":
			text = store.query(t, d.Input)
		case "rebase":
			store.run(t, scriptStep{})
		}
		text += formatChangedRows(before, store.rows)
		if text == previous {
			fmt.Fprintf(&out, "level %d: the same\n", level)
		} else {
			fmt.Fprintf(&out, "level %d:\n%s", level, text)
		}
		previous = text
	}
	return out.String()
}

var scriptPrinter = Printer{ShowSecrets: true}

func formatScriptResult(command *metapb.Command, result *metapb.Result) string {
	m := command.ProtoReflect()
	operation := m.WhichOneof(m.Descriptor().Oneofs().ByName("op")).Name()
	verdict := "ok"
	if result.Failed {
		verdict = "refused"
	}
	return fmt.Sprintf("  %s: %s %s\n", operation, verdict, scriptPrinter.Message(result))
}

// scriptRowsMax limits the rows that are printed for each table and command. An erasure-coded pool
// has hundreds.
const scriptRowsMax = 8

// formatChangedRows lists the old (-) and new (+) values of the rows that differ, in key order.
func formatChangedRows(before, after map[string][]byte) string {
	all := maps.Clone(after)
	maps.Copy(all, before)
	var shown, omitted strings.Builder
	changed := map[byte]int{} // by table
	for _, key := range slices.Sorted(maps.Keys(all)) {
		old, existed := before[key]
		value, exists := after[key]
		if existed && exists && slices.Equal(old, value) {
			continue
		}
		out := &shown
		changed[key[0]]++
		if changed[key[0]] > scriptRowsMax {
			out = &omitted
		}
		if existed {
			fmt.Fprintf(out, "  - %s\n", scriptPrinter.Row([]byte(key), old))
		}
		if exists {
			fmt.Fprintf(out, "  + %s\n", scriptPrinter.Row([]byte(key), value))
		}
	}
	if rest := omitted.String(); rest != "" {
		fmt.Fprintf(&shown, "  and %d more lines with MD5 %x\n", strings.Count(rest, "\n"), md5.Sum([]byte(rest)))
	}
	return shown.String()
}

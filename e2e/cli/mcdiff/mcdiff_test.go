//go:build e2e

// Package mcdiff compares the built-in mc with MinIO's. Each row of a table is a command line that
// runs through both programs, on equal fixtures in separate minikv stores, and the resulting
// buckets, users and files must be equal. Begin with the type row and the function runRows.
//
// The comparison runs in the part mcdiff of .ci/run. `make e2e` runs only the rows that state their
// expected result, and checks that every command and flag has a row.
package mcdiff

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/minio/mc"
	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

func TestMain(m *testing.M) { harness.Main(m) }

// row is one shell command line with its fixture. The shell has these variables:
//
//	$N    the name of the row's bucket, also used for its users and policies
//	$B    that bucket, s/$N
//	$L    the same bucket through an alias with another host name
//	$O    a bucket of the same name in another store, which has TLS
//	$V    the version id of the first object of the fixture
//	$S    the URL of the first store; $KEY and $SECRET are its credentials
//	$HOOK the URL of its webhook targets
type row struct {
	line      string
	minioLine string // the line for MinIO's mc, if it needs a different one

	bucket  string // "", versioned or locked
	objects string // keys, separated by commas; see putObject for the prefixes
	// files lists the local paths to create, separated by commas. The form "name>destination" is a
	// symbolic link, and "name/" is a directory.
	files string
	setup string // a line that runs first, with the built-in mc on both sides

	// output selects how the two standard outputs are compared: "text" compares whole lines, and a
	// list of field names compares those fields of JSON lines. The order of the lines is ignored. If
	// output is empty, the outputs are not compared.
	output string

	// A row must declare any difference from MinIO's mc in one of the next three fields.
	refused     string // the built-in mc fails with this text and changes nothing
	exitDiffers string // the reason why the exit code, and nothing else, differs
	differs     string // the reason why the result differs; want then states the result

	// want lists texts that the result of the built-in mc, as result.String formats it, must contain.
	// A text with the prefix "!" must be absent.
	want []string
}

func rows() []row {
	return slices.Concat(copyRows, moveRows, mirrorRows, removeRows, printRows, bucketRows, anonymousRows, ruleRows, eventRows, adminRows, clientRows)
}

// TestRows runs the rows that state their expected result, with only the built-in mc.
func TestRows(t *testing.T) { runRows(t, nil) }

// runRows runs the rows with the built-in mc, and compares the results with those of theirs. If
// theirs is nil, it runs only the rows that state their expected result.
func runRows(t *testing.T, theirs *side) {
	testenv.Need(t, "bash")
	ours := newSide(t, harness.Binary(t))
	for n, r := range rows() {
		if theirs == nil && r.refused == "" && r.want == nil {
			continue
		}
		t.Run(fmt.Sprintf("%d %.60s", n, strings.ReplaceAll(r.line, "/", "|")), func(t *testing.T) {
			t.Parallel()
			testenv.NeedAll(t, externalProgram.FindAllString(r.setup+" "+r.line, -1)...)
			name := fmt.Sprintf("row%03d", n)
			got := ours.run(t, name, r, r.line)
			checkExpectations(t, r, got)
			if theirs != nil && r.refused == "" && r.differs == "" {
				compare(t, r, got, theirs.run(t, name, r, cmp.Or(r.minioLine, r.line)))
			}
		})
	}
}

// externalProgram matches the programs that rows call and that may not be installed.
var externalProgram = regexp.MustCompile(`\b(curl|gzip|python3)\b`)

// checkExpectations checks the result of the built-in mc against the row's refused and want fields.
func checkExpectations(t *testing.T, r row, got result) {
	if r.refused != "" {
		require.Equal(t, 1, got.code, "%s\n%s", r.line, got)
		require.Contains(t, got.stdout+got.stderr, r.refused, r.line)
		require.Equal(t, got.before, got.after, "%s: a refusal must change nothing", r.line)
	}
	require.False(t, r.differs != "" && r.want == nil, "a row that differs must state its result")
	for _, text := range r.want {
		text, absent := strings.CutPrefix(text, "!")
		require.Equal(t, !absent, strings.Contains(got.String(), text), "%s: looking for %q in\n%s", r.line, text, got)
	}
}

func compare(t *testing.T, r row, ours, theirs result) {
	context := fmt.Sprintf("%s\nMinIO's mc (expected):\n%s%s\nbuilt-in (actual):\n%s%s", r.line, theirs.stdout, theirs.stderr, ours.stdout, ours.stderr)
	require.Equal(t, theirs.after, ours.after, context)
	require.Equal(t, r.exitDiffers == "", theirs.code == ours.code, "exit codes %d and %d: %s", theirs.code, ours.code, context)
	if r.output != "" {
		require.Equal(t, comparableOutput(t, r.output, theirs.stdout), comparableOutput(t, r.output, ours.stdout), context)
	}
}

// comparableOutput returns the sorted lines of stdout. Unless fields is "text", each line is
// decoded as JSON and reduced to the named fields.
func comparableOutput(t *testing.T, fields, stdout string) []string {
	var lines []string
	for line := range strings.Lines(stdout) {
		if fields != "text" {
			var all map[string]any
			require.NoError(t, json.Unmarshal([]byte(line), &all), line)
			line = ""
			for _, name := range strings.Fields(fields) {
				line += fmt.Sprintf("%s=%v ", name, all[name])
			}
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return lines
}

var shellWord = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s;|&'"])+|[;|&\n]`)

// TestEveryFlagHasARow checks that each command and flag of the built-in mc, including the hidden
// ones, occurs in the command line of some row.
func TestEveryFlagHasARow(t *testing.T) {
	root := mc.Commands()
	usedCommands, usedFlags := map[*cobra.Command]bool{}, map[*pflag.Flag]bool{}
	for _, r := range rows() {
		words := shellWord.FindAllString(r.line+";", -1)
		for start, word := range words {
			if word != "mc" {
				continue
			}
			args := words[start+1:]
			args = args[:slices.IndexFunc(args, func(w string) bool { return strings.Contains(";|&\n", w) })]
			c, _, err := root.Find(args)
			if err != nil {
				continue // the row tests a command that does not exist
			}
			usedCommands[c] = true
			for _, arg := range args {
				name, _, _ := strings.Cut(arg, "=")
				c.Flags().VisitAll(func(f *pflag.Flag) {
					usedFlags[f] = usedFlags[f] || name == "--"+f.Name || f.Shorthand != "" && name == "-"+f.Shorthand
				})
			}
		}
	}
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		// A command that disables flag parsing is a placeholder that always fails, and needs no row.
		if !c.HasSubCommands() && !c.DisableFlagParsing && !usedCommands[c] {
			t.Errorf("%s has no row", c.CommandPath())
		}
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !usedFlags[f] {
				t.Errorf("%s --%s has no row", c.CommandPath(), f.Name)
			}
		})
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(root)
}

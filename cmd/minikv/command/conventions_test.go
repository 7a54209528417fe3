package command

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"minikv/internal/testutil/testenv"
)

// commandExceptions lists, by command, the exceptions to the conventions of the CLI, and the
// arguments that the test cannot derive from a usage line. The conventions are that every command
// has --json, and exits with 2 for a wrong flag or argument. A command with --endpoint exits with 5
// if the server is unreachable, with 6 if access is denied, and with 3 if something is not found.
var commandExceptions = map[string]struct {
	add    []string // required arguments and flags that the usage line lacks
	source string   // the placeholder whose sample stands for SOURCE
	in     string   // required standard input
	json   string   // the reason why the command has no --json

	// ends maps a conventional exit code to the code that the command uses instead, and why gives the
	// reason.
	ends map[int]int
	why  string
}{
	"serve":         {json: "it is the server: --log-format json"},
	"policy attach": {add: []string{"--user", "x"}},
	"policy detach": {add: []string{"--user", "x"}},
	"policy test":   {add: []string{"--action", "s3:GetObject", "--on", "x"}},
	"quota set":     {add: []string{"--objects", "1"}},
	"quota remove":  {add: []string{"x"}},
	"undo set":      {add: []string{"--default"}},
	"undo purge":    {add: []string{"x"}},
	"bucket":        {add: []string{"x"}},
	"storage set":   {add: []string{"--compress", "on"}},
	"sync":          {source: "DIR"},
	"worker ack":    {add: []string{"x"}},
	"doctor cas":    {ends: map[int]int{ExitDenied: ExitUnavailable, ExitNotFound: ExitUnavailable}, why: "5 says that it could not look"},

	"user password change": {in: "old-password\nnew-password\n"},

	"remote set":     {add: []string{"--bandwidth", "1MiB"}},
	"replicate rm":   {add: []string{"--all"}},
	"replicate skip": {add: []string{"--all"}},
}

// sampleArgs returns valid arguments for the placeholders in usage lines. The test uses "x" for all
// other placeholders.
func sampleArgs(t *testing.T) map[string]string {
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, []byte("{}"), 0o600))
	return map[string]string{"FILE": file, "DIR": t.TempDir(), "BYTES": "1MiB", "N": "2", "WEIGHT": "1", "ACTION": "s3:GetObject", "HOST:PORT": "n2:5001",
		"SOURCE": file, "BUCKET": "photos", "BUCKET[/KEY]": "photos", "TARGET": "s3://photos",
		"BUCKET[/NAMESPACE[/TABLE]]": "photos", "TIME": "1h",
		"K+M": "4+2", "PERIOD": "7d", "BUCKET/KEY": "photos/x", "URL": "https://key:secret@s3.example.com"}
}

func TestCommandsShareFlagsAndExitCodes(t *testing.T) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "MINIKV_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Chdir(t.TempDir()) // some commands take the argument "x" for a file to write
	answer := func(status int, code string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.WriteHeader(status)
			_, _ = io.WriteString(w, `{"code":"`+code+`","message":"No."}`)
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	nobody := "http://" + testenv.RefusingAddress(t)
	// A command that fails to detect a usage error must not connect to a real store.
	t.Setenv("MINIKV_ENDPOINT", nobody)
	servers := map[int]string{ExitUnavailable: nobody, ExitDenied: answer(403, "AccessDenied"), ExitNotFound: answer(404, "NotFound")}
	samples := sampleArgs(t)
	for path, c := range leafCommands(newRoot(&env{})) {
		t.Run(path, func(t *testing.T) {
			u := commandExceptions[path]
			run := func(more ...string) (int, string) {
				return runWithInput(u.in, append(strings.Fields(path), more...)...)
			}
			args := []string{}
			for _, a := range strings.Fields(c.Use)[1:] {
				if a[0] == '-' {
					args = append(args, a)
				} else if a[0] != '[' {
					name := strings.TrimSuffix(a, "...")
					if name == "SOURCE" {
						name = cmp.Or(u.source, name)
					}
					args = append(args, cmp.Or(samples[name], "x"))
				}
			}
			args = append(args, u.add...)
			if (c.Flag("json") != nil) == (u.json != "") {
				t.Errorf("add --json, or the reason to the table above; not both")
			}
			code, _ := run(append(args, "--no-such-flag")...)
			require.Equal(t, ExitUsage, code, "of a wrong flag")
			if !strings.Contains(c.Use, "...") {
				code, said := run(append(args, "surplus", "surplus")...)
				require.Equal(t, ExitUsage, code, "of unknown arguments: %s", said)
			}
			if c.Flag("endpoint") == nil {
				return
			}
			for want, url := range servers {
				code, said := run(append(args, "--endpoint", url, "--access-key", "someone", "--secret-key", "something")...)
				if other, ok := u.ends[want]; ok {
					want = other
				}
				require.Equal(t, want, code, "%s: %s", url, said)
			}
		})
	}
}

// TestHelpFitsTerminalWidth checks that no line of any command's help is wider than a default
// terminal.
func TestHelpFitsTerminalWidth(t *testing.T) {
	root := newRoot(&env{})
	for path := range leafCommands(root) {
		var text strings.Builder
		root.SetOut(&text)
		root.SetArgs(append(strings.Fields(path), "--help"))
		require.NoError(t, root.Execute())
		require.Contains(t, text.String(), "minikv "+path)
		for line := range strings.Lines(text.String()) {
			if utf8.RuneCountInString(line) > helpWidth+1 {
				t.Errorf("%s --help: more than %d columns: %s", path, helpWidth, line)
			}
		}
	}
}

// leafCommands returns the commands below c that have no subcommands, keyed by their path, such as
// "user add".
func leafCommands(c *cobra.Command) map[string]*cobra.Command {
	all := map[string]*cobra.Command{}
	for _, sub := range c.Commands() {
		if sub.Name() == "completion" || sub.Name() == "help" { // cobra's built-in commands
			continue
		}
		if !sub.HasSubCommands() {
			_, path, _ := strings.Cut(sub.CommandPath(), " ")
			all[path] = sub
		}
		for path, below := range leafCommands(sub) {
			all[path] = below
		}
	}
	return all
}

// runCommand runs a command line, and returns the exit code and the combined output, including the
// error message.
func runCommand(args ...string) (int, string) { return runWithInput("", args...) }

// runWithInput is runCommand with a text on standard input.
func runWithInput(in string, args ...string) (int, string) {
	var out bytes.Buffer
	e := &env{in: strings.NewReader(in), out: &out, err: &out}
	root := newRoot(e)
	root.SetArgs(args)
	root.SetOut(&out)
	root.SetErr(&out)
	err := root.Execute()
	if err != nil {
		out.WriteString(err.Error())
	}
	return exitCode(err), out.String()
}

// Command testreport runs go test with the given arguments. It prints the output of failed tests
// and the result of each package, and ends with the list of skipped tests, grouped by reason.
package main

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	// Some packages mostly wait for timers, so one more than Go's default keeps the processors busy.
	// A -p in args overrides this.
	packages := fmt.Sprint("-p=", runtime.GOMAXPROCS(0)+1)
	cmd := exec.Command(cmp.Or(os.Getenv("GO"), "go"), append([]string{"test", "-json", packages}, args...)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	var skips bytes.Buffer
	err = report(events, os.Stdout, &skips)
	printSkips(os.Stdout, skips.String())
	return errors.Join(err, cmd.Wait())
}

// event is a line of go test -json.
type event struct{ Action, Package, Test, Output string }

// logLine matches a line that a test has logged, such as the message of t.Skip, and captures its
// text.
var logLine = regexp.MustCompile(`(?m)^\s+\S+\.go:\d+: (.*)$`)

// report prints the output of failed tests and the result of each package to out, and a line
// "REASON<tab>TEST" for each skipped test to skips.
func report(events io.Reader, out, skips io.Writer) error {
	running := map[string]map[string][]byte{} // output of the running tests, by package and test
	for d := json.NewDecoder(bufio.NewReader(events)); ; {
		var e event
		if err := d.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if running[e.Package] == nil {
			running[e.Package] = map[string][]byte{}
		}
		tests := running[e.Package]
		switch e.Action {
		case "build-output":
			fmt.Fprint(out, e.Output)
		case "output":
			if !strings.HasPrefix(e.Output, "=== ") {
				tests[e.Test] = append(tests[e.Test], e.Output...)
			}
		case "pass", "skip", "fail":
			finish(e, tests, out, skips)
			delete(tests, e.Test)
		}
	}
}

// finish reports the end of a test or, if the event names none, of a package.
func finish(e event, tests map[string][]byte, out, skips io.Writer) {
	text := tests[e.Test]
	switch {
	case e.Test == "" && e.Action == "fail": // also print the tests that a panic or a timeout cut short
		for _, name := range slices.Backward(slices.Sorted(maps.Keys(tests))) {
			fmt.Fprintf(out, "%s", tests[name])
		}
	case e.Test == "":
		text = bytes.TrimSpace(text)
		fmt.Fprintf(out, "%s\n", text[bytes.LastIndexByte(text, '\n')+1:])
	case e.Action == "fail":
		fmt.Fprintf(out, "%s", text)
	case e.Action == "skip":
		reason := []byte("no reason given")
		if all := logLine.FindAllSubmatch(text, -1); all != nil {
			reason = all[len(all)-1][1]
		}
		fmt.Fprintf(skips, "%s\t%s\n", reason, e.Test)
	}
}

// namesMax is the maximum number of tests that are named for one reason.
const namesMax = 4

// printSkips prints the skipped tests that report has collected, grouped by reason.
func printSkips(out io.Writer, skips string) {
	tests := map[string][]string{} // by reason
	for line := range strings.Lines(skips) {
		reason, test, _ := strings.Cut(strings.TrimSpace(line), "\t")
		tests[reason] = append(tests[reason], test)
	}
	if len(tests) == 0 {
		fmt.Fprintln(out, "\nNo test was skipped.")
		return
	}
	fmt.Fprintln(out, "\nSkipped tests, by reason:")
	for _, reason := range slices.Sorted(maps.Keys(tests)) {
		names := slices.Sorted(slices.Values(tests[reason]))
		if more := len(names) - namesMax; more > 0 {
			names = append(names[:namesMax], fmt.Sprintf("and %d more", more))
		}
		fmt.Fprintf(out, "  %s\n      %s\n", reason, strings.Join(names, ", "))
	}
}

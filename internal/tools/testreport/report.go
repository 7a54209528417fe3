package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// silenceMax is the time without a finished package after which the report says what is running.
const silenceMax = 20 * time.Second

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // in seconds
}

// result is the last event of a test.
type result struct {
	event
	skipReason string
}

// report prints the events of go test while they arrive, and collects the results.
type report struct {
	out             io.Writer
	began           time.Time
	finished, total int                          // numbers of packages; total is 0 if it is unknown
	running         map[string]map[string][]byte // output of the running tests, by package and test
	results         []result
}

func newReport(out io.Writer, packages int) *report {
	return &report{out: out, began: time.Now(), total: packages, running: map[string]map[string][]byte{}}
}

// follow reports the output of go test -json until it ends.
func (r *report) follow(output io.Reader) error {
	events, ended := make(chan event), make(chan error)
	go func() { ended <- decode(output, events) }()
	silence := time.NewTicker(silenceMax)
	defer silence.Stop()
	for {
		select {
		case e := <-events:
			finished := r.finished
			r.add(e)
			if r.finished > finished {
				silence.Reset(silenceMax)
			}
		case <-silence.C:
			r.printProgress(r.activity())
		case err := <-ended:
			return err
		}
	}
}

func decode(output io.Reader, events chan<- event) error {
	for d := json.NewDecoder(output); ; {
		var e event
		err := d.Decode(&e)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		events <- e
	}
}

func (r *report) add(e event) {
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		if r.running[e.Package] == nil {
			r.running[e.Package] = map[string][]byte{}
		}
		tests := r.running[e.Package]
		if !strings.HasPrefix(e.Output, "=== ") {
			tests[e.Test] = append(tests[e.Test], e.Output...)
		}
	case "pass", "skip", "fail":
		if e.Test == "" {
			r.finishPackage(e)
			return
		}
		r.finishTest(e)
	}
}

// logLine matches a line that a test has logged, such as the message of t.Skip, and captures its
// text.
var logLine = regexp.MustCompile(`(?m)^\s+\S+\.go:\d+: (.*)$`)

func (r *report) finishTest(e event) {
	text := r.running[e.Package][e.Test]
	delete(r.running[e.Package], e.Test)
	done := result{event: e}
	switch e.Action {
	case "fail":
		fmt.Fprintf(r.out, "%s", text)
	case "skip":
		done.skipReason = "no reason given"
		if all := logLine.FindAllSubmatch(text, -1); all != nil {
			done.skipReason = string(all[len(all)-1][1])
		}
	}
	r.results = append(r.results, done)
}

func (r *report) finishPackage(e event) {
	tests := r.running[e.Package]
	delete(r.running, e.Package)
	r.finished++
	if e.Action == "fail" { // also print the tests that a panic or a timeout cut short
		for _, name := range slices.Backward(slices.Sorted(maps.Keys(tests))) {
			fmt.Fprintf(r.out, "%s", tests[name])
		}
		r.results = append(r.results, result{event: e})
		return
	}
	text := bytes.TrimSpace(tests[""])
	r.printProgress(string(text[bytes.LastIndexByte(text, '\n')+1:]))
}

// activity names the packages whose tests are running.
func (r *report) activity() string {
	if len(r.running) == 0 {
		return "compiling"
	}
	return "running " + strings.Join(slices.Sorted(maps.Keys(r.running)), ", ")
}

func (r *report) printProgress(text string) {
	count := fmt.Sprint(r.finished)
	if r.total > 0 {
		count += fmt.Sprint("/", r.total)
	}
	seconds := int(time.Since(r.began).Seconds())
	fmt.Fprintf(r.out, "[%7s %2d:%02d] %s\n", count, seconds/60, seconds%60, text)
}

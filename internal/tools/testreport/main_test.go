package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// TestReport runs the real go test on tests that pass, skip, fail and panic, and checks the report
// of its output.
func TestReport(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module sample\n"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "a_test.go"), []byte(`package sample
import "testing"
func TestPasses(t *testing.T) { t.Log("noise") }
func TestSkips(t *testing.T) { t.Log("first"); t.Skip("needs curl") }
func TestFails(t *testing.T) { t.Error("wrong answer") }
func TestCrashes(t *testing.T) { go panic("crash"); select {} }
`), 0o600))
	cmd := exec.CommandContext(t.Context(), "go", "test", "-json", "-vet=off", ".")
	cmd.Dir = dir
	events, err := cmd.Output()
	require.Error(t, err)

	var out bytes.Buffer
	r := newReport(&out, 1)
	require.NoError(t, r.follow(bytes.NewReader(events)))
	for _, want := range []string{"wrong answer", "--- FAIL: TestFails", "panic: crash", "FAIL\tsample"} {
		require.Contains(t, out.String(), want)
	}
	require.NotContains(t, out.String(), "noise")

	out.Reset()
	printSkips(&out, r.results)
	require.Equal(t, "\nSkipped tests, by reason:\n  needs curl\n      TestSkips\n", out.String())

	out.Reset()
	printFailures(&out, r.results)
	require.Contains(t, out.String(), "\n  sample TestFails\n")
}

func TestProgressIsShownWhileNoPackageFinishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		events, w := io.Pipe()
		go func() {
			defer w.Close()
			time.Sleep(silenceMax + time.Second)
			fmt.Fprintln(w, `{"Action":"output","Package":"a","Test":"TestA","Output":"=== RUN TestA\n"}`)
			time.Sleep(silenceMax)
			fmt.Fprintln(w, `{"Action":"output","Package":"a","Output":"ok a\n"} {"Action":"pass","Package":"a"}`)
		}()
		var out bytes.Buffer
		require.NoError(t, newReport(&out, countPackages([]string{"-v", "./a", "./b"})).follow(events))
		require.Equal(t, "[    0/2  0:20] compiling\n[    0/2  0:40] running a\n[    1/2  0:41] ok a\n", out.String())
	})
}

func TestSlowestTestsAreListedOnce(t *testing.T) {
	var results []result
	for test, seconds := range map[string]float64{"TestA": 3, "TestA/x": 2, "TestB": 0, "TestB/parallel": 9, "TestFast": 0.5} {
		results = append(results, result{event: event{Package: "p", Test: test, Elapsed: seconds}})
	}
	var out bytes.Buffer
	printSlowest(&out, results)
	require.Equal(t, "\nSlowest tests:\n     9.0 s  p TestB/parallel\n     3.0 s  p TestA\n", out.String())
}

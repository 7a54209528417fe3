package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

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

	var out, skips bytes.Buffer
	require.NoError(t, report(bytes.NewReader(events), &out, &skips))
	for _, want := range []string{"wrong answer", "--- FAIL: TestFails", "panic: crash", "FAIL\tsample"} {
		require.Contains(t, out.String(), want)
	}
	require.NotContains(t, out.String(), "noise")

	out.Reset()
	printSkips(&out, skips.String())
	require.Equal(t, "\nSkipped tests, by reason:\n  needs curl\n      TestSkips\n", out.String())
}

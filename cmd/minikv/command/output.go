package command

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"minikv/cmd/minikv/progress"
	"minikv/internal/errs"
)

// progress returns the progress line for a long-running command. The line is shown on standard
// error if that is a terminal and --json is not set.
func (e *env) progress() *progress.Line { return progress.On(e.err, e.json) }

// noteRetry tells the user why a command takes long. It is called for the first retry only.
func (e *env) noteRetry(cause error) {
	text := strings.Join(strings.Fields(errs.Plain(cause)), " ")
	progress.Interject(e.err, "minikv: retrying after an error: "+printable(text))
}

func printJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// printable makes a key or a message safe to print.
func printable(text string) string { return progress.Printable(text) }

// printTree prints nested maps as lines of the form "a.b.c: value", sorted by name.
func printTree(w io.Writer, path string, v any) error {
	m, ok := v.(map[string]any)
	if !ok {
		_, err := fmt.Fprintf(w, "%s: %v\n", path, scalar(v))
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(m)) {
		if err := printTree(w, strings.TrimPrefix(path+"."+name, "."), m[name]); err != nil {
			return err
		}
	}
	return nil
}

// scalar converts a float64 that is a whole number to int64, so that it is printed without an
// exponent.
func scalar(v any) any {
	if f, ok := v.(float64); ok && f == float64(int64(f)) {
		return int64(f)
	}
	return v
}

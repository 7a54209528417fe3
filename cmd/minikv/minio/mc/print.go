package mc

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strings"
	"time"

	"github.com/aws/smithy-go"
)

// fields are what a line of JSON tells.
type fields map[string]any

// printResult prints a line, or with --json the fields.
func (s *session) printResult(f fields, format string, args ...any) {
	if !s.json {
		fmt.Fprintf(s.out, format+"\n", args...)
		return
	}
	line := fields{"status": "success"}
	maps.Copy(line, f)
	s.printJSON(line)
}

func (s *session) printJSON(v any) {
	e := json.NewEncoder(s.out)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // who closed the output wants no more
}

// printError tells an error as the original does.
func (s *session) printError(err error) {
	if errors.Is(err, errReported) {
		return
	}
	what, cause := "", err
	if u := (*unableError)(nil); errors.As(err, &u) {
		what, cause = "Unable to "+u.to+".", u.err
	}
	text := strings.TrimSpace(what + " " + errorText(cause))
	if !strings.HasSuffix(text, ".") {
		text += "."
	}
	if !s.json {
		fmt.Fprintln(s.err, "mc: <ERROR>", text)
		return
	}
	s.printJSON(fields{"status": "error", "error": fields{"message": text, "cause": fields{"message": errorText(cause)}, "type": "error"}})
}

// warn reports something that does not change the exit code.
func (s *session) warn(format string, args ...any) {
	fmt.Fprintf(s.err, "mc: <WARNING> "+format+".\n", args...)
}

// unableError says what could not be done.
type unableError struct {
	to  string
	err error
}

func (e *unableError) Error() string { return "unable to " + e.to + ": " + e.err.Error() }
func (e *unableError) Unwrap() error { return e.err }

// unable says of an error what failed; nil stays nil.
func unable(err error, format string, args ...any) error {
	if err == nil || errors.Is(err, errReported) {
		return err
	}
	return &unableError{fmt.Sprintf(format, args...), err}
}

// errorText is what the server said, or what kept it from answering, without the words of the SDK.
func errorText(err error) string {
	var (
		api smithy.APIError
		get *url.Error
	)
	switch {
	case errors.As(err, &api) && api.ErrorMessage() != "":
		return api.ErrorMessage()
	case errors.As(err, &api):
		return api.ErrorCode()
	case errors.As(err, &get):
		return get.Error()
	}
	return err.Error()
}

// errorCode is the code of an answer of S3, "" for other errors.
func errorCode(err error) string {
	var api smithy.APIError
	if errors.As(err, &api) {
		return api.ErrorCode()
	}
	return ""
}

// formatTime is a time as listings show it.
func formatTime(t *time.Time) string {
	if t == nil {
		return time.Time{}.Format("2006-01-02 15:04:05 MST")
	}
	return t.Local().Format("2006-01-02 15:04:05 MST")
}

// spacedSize is size with a space before the unit.
func spacedSize(n int64) string {
	text := size(n)
	unit := strings.TrimLeft(text, "0123456789.")
	return strings.TrimSuffix(text, unit) + " " + unit
}

// size is a number of bytes in few characters: 5B, 1.5KiB, 10MiB.
func size(n int64) string {
	if n < 1024 {
		return fmt.Sprint(n, "B")
	}
	v, unit := float64(n), 0
	for ; v >= 1024 && unit < 6; unit++ {
		v /= 1024
	}
	format := "%.0f%ciB"
	if v < 9.95 {
		format = "%.1f%ciB"
	}
	return fmt.Sprintf(format, v, " KMGTPE"[unit])
}

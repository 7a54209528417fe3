package mc

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strings"
	"time"
	"unicode"

	"github.com/aws/smithy-go"

	"minikv/internal/client/s3client"
)

// fields holds the members of one line of JSON output.
type fields map[string]any

// printResult prints the formatted text or, with --json, the fields f as a line of JSON.
func (s *session) printResult(f fields, format string, args ...any) {
	if !s.json {
		fmt.Fprintln(s.out, escapeControls(fmt.Sprintf(format, args...)))
		return
	}
	line := fields{"status": "success"}
	maps.Copy(line, f)
	s.printJSON(line)
}

// escapeControls keeps the control characters of a key, except newlines and tabs, from the
// terminal. Unlike progress.Printable it adds no quotes, because scripts parse the output of mc.
func escapeControls(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			fmt.Fprintf(&b, `\x%02x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func (s *session) printJSON(v any) {
	e := json.NewEncoder(s.out)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // Ignore the error if the reader has closed the output.
}

// printError prints an error in the format of MinIO's mc.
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
		fmt.Fprintln(s.err, "mc: <ERROR>", escapeControls(text))
		return
	}
	s.printJSON(fields{"status": "error", "error": fields{"message": text, "cause": fields{"message": errorText(cause)}, "type": "error"}})
}

// warn reports something that does not change the exit code.
func (s *session) warn(format string, args ...any) {
	fmt.Fprintf(s.err, "mc: <WARNING> "+format+".\n", args...)
}

// unableError wraps an error with the action that failed, which is printed as "Unable to ACTION."
type unableError struct {
	to  string
	err error
}

func (e *unableError) Error() string { return "unable to " + e.to + ": " + e.err.Error() }
func (e *unableError) Unwrap() error { return e.err }

// unable wraps err in an unableError for the formatted action. It returns nil and errReported
// unchanged.
func unable(err error, format string, args ...any) error {
	if err == nil || errors.Is(err, errReported) {
		return err
	}
	return &unableError{fmt.Sprintf(format, args...), err}
}

// errorText returns the server's error message or the network error, without the details that the
// AWS SDK adds.
func errorText(err error) string {
	var (
		api smithy.APIError
		get *url.Error
		own *s3client.Error
	)
	switch {
	case errors.As(err, &own) && own.Message != "":
		return own.Message
	case errors.As(err, &api) && api.ErrorMessage() != "":
		return api.ErrorMessage()
	case errors.As(err, &api):
		return api.ErrorCode()
	case errors.As(err, &get):
		return get.Error()
	}
	return err.Error()
}

// errorCode returns the code of an S3 or admin API error, or "" for other errors.
func errorCode(err error) string {
	var api smithy.APIError
	if errors.As(err, &api) {
		return api.ErrorCode()
	}
	return ""
}

// formatTime formats a time for listings.
func formatTime(t *time.Time) string {
	if t == nil {
		return time.Time{}.Format("2006-01-02 15:04:05 MST")
	}
	return t.Local().Format("2006-01-02 15:04:05 MST")
}

// spacedSize is like size, but puts a space before the unit.
func spacedSize(n int64) string {
	text := size(n)
	unit := strings.TrimLeft(text, "0123456789.")
	return strings.TrimSuffix(text, unit) + " " + unit
}

// size formats a number of bytes compactly, such as 5B, 1.5KiB or 10MiB.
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

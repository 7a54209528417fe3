package monitor

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"

	"minikv/internal/ops"
)

// This file reads the two formats of telemetry.NewLogger:
//
//	TIME <tab> LEVEL [<tab> LOGGER] <tab> MESSAGE [<tab> {FIELDS}]
//	{"level":...,"time":...,"logger":...,"message":...,FIELDS}

// headMax is the number of bytes that isRequestLine examines. The name of a request line's first
// field ends within them.
const headMax = 128

// beginsEntry reports whether a line starts a log entry, as opposed to continuing a message that
// contains line breaks.
func beginsEntry(text []byte) bool {
	beginsWithTime := len(text) > 24 && text[4] == '-' && text[10] == 'T' && text[19] == '.'
	return beginsWithTime || bytes.HasPrefix(text, []byte(`{"level":`))
}

// isRequestLine reports whether text is the line that each request logs, or another line whose
// first field is a request ID, such as the keys of a DeleteObjects. Only root may read those lines.
// A panic does not count, so that it is kept with the rarer lines.
func isRequestLine(text []byte) bool {
	head := text[:min(len(text), headMax)]
	has := func(s string) bool { return bytes.Contains(head, []byte(s)) }
	if has("\trequest\t{") || has(`"message":"request",`) {
		return true
	}
	return has(`"request_id":`) && !has("\tpanic\t{") && !has(`"message":"panic",`)
}

// parseLogLine parses a log entry. Text that it cannot parse, such as the fields of a truncated
// entry, becomes part of the message.
func parseLogLine(text []byte) *ops.LogLine {
	text = bytes.TrimSuffix(text, []byte("\n"))
	l := &ops.LogLine{Level: "info"}
	if bytes.HasPrefix(text, []byte("{")) {
		parseJSONLine(l, text)
	} else {
		parseConsoleLine(l, string(text))
	}
	if l.Time.IsZero() || l.Time.Year() > 9999 {
		l.Time = time.Now()
	}
	return l
}

func parseConsoleLine(l *ops.LogLine, text string) {
	parts := strings.SplitN(text, "\t", 3)
	if len(parts) < 3 || l.Time.UnmarshalJSON([]byte(`"`+parts[0]+`"`)) != nil {
		l.Message = text
		return
	}
	l.Level, l.Message = strings.ToLower(parts[1]), parts[2]
	if i := strings.LastIndex(l.Message, "\t{"); i >= 0 && json.Valid([]byte(l.Message[i+1:])) {
		l.Message, l.Fields = l.Message[:i], json.RawMessage(l.Message[i+1:])
	}
	if logger, message, ok := strings.Cut(l.Message, "\t"); ok && !strings.ContainsAny(logger, " \n") {
		l.Logger, l.Message = logger, message
	}
}

func parseJSONLine(l *ops.LogLine, text []byte) {
	d := json.NewDecoder(bytes.NewReader(text))
	_, _ = d.Token() // skip the opening brace
	for _, want := range []string{"level", "time", "logger", "message"} {
		if want == "logger" && !bytes.HasPrefix(text[d.InputOffset():], []byte(`,"logger"`)) {
			continue
		}
		into := map[string]any{"level": &l.Level, "time": &l.Time, "logger": &l.Logger, "message": &l.Message}[want]
		if name, err := d.Token(); err != nil || name != want || d.Decode(into) != nil {
			l.Message = string(text)
			return
		}
	}
	rest, more := bytes.CutPrefix(text[d.InputOffset():], []byte(","))
	if fields := append([]byte("{"), rest...); more && json.Valid(fields) {
		l.Fields = fields
	} else if more {
		l.Message += " " + string(fields)
	}
}

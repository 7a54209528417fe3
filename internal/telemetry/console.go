package telemetry

import (
	"time"

	"go.uber.org/zap/buffer"
	"go.uber.org/zap/zapcore"
)

const (
	timeLayout = "2006-01-02T15:04:05.000Z07:00"
	separator  = "\t"
)

// consoleEncoder produces the same bytes as zap's console encoder would with the settings of
// NewLogger, but faster. zap formats the time, level and name of each line with package fmt, which
// is most of the cost of an access log line.
type consoleEncoder struct {
	zapcore.Encoder // zap's console encoder, used only for the fields
}

var consoleLines = buffer.NewPool()

func newConsoleEncoder(ec zapcore.EncoderConfig) zapcore.Encoder {
	// An empty key makes zap omit that part of the entry, which leaves only the fields.
	ec.TimeKey = ""
	ec.LevelKey = ""
	ec.NameKey = ""
	ec.CallerKey = ""
	ec.MessageKey = ""
	ec.StacktraceKey = ""
	ec.SkipLineEnding = true
	return consoleEncoder{zapcore.NewConsoleEncoder(ec)}
}

// Clone implements zapcore.Encoder.
func (c consoleEncoder) Clone() zapcore.Encoder { return consoleEncoder{c.Encoder.Clone()} }

// EncodeEntry implements zapcore.Encoder.
func (c consoleEncoder) EncodeEntry(e zapcore.Entry, fields []zapcore.Field) (*buffer.Buffer, error) {
	in, err := c.Encoder.EncodeEntry(e, fields)
	if err != nil {
		return nil, err
	}
	defer in.Free()
	line := consoleLines.Get()
	if !e.Time.IsZero() {
		appendTime(line, e.Time)
		line.AppendString(separator)
	}
	line.AppendString(e.Level.CapitalString())
	if e.LoggerName != "" {
		line.AppendString(separator)
		line.AppendString(e.LoggerName)
	}
	if e.Caller.Defined {
		line.AppendString(separator)
		line.AppendString(e.Caller.TrimmedPath())
	}
	line.AppendString(separator)
	line.AppendString(e.Message)
	if in.Len() > 0 {
		line.AppendString(separator)
		line.AppendBytes(in.Bytes())
	}
	if e.Stack != "" {
		line.AppendByte('\n')
		line.AppendString(e.Stack)
	}
	line.AppendByte('\n')
	return line, nil
}

// appendTime appends t in timeLayout. Package time is several times as fast for RFC 3339.
func appendTime(line *buffer.Buffer, t time.Time) {
	const secondsEnd = len("2006-01-02T15:04:05")
	var room [len(timeLayout)]byte
	text := t.AppendFormat(room[:0], time.RFC3339)
	ms := t.Nanosecond() / int(time.Millisecond)
	line.AppendBytes(text[:secondsEnd])
	line.AppendBytes([]byte{'.', byte('0' + ms/100), byte('0' + ms/10%10), byte('0' + ms%10)})
	line.AppendBytes(text[secondsEnd:])
}

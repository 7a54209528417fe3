package consensus

import (
	"fmt"
	"io"
	"log"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// raftLogger is an hclog.Logger that passes Raft's warnings and errors to zap. It drops the
// warnings of a single voter, for which a heartbeat timeout and an election are the normal way to
// start. With a logFilter, it logs routine messages at debug level and suppresses repeated ones.
type raftLogger struct {
	z      *zap.Logger
	single bool
	name   string
	args   []any
	filter *logFilter // if nil, no message is demoted or suppressed
}

var _ hclog.Logger = (*raftLogger)(nil)

func newRaftLogger(z *zap.Logger, single bool) *raftLogger {
	return &raftLogger{z: z, single: single, name: "raft"}
}

var zapLevels = map[hclog.Level]zapcore.Level{hclog.Warn: zapcore.WarnLevel, hclog.Error: zapcore.ErrorLevel}

// Log logs a warning or an error, and drops messages of lower levels.
func (l *raftLogger) Log(level hclog.Level, msg string, args ...any) {
	zl, ok := zapLevels[level]
	if !ok || (l.single && level < hclog.Error) {
		return
	}
	args = append(l.args[:len(l.args):len(l.args)], args...)
	suppressed := 0
	switch {
	case l.filter == nil:
	case l.filter.isRoutine(msg, args):
		zl = zapcore.DebugLevel
	default:
		if ok, suppressed = l.filter.allow(msg, args); !ok {
			return
		}
	}
	e := l.z.Check(zl, msg)
	if e == nil {
		return
	}
	fields := append(zapFields(args), zap.String("component", l.name))
	if suppressed > 0 {
		fields = append(fields, zap.Int("left_out", suppressed))
	}
	e.Write(fields...)
}

func zapFields(args []any) []zap.Field {
	fields := make([]zap.Field, 0, len(args)/2+2)
	for i := 0; i+1 < len(args); i += 2 {
		key := fmt.Sprint(args[i])
		switch v := args[i+1].(type) {
		case hclog.Format:
			fields = append(fields, zap.String(key, fmt.Sprintf(v[0].(string), v[1:]...)))
		case fmt.Stringer:
			fields = append(fields, zap.String(key, v.String()))
		default:
			fields = append(fields, zap.Any(key, v))
		}
	}
	return fields
}

func (l *raftLogger) Trace(string, ...any)          {}
func (l *raftLogger) Debug(string, ...any)          {}
func (l *raftLogger) Info(string, ...any)           {}
func (l *raftLogger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l *raftLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }
func (l *raftLogger) IsTrace() bool                 { return false }
func (l *raftLogger) IsDebug() bool                 { return false }
func (l *raftLogger) IsInfo() bool                  { return false }
func (l *raftLogger) IsWarn() bool                  { return true }
func (l *raftLogger) IsError() bool                 { return true }
func (l *raftLogger) ImpliedArgs() []any            { return l.args }
func (l *raftLogger) Name() string                  { return l.name }
func (l *raftLogger) SetLevel(hclog.Level)          {}
func (l *raftLogger) GetLevel() hclog.Level         { return hclog.Warn }

func (l *raftLogger) With(args ...any) hclog.Logger {
	return &raftLogger{z: l.z, single: l.single, filter: l.filter, name: l.name, args: append(l.args[:len(l.args):len(l.args)], args...)}
}

func (l *raftLogger) Named(name string) hclog.Logger {
	return &raftLogger{z: l.z, single: l.single, filter: l.filter, name: l.name + "." + name, args: l.args}
}

func (l *raftLogger) ResetNamed(name string) hclog.Logger {
	return &raftLogger{z: l.z, single: l.single, filter: l.filter, name: name, args: l.args}
}

func (l *raftLogger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return log.New(l.StandardWriter(nil), "", 0)
}

func (l *raftLogger) StandardWriter(*hclog.StandardLoggerOptions) io.Writer { return io.Discard }

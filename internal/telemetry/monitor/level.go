package monitor

import (
	"cmp"
	"context"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"minikv/internal/errs"
	"minikv/internal/ops"
)

// Level is the log level of a node: the configured level, or a temporary one that expires.
type Level struct {
	// Logger logs the changes of the level. It must be set before the first change.
	Logger *zap.Logger

	effective zap.AtomicLevel

	mu         sync.Mutex
	configured zapcore.Level
	temporary  zapcore.Level
	until      time.Time // when the temporary level expires; zero if there is none
	timer      *time.Timer
}

// NewLevel returns a Level that controls effective, whose current value becomes the configured
// level.
func NewLevel(effective zap.AtomicLevel) *Level {
	return &Level{Logger: zap.NewNop(), effective: effective, configured: effective.Level()}
}

// Configure changes the configured level. A temporary level stays in effect until it expires.
func (l *Level) Configure(level zapcore.Level) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.configured = level
	l.effective.SetLevel(l.current())
}

func (l *Level) current() zapcore.Level {
	if l.until.IsZero() {
		return l.configured
	}
	return l.temporary
}

// set applies a temporary level for the duration d, or returns to the configured level if d is 0.
// The caller must hold l.mu.
func (l *Level) set(level zapcore.Level, d time.Duration) {
	if l.timer != nil {
		l.timer.Stop()
	}
	l.temporary, l.until = level, time.Time{}
	if d > 0 {
		until := time.Now().Add(d)
		l.until = until
		l.timer = time.AfterFunc(d, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.until.Equal(until) { // otherwise a later change has replaced this timer
				l.set(l.configured, 0)
			}
		})
	}
	// The message below is logged if either the old or the new level allows it.
	l.effective.SetLevel(min(l.effective.Level(), l.current()))
	if d > 0 {
		l.Logger.Info("the log level was changed temporarily", zap.Stringer("to", level), zap.Duration("for", d))
	} else {
		l.Logger.Info("the configured log level applies again", zap.Stringer("to", l.configured))
	}
	l.effective.SetLevel(l.current())
}

// callLevel returns a node's log level, after changing it if the request names a new one.
var callLevel = newNodeCall("log/level", func(m *Monitor, _ context.Context, q *ops.LogLevelRequest) (*ops.NodeLogLevel, error) {
	l := m.Log.Level
	l.mu.Lock()
	defer l.mu.Unlock()
	switch q.Level {
	case "":
	case "reset":
		if !l.until.IsZero() {
			l.set(l.configured, 0)
		}
	default:
		level, err := zapcore.ParseLevel(q.Level)
		if err != nil {
			return nil, errs.WrapKind(ops.LogLevel.Name, errs.Invalid, err)
		}
		l.set(level, time.Duration(cmp.Or(q.Seconds, 600))*time.Second)
	}
	a := &ops.NodeLogLevel{Node: m.Node, Level: l.current().String(), Configured: l.configured.String()}
	if until := l.until; !until.IsZero() {
		a.Until = &until
	}
	return a, nil
})

func (o *operations) setLogLevel(ctx context.Context, q *ops.LogLevelRequest, _ ops.Progress) (*ops.LogLevelAnswer, error) {
	nodes, err := o.selectNodes(ctx, ops.LogLevel.Name, selection{node: q.Node})
	if err != nil {
		return nil, err
	}
	replies, missing := callLevel.askEach(ctx, o, nodes, q)
	a := &ops.LogLevelAnswer{Nodes: []ops.NodeLogLevel{}, Missing: missing}
	for _, r := range replies {
		a.Nodes = append(a.Nodes, *r.answer)
	}
	return a, nil
}

func (o *operations) logLevels(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.LogLevelAnswer, error) {
	return o.setLogLevel(ctx, new(ops.LogLevelRequest), nil)
}

package monitor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/internal/ops"
	"minikv/internal/telemetry"
	"minikv/internal/vfs"
)

type noProxies struct{}

func (noProxies) ClientAddress(remote string, _ []string) string { return remote }

func newMonitor(t *testing.T) *Monitor {
	return &Monitor{
		Node: "n1", Requests: NewRequests("n1"), Log: NewLog(io.Discard, NewLevel(zap.NewAtomicLevel())),
		Jobs: OpenJobs("n1", vfs.OS(), t.TempDir()+"/jobs.json", zap.NewNop()),
	}
}

func serve(r *Requests, running *Running, status int) {
	running.Origin = Origin{Start: time.Now(), Proxies: noProxies{}}
	r.Begin(running)
	subject := Subject{Operation: "GetObject", Bucket: "b", Key: "k", Storage: true}
	running.Describe(subject)
	r.End(running, &Ended{Origin: running.Origin, Subject: subject, Status: status, Took: time.Millisecond})
}

func TestUnwatchedRequestsAllocateNothing(t *testing.T) {
	m, running := newMonitor(t), new(Running)
	line := []byte("2026-01-02T03:04:05.000Z\tINFO\ts3\trequest\t{\"key\": \"" + strings.Repeat("k", 250) + "\"}\n")
	require.Zero(t, testing.AllocsPerRun(100, func() {
		serve(m.Requests, running, 200)
		serve(m.Requests, running, 403)
		_, _ = m.Log.Write(line)
	}))
}

func TestSlowReaderLearnsHowManyLinesItLost(t *testing.T) {
	m := newMonitor(t)
	synctest.Test(t, func(t *testing.T) {
		const sent = 3 * queueLinesMax
		var got, dropped uint64
		enough := errors.New("enough")
		_, err := ops.Call(t.Context(), new(ops.Dispatcher).Add(m.Operations(nil)...), ops.Trace, &ops.TraceRequest{Follow: true}, func(event json.RawMessage) error {
			var ev ops.TraceEvent
			require.NoError(t, json.Unmarshal(event, &ev))
			switch {
			case ev.Nodes != nil: // the reader stalls for longer than the lease
				for i := range sent {
					serve(m.Requests, new(Running), 200)
					if i%1000 == 0 {
						time.Sleep(time.Second)
					}
				}
			case ev.Dropped != nil:
				dropped += ev.Dropped.Count
			default:
				got++
			}
			if got+dropped >= sent {
				return enough
			}
			return nil
		})
		require.ErrorIs(t, err, enough)
		require.EqualValues(t, sent, got+dropped)
		require.NotZero(t, dropped)
		require.Empty(t, *m.Requests.watchers.Load(), "the gateway stops collecting")
	})
}

func TestAbandonedWatcherEnds(t *testing.T) {
	m := newMonitor(t)
	synctest.Test(t, func(t *testing.T) {
		_, err := m.Answer(t.Context(), "top", []byte(`{"id":"x"}`))
		require.NoError(t, err)
		require.Len(t, *m.Requests.watchers.Load(), 1)
		time.Sleep(watchLease + time.Second)
		require.Empty(t, *m.Requests.watchers.Load())
	})
}

func readLog(t *testing.T, m *Monitor, q logQuery) (lines []ops.LogLine, b *batch) {
	b, err := callLog.ask(t.Context(), &operations{Monitor: m}, m.Node, &q)
	require.NoError(t, err)
	for _, l := range b.Lines {
		var ev ops.LogEvent
		require.NoError(t, json.Unmarshal(l.Event, &ev))
		lines = append(lines, *ev.Line)
	}
	return lines, b
}

func TestLogLinesOfBothFormats(t *testing.T) {
	for _, format := range []string{"console", "json"} {
		m := newMonitor(t)
		log, err := telemetry.NewLogger(m.Log, zap.DebugLevel, format)
		require.NoError(t, err)
		log.Warn("two\nlines")
		log.Named("raft").Error("failed", zap.String("peer", "a\tb"), zap.Int("n", 3))
		for range requestLinesKept + 10 {
			log.Named("s3").Info("request", zap.String("key", "k"))
		}
		require.NoError(t, log.Sync())

		lines, b := readLog(t, m, logQuery{LogRequest: ops.LogRequest{NoRequests: true}})
		require.Len(t, lines, 2, "requests do not push out other lines")
		require.Equal(t, "warn  two\nlines", lines[0].Level+" "+lines[0].Logger+" "+lines[0].Message)
		require.Equal(t, "error raft failed", lines[1].Level+" "+lines[1].Logger+" "+lines[1].Message)
		require.JSONEq(t, `{"peer":"a\tb","n":3}`, string(lines[1].Fields))

		for range requestLinesKept + 7 {
			log.Named("s3").Info("request", zap.String("key", "k"))
		}
		require.NoError(t, log.Sync())
		lines, b = readLog(t, m, logQuery{Cursor: b.Cursor})
		require.Len(t, lines, requestLinesKept)
		require.EqualValues(t, 7, b.Dropped)
	}
}

func TestLinesWithKeysCountAsRequestLines(t *testing.T) {
	for _, format := range []string{"console", "json"} {
		m := newMonitor(t)
		log, err := telemetry.NewLogger(m.Log, zap.DebugLevel, format)
		require.NoError(t, err)
		log, id := log.Named("console"), zap.String("request_id", "7RZ7AM5AECEJZHQZ")
		log.Error("panic", id, zap.String("stack", "main.go"))
		log.Info("deleted", id, zap.Strings("keys", []string{"k"}))
		log.Info("not deleted", id, zap.Strings("keys", []string{"k"}))
		require.NoError(t, log.Sync())

		lines, _ := readLog(t, m, logQuery{LogRequest: ops.LogRequest{NoRequests: true}})
		require.Len(t, lines, 1, format)
		require.Equal(t, "panic", lines[0].Message)
		lines, _ = readLog(t, m, logQuery{})
		require.Len(t, lines, 3, format)
	}
}

func TestLogKeepsTheNewestLinesIfNotAllFit(t *testing.T) {
	m := newMonitor(t)
	log, err := telemetry.NewLogger(m.Log, zap.DebugLevel, "console")
	require.NoError(t, err)
	const long = 300
	for range long {
		log.Info(strings.Repeat("x", queueBytesMax/200))
	}
	log.Error("the newest")
	require.NoError(t, log.Sync())

	lines, b := readLog(t, m, logQuery{})
	require.Equal(t, "error", lines[len(lines)-1].Level)
	require.NotZero(t, b.Dropped)
	require.EqualValues(t, long+1, uint64(len(lines))+b.Dropped)
}

func FuzzLogLine(f *testing.F) {
	f.Add([]byte("2026-01-02T03:04:05.000Z\tINFO\ts3\trequest\t{\"a\": 1}\n"))
	f.Add([]byte(`{"level":"info","time":"2026-01-02T03:04:05.000Z","logger":"s3","message":"m","a":"cut`))
	f.Fuzz(func(t *testing.T, text []byte) {
		l := parseLogLine(text)
		_, err := json.Marshal(l)
		require.NoError(t, err)
		require.NotContains(t, l.Text(), "\x1b")
	})
}

// scripted is a fake ops.Caller whose operations send the given events and then return result.
type scripted struct {
	events []string
	result string
}

func (s scripted) Operate(_ context.Context, _ ops.Spec, _ []byte, sink ops.Sink) ([]byte, error) {
	for _, e := range s.events {
		_ = sink.Event([]byte(e))
	}
	return []byte(s.result), nil
}

func TestJobsKeepFindingsAndDropOldRecords(t *testing.T) {
	m := newMonitor(t)
	run := func(op scripted) ops.JobInfo {
		job, err := m.Jobs.Start(&ops.JobStartRequest{Operation: "verify"}, op)
		require.NoError(t, err)
		<-m.Jobs.jobs[len(m.Jobs.jobs)-1].done
		return m.Jobs.list(job.ID)[0]
	}
	for range jobsKept + 1 {
		require.False(t, run(scripted{result: `{"sound":true}`}).Problems)
	}
	damaged := scripted{events: []string{`{"progress":{"objects":1}}`}, result: `{"sound":false}`}
	for i := range findingsMax + 5 {
		damaged.events = append(damaged.events, fmt.Sprintf(`{"problem":{"blob":"%d"}}`, i))
	}
	id := run(damaged).ID

	reopened := OpenJobs("n1", vfs.OS(), m.Jobs.path, zap.NewNop())
	require.Len(t, reopened.list(""), jobsKept)
	job := reopened.list(id)[0]
	require.True(t, job.Problems)
	require.EqualValues(t, findingsMax+5, job.FindingCount)
	require.Len(t, job.Findings, findingsMax)
	require.JSONEq(t, `{"blob":"0"}`, string(job.Findings[0]))
}

package ops

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"minikv/internal/errs"
)

// Operations that show live requests and logs of all nodes. A stream ends when its client
// disconnects or its node shuts down.
var (
	Trace = newOp[TraceRequest, None](Spec{
		Name: "trace", Kind: Job, Place: Here, Timeout: JobMax, Stream: true, Right: RightServerTrace,
		Event:       reflect.TypeFor[TraceEvent](),
		Description: "Streams the requests of all gateways as they end.",
	})
	Top = newOp[TopRequest, None](Spec{
		Name: "top", Kind: Job, Place: Here, Timeout: JobMax, Stream: true, Right: RightServerTrace,
		Event:       reflect.TypeFor[TopEvent](),
		Description: "Streams request rates and latency by operation, bucket, caller and gateway.",
	})
	Log = newOp[LogRequest, None](Spec{
		Name: "log", Kind: Job, Place: Here, Timeout: JobMax, Stream: true, Right: RightConsoleLog,
		Event:       reflect.TypeFor[LogEvent](),
		Description: "Streams the log lines of all nodes.",
	})
	LogLevel = newOp[LogLevelRequest, LogLevelAnswer](Spec{
		Name: "log/level", Kind: Do, Place: Here,
		Description: "Sets the log level of all nodes, or of one, for a limited time.",
	})
	// LogLevels is the read-only counterpart of LogLevel.
	LogLevels = newOp[None, LogLevelAnswer](Spec{
		Name: "log/levels", Kind: Ask, Place: Here, Right: RightConsoleLog,
		Description: "Returns the log level of each node.",
	})
)

// filterMax is the maximum length of a filter value in bytes, which is that of an object key.
const filterMax = 1024

func checkFilters(op string, texts ...string) error {
	for _, t := range texts {
		if len(t) > filterMax {
			return errs.E(op, errs.Invalid, "a filter has %d bytes; at most %d are allowed", len(t), filterMax)
		}
	}
	return nil
}

// RequestFilter selects requests. All conditions that are set must hold.
type RequestFilter struct {
	Bucket    string `json:"bucket,omitempty"`    // only this bucket
	Prefix    string `json:"prefix,omitempty"`    // only keys with this prefix
	Caller    string `json:"caller,omitempty"`    // only this user or role name, ARN or access key, or "anonymous"
	Operation string `json:"operation,omitempty"` // only this operation, such as PutObject
	Node      string `json:"node,omitempty"`      // only this gateway
}

// TraceRequest selects the requests of a trace.
type TraceRequest struct {
	RequestFilter
	Errors   bool    `json:"errors,omitempty"`    // only requests that failed
	SlowerMs float64 `json:"slower_ms,omitempty"` // only requests that took at least this many milliseconds
	Probes   bool    `json:"probes,omitempty"`    // include health checks and metrics scrapes
	NoRecent bool    `json:"no_recent,omitempty"` // do not begin with the last 200 failed or slow requests
	Follow   bool    `json:"follow,omitempty"`    // continue with new requests until the client disconnects
}

// Check refuses filters that are out of range or leave nothing to show.
func (r *TraceRequest) Check() error {
	switch {
	case r.SlowerMs < 0:
		return errs.E(Trace.Name, errs.Invalid, "slower_ms is %v; it must not be negative", r.SlowerMs)
	case r.NoRecent && !r.Follow:
		return errs.E(Trace.Name, errs.Invalid, "no_recent leaves nothing to show unless follow is set")
	}
	return checkFilters(Trace.Name, r.Bucket, r.Prefix, r.Caller, r.Operation, r.Node)
}

// TraceEvent is one line of a trace. Exactly one of its fields is set.
type TraceEvent struct {
	Nodes   *StreamNodes   `json:"nodes,omitempty"`   // the nodes that the trace covers; sent first, and again whenever they change
	Request *TracedRequest `json:"request,omitempty"` // a request that has ended
	Dropped *StreamDropped `json:"dropped,omitempty"` // requests that were lost because the client read too slowly
}

// StreamNodes lists the nodes that a stream covers.
type StreamNodes struct {
	Watching []string      `json:"watching"` // names of the nodes that respond
	Missing  []MissingNode `json:"missing"`  // nodes that do not respond
}

// StreamDropped counts the lines of one node that were dropped from a stream.
type StreamDropped struct {
	Node  string `json:"node"`  // node name
	Count uint64 `json:"count"` // number of lines lost at this point
}

// TracedRequest describes a request. It omits the headers, the query string and the body.
type TracedRequest struct {
	Time        time.Time    `json:"time"`                    // when the request began
	Node        string       `json:"node"`                    // name of the gateway
	API         string       `json:"api"`                     // s3, rest or console
	Operation   string       `json:"operation"`               // name of the operation
	Method      string       `json:"method"`                  // HTTP method
	Path        string       `json:"path,omitempty"`          // URL path, if the request addresses no bucket
	Bucket      string       `json:"bucket,omitempty"`        // bucket name
	Key         string       `json:"key,omitempty"`           // object key
	Caller      string       `json:"caller,omitempty"`        // ARN of the caller, or "anonymous"; absent if it was not authenticated
	AccessKey   string       `json:"access_key,omitempty"`    // the caller's access key ID; for root also one that failed to authenticate
	Client      string       `json:"client"`                  // IP address of the client
	Status      int          `json:"status"`                  // HTTP status; 0 if no response was sent
	Code        string       `json:"code,omitempty"`          // error code
	Message     string       `json:"message,omitempty"`       // error message, as the client got it
	Aborted     bool         `json:"aborted,omitempty"`       // whether the response was cut short
	DurationMs  float64      `json:"duration_ms"`             // duration in milliseconds, so far if it is still running
	FirstByteMs float64      `json:"first_byte_ms,omitempty"` // milliseconds until the response began; only on the S3 API
	BytesIn     int64        `json:"bytes_in"`                // bytes of the request body
	BytesOut    int64        `json:"bytes_out"`               // bytes of the response body
	RequestID   string       `json:"request_id"`              // request ID, as in the response and the log
	TraceID     string       `json:"trace_id,omitempty"`      // OpenTelemetry trace ID
	Denied      *TraceDenial `json:"denied,omitempty"`        // why authorization failed
	Recent      bool         `json:"recent,omitempty"`        // whether the request ended before the trace began
}

// TraceDenial is the authorization decision that refused a request.
type TraceDenial struct {
	Action    string `json:"action,omitempty"`    // the policy action that was refused
	By        string `json:"by,omitempty"`        // kind of rule that refused; absent if no policy allows the action
	Policy    string `json:"policy,omitempty"`    // name of the policy, if it has one
	Statement string `json:"statement,omitempty"` // Sid of the statement, or else its position, such as #2
	Text      string `json:"text"`                // the decision as a phrase
}

// TopRequest selects the requests that are counted.
type TopRequest struct {
	RequestFilter
	IntervalSeconds int  `json:"interval_seconds,omitempty"` // time between events, up to 60; 0 means 1
	Rows            int  `json:"rows,omitempty"`             // maximum rows of each table, up to 100; 0 means 10
	Count           int  `json:"count,omitempty"`            // end after this many events; 0 means one, or never with follow
	Follow          bool `json:"follow,omitempty"`           // continue until the client disconnects
}

// Check refuses numbers that are out of range.
func (r *TopRequest) Check() error {
	switch {
	case r.IntervalSeconds < 0 || r.IntervalSeconds > 60:
		return errs.E(Top.Name, errs.Invalid, "interval_seconds is %d; allowed: 1 to 60", r.IntervalSeconds)
	case r.Rows < 0 || r.Rows > 100:
		return errs.E(Top.Name, errs.Invalid, "rows is %d; allowed: 1 to 100", r.Rows)
	case r.Count < 0:
		return errs.E(Top.Name, errs.Invalid, "count is %d; it must not be negative", r.Count)
	}
	return checkFilters(Top.Name, r.Bucket, r.Prefix, r.Caller, r.Operation, r.Node)
}

// TopEvent summarizes the requests that ended in one interval. Tables list the busiest first.
type TopEvent struct {
	Time         time.Time       `json:"time"`          // end of the interval
	Total        TopRow          `json:"total"`         // all requests
	Operations   []TopRow        `json:"operations"`    // requests by operation
	Buckets      []TopRow        `json:"buckets"`       // requests by bucket
	Callers      []TopRow        `json:"callers"`       // requests by caller
	Nodes        []TopRow        `json:"nodes"`         // requests by gateway
	RunningCount int             `json:"running_count"` // number of running requests
	Running      []TracedRequest `json:"running"`       // the oldest running requests
	Missing      []MissingNode   `json:"missing"`       // gateways that did not answer
}

// TopRow summarizes a group of requests.
type TopRow struct {
	Name         string  `json:"name"`          // the operation, bucket, caller or node
	Requests     uint64  `json:"requests"`      // number of requests in the interval
	Rate         float64 `json:"rate"`          // requests per second
	ClientErrors float64 `json:"client_errors"` // 4xx responses per second
	ServerErrors float64 `json:"server_errors"` // 5xx responses per second
	BytesIn      float64 `json:"bytes_in"`      // request body bytes per second
	BytesOut     float64 `json:"bytes_out"`     // response body bytes per second
	P50Ms        float64 `json:"p50_ms"`        // median duration in milliseconds
	P99Ms        float64 `json:"p99_ms"`        // 99th percentile of the duration in milliseconds
}

// LogLinesKept is how many log lines each node keeps in memory.
const LogLinesKept = 1000

// LogRequest selects log lines.
type LogRequest struct {
	Node       string `json:"node,omitempty"`        // only this node
	Level      string `json:"level,omitempty"`       // only this level and higher ones: debug, info, warn or error
	Contains   string `json:"contains,omitempty"`    // only lines that contain this text, ignoring case; NAME=VALUE also matches a field
	NoRequests bool   `json:"no_requests,omitempty"` // leave out the log line that each request writes; always set for callers other than root
	Last       *int   `json:"last,omitempty"`        // begin with this many earlier lines of each node, up to 1000; null means 1000
	Follow     bool   `json:"follow,omitempty"`      // continue with new lines until the client disconnects
}

var logLevels = []string{"debug", "info", "warn", "error"}

// Check refuses an unknown level and numbers that are out of range.
func (r *LogRequest) Check() error {
	switch {
	case r.Level != "" && !slices.Contains(logLevels, r.Level):
		return errs.E(Log.Name, errs.Invalid, "level is %.64q; allowed: debug, info, warn, error", r.Level)
	case r.Last != nil && (*r.Last < 0 || *r.Last > LogLinesKept):
		return errs.E(Log.Name, errs.Invalid, "last is %d; allowed: 0 to %d", *r.Last, LogLinesKept)
	}
	return checkFilters(Log.Name, r.Node, r.Contains)
}

// LogEvent is one line of a log stream. Exactly one of its fields is set.
type LogEvent struct {
	Nodes   *StreamNodes   `json:"nodes,omitempty"`   // the nodes that the stream covers; sent first, and again whenever they change
	Line    *LogLine       `json:"line,omitempty"`    // a log line
	Dropped *StreamDropped `json:"dropped,omitempty"` // lines that were lost because the client read too slowly
}

// LogLine is an entry of a node's log.
type LogLine struct {
	Time    time.Time       `json:"time"`             // when the line was written
	Node    string          `json:"node"`             // node name
	Level   string          `json:"level"`            // debug, info, warn or error
	Logger  string          `json:"logger,omitempty"` // the component that wrote the line
	Message string          `json:"message"`          // the message
	Fields  json.RawMessage `json:"fields,omitempty"` // the other fields of the log entry
}

// LogLevelSecondsMax bounds how long a temporary log level lasts.
const LogLevelSecondsMax = 24 * 3600

// LogLevelRequest sets a temporary log level.
type LogLevelRequest struct {
	Level   string `json:"level"`             // debug, info, warn or error, or "reset" for the configured level
	Seconds int64  `json:"seconds,omitempty"` // time until the configured level returns, up to 86400; 0 means 600
	Node    string `json:"node,omitempty"`    // only this node
}

// Check refuses an unknown level and a duration that is out of range.
func (r *LogLevelRequest) Check() error {
	switch {
	case r.Level != "reset" && !slices.Contains(logLevels, r.Level):
		return errs.E(LogLevel.Name, errs.Invalid, "level is %.64q; allowed: debug, info, warn, error, reset", r.Level)
	case r.Seconds < 0 || r.Seconds > LogLevelSecondsMax:
		return errs.E(LogLevel.Name, errs.Invalid, "seconds is %d; allowed: 1 to %d (24 hours)", r.Seconds, LogLevelSecondsMax)
	case r.Level == "reset" && r.Seconds != 0:
		return errs.E(LogLevel.Name, errs.Invalid, "reset takes no duration; leave out seconds")
	}
	return nil
}

// LogLevelAnswer has the log level of each node.
type LogLevelAnswer struct {
	Nodes   []NodeLogLevel `json:"nodes"`   // the nodes that answered
	Missing []MissingNode  `json:"missing"` // nodes that did not answer
}

// NodeLogLevel is the log level of one node.
type NodeLogLevel struct {
	Node       string     `json:"node"`            // node name
	Level      string     `json:"level"`           // the level in effect
	Configured string     `json:"configured"`      // the log-level setting
	Until      *time.Time `json:"until,omitempty"` // when the configured level returns; absent if it is in effect
}

// CallerName shortens the ARN of a caller to root, the name of a user, or ROLE/SESSION.
func CallerName(arn string) string {
	parts := strings.SplitN(arn, ":", 6)
	resource := parts[len(parts)-1]
	if session, ok := strings.CutPrefix(resource, "assumed-role/"); ok {
		return session
	}
	return resource[strings.LastIndexByte(resource, '/')+1:]
}

// Text formats the log line for a terminal, without the node's name. Unprintable characters are
// escaped.
func (l *LogLine) Text() string {
	var b strings.Builder
	b.WriteString(l.Time.Format("2006-01-02T15:04:05.000Z07:00"))
	for _, part := range []string{fmt.Sprintf("%-5s", strings.ToUpper(l.Level)), l.Logger, l.Message, string(l.Fields)} {
		if part != "" {
			b.WriteByte(' ')
		}
		for _, r := range part {
			if unicode.IsPrint(r) {
				b.WriteRune(r)
			} else {
				b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
			}
		}
	}
	return b.String()
}

package minioapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// This file serves `mc admin trace` and `mc admin logs`, which read streams of JSON values.

// keepAliveEvery is how often an idle stream writes a space, so that proxies keep it open.
const keepAliveEvery = 5 * time.Second

// traceEntry is a traced request in the format that MinIO's clients decode. It omits the request's
// headers, query and body.
type traceEntry struct {
	Type     int           `json:"type"`
	Node     string        `json:"nodename"`
	Function string        `json:"funcname"`
	Time     time.Time     `json:"time"`
	Path     string        `json:"path"`
	Duration time.Duration `json:"dur"`
	Bytes    int64         `json:"bytes,omitempty"`
	Error    string        `json:"error,omitempty"`
	HTTP     *traceHTTP    `json:"http,omitempty"`
}

type traceHTTP struct {
	Request struct {
		Time   time.Time `json:"time"`
		Proto  string    `json:"proto"`
		Method string    `json:"method"`
		Path   string    `json:"path"`
		Client string    `json:"client"`
		// Headers has only Host, which clients print. It holds the gateway's node name.
		Headers http.Header `json:"headers"`
	} `json:"request"`
	Response struct {
		Time    time.Time   `json:"time"`
		Status  int         `json:"statuscode"`
		Headers http.Header `json:"headers"`
	} `json:"response"`
	Stats struct {
		In        int64         `json:"inputbytes"`
		Out       int64         `json:"outputbytes"`
		Latency   time.Duration `json:"latency"`
		FirstByte time.Duration `json:"timetofirstbyte"`
	} `json:"stats"`
}

// The values of traceEntry.Type. For traceTypeNotice, clients print only the entry's path and
// error.
const (
	traceTypeS3     = 1 << 2
	traceTypeNotice = 1 << 0
)

func (c *call) serveLiveCall(name, query string) error {
	c.Operation = "MinIOAdmin:" + name
	params, err := url.ParseQuery(query)
	switch {
	case c.HTTP.Method != http.MethodGet:
		return s3.NewError(s3.CodeMethodNotAllowed, "")
	case err != nil:
		return s3.NewError(s3.CodeInvalidArgument, "Cannot parse the query string.")
	case name == "trace":
		return c.trace(params)
	}
	return c.logs(params)
}

func (c *call) trace(query url.Values) error {
	if query.Get("s3") != "true" && query.Get("all") != "true" {
		return s3.NewError(s3.CodeNotImplemented, "minikv traces only S3 requests: use --call s3. OpenTelemetry tracing shows the calls between nodes.")
	}
	q := &ops.TraceRequest{Errors: query.Get("err") == "true", NoRecent: true, Follow: true}
	if text := query.Get("threshold"); text != "" {
		d, err := time.ParseDuration(text)
		if err != nil || d < 0 {
			return s3.Errorf(s3.CodeInvalidArgument, "The threshold %.64q is not a duration, such as 100ms.", text)
		}
		q.SlowerMs = float64(d) / float64(time.Millisecond)
	}
	return stream(c, ops.Trace, q, func(ev *ops.TraceEvent) (entries []any) {
		for _, n := range notices(ev.Nodes, ev.Dropped) {
			entries = append(entries, traceEntry{Type: traceTypeNotice, Node: n.Node, Function: "minikv.Notice", Time: time.Now(), Error: n.Reason})
		}
		if ev.Request != nil {
			entries = append(entries, newTraceEntry(ev.Request))
		}
		return entries
	})
}

func newTraceEntry(r *ops.TracedRequest) traceEntry {
	path := "/"
	if r.Path != "" {
		path = r.Path
	} else if r.Bucket != "" {
		path = "/" + r.Bucket + "/" + r.Key
	}
	path = (&url.URL{Path: path}).EscapedPath() // Clients print the path without escaping it.
	took := time.Duration(r.DurationMs * float64(time.Millisecond))
	h := new(traceHTTP)
	h.Request.Time = r.Time
	h.Request.Proto = "HTTP/1.1"
	h.Request.Method, h.Request.Path = r.Method, path
	h.Request.Client = r.Client
	h.Request.Headers = http.Header{"Host": {r.Node}}
	h.Response.Time, h.Response.Status = r.Time.Add(took), r.Status
	h.Response.Headers = http.Header{"X-Amz-Request-Id": {r.RequestID}}
	h.Stats.In, h.Stats.Out = r.BytesIn, r.BytesOut
	h.Stats.Latency = took
	h.Stats.FirstByte = time.Duration(r.FirstByteMs * float64(time.Millisecond))
	e := traceEntry{
		Type: traceTypeS3, Node: r.Node, Function: r.API + "." + r.Operation, Time: r.Time, Path: path, Duration: took,
		Bytes: r.BytesIn + r.BytesOut, HTTP: h,
	}
	if r.Denied != nil {
		e.Error = r.Denied.Text
	}
	return e
}

// logEntry is a log line in the format that MinIO's clients decode. They print Message unchanged.
type logEntry struct {
	Deployment string    `json:"deploymentid"` // Clients skip an entry in which this field is empty.
	Node       string    `json:"node"`
	Time       time.Time `json:"time"`
	Level      string    `json:"level"`
	Message    string    `json:"message"`
}

func (c *call) logs(query url.Values) error {
	q := &ops.LogRequest{Node: query.Get("node"), NoRequests: true, Follow: true}
	if last, err := strconv.Atoi(query.Get("limit")); err == nil && last > 0 {
		q.Last = new(min(last, ops.LogLinesKept))
	}
	return stream(c, ops.Log, q, func(ev *ops.LogEvent) (entries []any) {
		for _, n := range notices(ev.Nodes, ev.Dropped) {
			entries = append(entries, logEntry{"minikv", n.Node, time.Now(), "WARN", n.Reason})
		}
		if l := ev.Line; l != nil {
			_, text, _ := strings.Cut(l.Text(), " ") // Strip the leading timestamp.
			entries = append(entries, logEntry{"minikv", l.Node, l.Time, strings.ToUpper(l.Level), text})
		}
		return entries
	})
}

// notices returns a message for each node that is missing from a stream or has dropped lines.
func notices(nodes *ops.StreamNodes, dropped *ops.StreamDropped) (all []ops.MissingNode) {
	if dropped != nil {
		all = append(all, ops.MissingNode{Node: dropped.Node, Reason: fmt.Sprintf("%d lines were dropped", dropped.Count)})
	}
	if nodes != nil {
		for _, m := range nodes.Missing {
			all = append(all, ops.MissingNode{Node: m.Node, Reason: "this node is missing: " + m.Reason})
		}
	}
	return all
}

// stream runs a streaming admin operation. It converts each event to entries with convert, and
// writes them to the client as lines of JSON.
func stream[Q, E any](c *call, op ops.Op[Q, ops.None], q *Q, convert func(*E) []any) error {
	ctx, end, err := c.AuthorizeStream(c.Port.Directory, op.Spec)
	if err != nil {
		return err
	}
	defer end()
	if c.Port.Operations == nil {
		return s3.NewError(s3.CodeNotImplemented, "This server has no live streams.")
	}
	events, done := make(chan json.RawMessage), make(chan error, 1)
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		_, err := ops.Call(ctx, c.Port.Operations, op, q, func(event json.RawMessage) error {
			select {
			case events <- event:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		done <- err
	})
	for {
		text := []byte(" ")
		select {
		case err := <-done:
			// Once the stream has begun, its format cannot carry an error. Clients reconnect and receive the
			// error then.
			if c.Status != 0 {
				return nil
			}
			if errs.Is(err, errs.NoSuchKey) {
				return s3.NewError(s3.CodeInvalidArgument, errs.Message(err))
			}
			return err
		case <-time.After(keepAliveEvery):
		case event := <-events:
			ev := new(E)
			if err := json.Unmarshal(event, ev); err != nil {
				return err
			}
			for _, entry := range convert(ev) {
				b, _ := json.Marshal(entry) // Entries hold only values that can always be marshaled.
				text = append(append(text, b...), '\n')
			}
		}
		if c.Status == 0 {
			c.Header()["Content-Type"] = s3port.JSON
			c.Set("X-Accel-Buffering", "no")
		}
		if _, err := c.Write(text); err != nil || http.NewResponseController(c).Flush() != nil {
			panic(http.ErrAbortHandler)
		}
	}
}

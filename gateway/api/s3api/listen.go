package s3api

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/events/event"
	"minikv/gateway/s3"
	"minikv/gateway/server/watch"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// listenOperation is MinIO's stream of a bucket's events, which mc watch and mc mirror --watch
// read.
var listenOperation = &s3.Operation{
	Name: "MinIOListen", Method: http.MethodGet, Level: s3.LevelBucket, Query: "events", State: s3.Supported, Action: iam.ListBucket,
}

const (
	listenPingDefault = 5 * time.Second
	listenPingMax     = 3600 // in seconds
	listenEventsMax   = 100  // limits the event patterns, since each change is compared with all
)

func (c *call) asksForEvents() bool { return c.HTTP.Method == http.MethodGet && c.query.Has("events") }

// verifyListener is like verify for clients of the event stream, which sign repeated query
// parameters in the order in which they send them. It falls back to the standard, sorted order.
func (c *call) verifyListener(r *sigv4.Request) error {
	r.RepeatedUnsorted = true
	if c.verify(r) == nil {
		return nil
	}
	r.RepeatedUnsorted = false
	return c.verify(r)
}

// routeListener returns listenOperation for a request with the events parameter, which s3.Route
// treats as a listing. It returns other routes unchanged.
func (c *call) routeListener(op *s3.Operation, err error) (*s3.Operation, error) {
	switch {
	case !c.asksForEvents() || err != nil:
	case op.Name == "ListBuckets":
		return listenOperation, s3.NewError(s3.CodeNotImplemented, "Listening to the events of all buckets is not implemented. Name a bucket.")
	case op.Name == "ListObjects" || op.Name == "ListObjectsV2":
		return listenOperation, nil
	}
	return op, err
}

// eventPatterns returns the supported event name patterns in the request's events parameters.
func (c *call) eventPatterns() (patterns []string, err error) {
	unsupported := ""
	for _, p := range c.query {
		switch {
		case p.Name != "events":
		case event.Known(p.Value):
			patterns = append(patterns, p.Value)
		case event.Absent(p.Value):
			unsupported = p.Value
		default:
			return nil, s3.InvalidArgument("events", p.Value, "The event is unknown. Use a name such as s3:ObjectCreated:* or s3:ObjectRemoved:*.")
		}
	}
	switch {
	case len(patterns) == 0:
		return nil, s3.Errorf(s3.CodeNotImplemented, "The event %.80s is not implemented. Only changes of objects make events.", unsupported)
	case len(patterns) > listenEventsMax:
		return nil, s3.Errorf(s3.CodeInvalidArgument, "The request names %d events; at most %d are allowed.", len(patterns), listenEventsMax)
	}
	return patterns, nil
}

// listen sends a line of JSON for each event until the client disconnects.
func (c *call) listen() error {
	patterns, err := c.eventPatterns()
	if err != nil {
		return err
	}
	every, keepAlive := listenPingDefault, []byte(" ")
	if text, given := c.query.Lookup("ping"); given {
		seconds, err := strconv.Atoi(text)
		if err != nil || seconds < 1 || seconds > listenPingMax {
			return s3.InvalidArgument("ping", text, "ping must be a number of seconds from 1 to "+strconv.Itoa(listenPingMax)+".")
		}
		every, keepAlive = time.Duration(seconds)*time.Second, append(event.Message(), '\n')
	}
	if c.s.watches == nil {
		return s3.NewError(s3.CodeNotImplemented, "This server has no change feeds.")
	}
	filter := bucketconfig.MinIOFilter{Prefix: c.query.Get("prefix"), Suffix: c.query.Get("suffix")}
	if err := filter.Check(); err != nil {
		return err
	}
	s, err := c.s.watches.Open(&c.Request, c.ask(), filter.Start(), nil)
	if err != nil {
		return err
	}
	defer s.Close()
	c.Set("Content-Type", "text/event-stream")
	c.Set("Cache-Control", "no-store")
	c.Set("X-Accel-Buffering", "no")
	c.WriteHeader(http.StatusOK)
	source := event.Source{
		Region: c.s.regionOf(s.Bucket), Bucket: s.Bucket.Name, Owner: s.Bucket.Owner,
		DeploymentID: c.Port.Notify.DeploymentID(),
	}
	control := http.NewResponseController(c.Unwrap())
	for ping := time.Now().Add(every); control.Flush() == nil; {
		changes, err := s.Next(ping)
		if errors.Is(err, watch.ErrGone) {
			// Fail aborts the connection, so that the client learns that it has missed events.
			return err
		} else if err != nil {
			break // The client reconnects and then receives the error.
		}
		text := appendEvents(nil, changes, patterns, filter, source)
		if len(text) == 0 && !time.Now().Before(ping) {
			text = keepAlive
		}
		if len(text) > 0 {
			ping = time.Now().Add(every)
			if _, err := c.Write(text); err != nil {
				break
			}
		}
	}
	return nil
}

func appendEvents(dst []byte, changes []*metapb.ChangeRow, patterns []string, filter bucketconfig.MinIOFilter, source event.Source) []byte {
	for _, c := range changes {
		// Replicated changes cause no notifications on a standby, but listeners do receive them.
		c.Replica = false
		wanted := func(p string) bool { return event.Matches(p, event.MinIOName(c)) || event.Matches(p, event.Name(c)) }
		if filter.Matches(c.Key) && slices.ContainsFunc(patterns, wanted) {
			r := event.MinIO(c, source)
			r.S3.Object.Key = c.Key // Unlike in messages to notification targets, the key is not escaped.
			dst = append(append(dst, event.Message(r)...), '\n')
		}
	}
	return dst
}

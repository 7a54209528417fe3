package monitor

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"minikv/internal/ops"
)

// Origin holds the properties of a request that are known when it begins.
type Origin struct {
	Start     time.Time
	ID        string
	API       string
	Method    string
	Remote    string   // host:port of the connection
	Forwarded []string // the X-Forwarded-For header
	Proxies   Proxies
}

// Proxies finds the address of a client that may be behind trusted proxies.
type Proxies interface {
	ClientAddress(remote string, forwarded []string) string
}

// Subject describes a request's caller, operation and resource. Like Origin, it holds only values
// that the request already has, and none of them is a secret. They are formatted only when a trace
// or top needs them.
type Subject struct {
	Operation   string
	Path        string // the URL path; empty if it could contain a secret
	Bucket, Key string
	Caller      interface{ ARN() string } // nil if anonymous or not authenticated
	Anonymous   bool
	AccessKey   string
	Account     string // canonical ID of the caller's account, or else of the bucket's owner
	// Storage is set for requests to the S3 port or for a bucket. Only those are counted in the
	// history.
	Storage bool
	Probe   bool // a health check or a metrics scrape
	Stream  bool // a live stream, whose duration is not a latency
}

// Ended describes a finished request.
type Ended struct {
	Origin
	Subject
	Status    int
	Code      string
	Message   string
	Aborted   bool
	Took      time.Duration
	FirstByte time.Duration // time to the first response byte; 0 if it was not measured
	In, Out   int64
	TraceID   string // empty without tracing
	Denial    Denial

	BucketExists           bool
	AccountID, AccountName string // of the caller's account; empty if it has none
}

// Denial is the authorization decision that refused a request, or the zero value.
type Denial struct {
	Refused  bool
	Explicit bool // a Deny statement matched
	Action   string
	By       string // the kind of policy that refused the request, as an iam.Layer
	Policy   string
	Sid      string
	Position int // the position of the denying statement, counted from 1
}

// slowThreshold is the duration from which a successful request is kept in the list of recent
// failed and slow requests.
const slowThreshold = time.Second

func (e *Ended) failed() bool {
	return e.Status >= http.StatusBadRequest || e.Aborted || e.Denial.Refused
}

// textMax limits the length of client-supplied strings in a trace. It is the length of the longest
// object key.
const textMax = 1024

func clip(s string) string { return s[:min(len(s), textMax)] }

// traced returns the trace record of the request as the account viewer may see it, or as root sees
// it if viewer is empty. It returns nil if the viewer may not see the request.
func (e *Ended) traced(node, viewer string) *ops.TracedRequest {
	if viewer != "" && e.Account != viewer {
		return nil
	}
	t := &ops.TracedRequest{
		Time: e.Start, Node: node, API: e.API, Operation: e.Operation, Method: clip(e.Method),
		Bucket: clip(e.Bucket), Key: clip(e.Key), AccessKey: clip(e.AccessKey), Client: e.Proxies.ClientAddress(e.Remote, e.Forwarded),
		Status: e.Status, Code: e.Code, Message: clip(e.Message), Aborted: e.Aborted, DurationMs: milliseconds(e.Took),
		FirstByteMs: milliseconds(e.FirstByte), BytesIn: e.In, BytesOut: e.Out, RequestID: e.ID, TraceID: e.TraceID,
	}
	if e.Bucket == "" {
		t.Path = clip(e.Path)
	}
	if e.Anonymous {
		t.Caller = "anonymous"
	} else if e.Caller != nil {
		t.Caller = e.Caller.ARN()
	}
	// Root's access key is a secret setting, and a key that failed may be a misplaced secret.
	if viewer != "" && (t.Caller == "" || strings.HasSuffix(t.Caller, ":root")) {
		t.AccessKey = ""
	}
	if d := e.Denial; d.Refused {
		t.Denied = &ops.TraceDenial{Action: d.Action, By: d.By, Policy: d.Policy, Statement: d.statement(), Text: d.text()}
	}
	return t
}

func (d Denial) statement() string {
	if d.Sid == "" && d.Position > 0 {
		return "#" + strconv.Itoa(d.Position)
	}
	return d.Sid
}

func (d Denial) text() string {
	action := d.Action
	if action == "" {
		action = "the request"
	}
	rule := ""
	switch d.By {
	case "policy":
		rule = "the bucket policy"
	case "identity":
		rule = "policy " + d.Policy
	case "session":
		rule = "the policy of the access key or session"
	case "owner":
		return action + " is not allowed on an object of another account"
	default:
		return "no policy allows " + action
	}
	switch {
	case !d.Explicit:
		return rule + " does not allow " + action
	case d.statement() == "":
		return action + " is denied by " + rule
	}
	return action + " is denied by statement " + d.statement() + " of " + rule
}

// matches reports whether a request, which may be nil, passes a filter. The filter's node is
// ignored.
func matches(f *ops.RequestFilter, t *ops.TracedRequest) bool {
	switch {
	case t == nil:
		return false
	case f.Bucket != "" && t.Bucket != f.Bucket, !strings.HasPrefix(t.Key, f.Prefix):
		return false
	case f.Operation != "" && !isOperation(t, f.Operation):
		return false
	}
	return f.Caller == "" || isCaller(t, f.Caller)
}

// isOperation reports whether a name is the operation of a request, alone or after its API, as in
// s3.PutObject.
func isOperation(t *ops.TracedRequest, name string) bool {
	if strings.EqualFold(t.Operation, name) {
		return true
	}
	api, operation, _ := strings.Cut(name, ".")
	return strings.EqualFold(t.API, api) && strings.EqualFold(t.Operation, operation)
}

// isCaller reports whether a name is the ARN or access key of the caller, or the name of its user,
// role or session. The forms user/NAME and ACCOUNT/NAME, in which callers are shown, match too.
func isCaller(t *ops.TracedRequest, name string) bool {
	if name == t.Caller || name == t.AccessKey {
		return true
	}
	if account, rest, ok := strings.Cut(name, "/"); ok && strings.Contains(t.Caller, "::"+account+":") {
		name = rest
	}
	if strings.HasSuffix(t.Caller, ":"+name) {
		return true
	}
	resource := ops.CallerName(t.Caller)
	return resource == name || strings.HasSuffix(resource, "/"+name) || strings.HasPrefix(resource, name+"/")
}

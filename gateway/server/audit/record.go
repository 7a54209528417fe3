package audit

import (
	"bytes"
	"encoding/json"
	"time"
	"unicode/utf8"
)

// Record is one line of the audit log. A line has only these fields (A3). Headers, query strings
// and bodies are never logged as a whole, because they may hold credentials.
type Record struct {
	Time      time.Time `json:"time"`
	RequestID string    `json:"request_id,omitempty"`
	Port      string    `json:"port"`      // s3, rest, console, or service for the server's own actions
	Operation string    `json:"operation"` // the operation's name, as in the server's log
	Action    string    `json:"action,omitempty"`
	Bucket    string    `json:"bucket,omitempty"`
	Key       string    `json:"key,omitempty"`
	Version   string    `json:"version,omitempty"`
	Source    string    `json:"source,omitempty"`     // the source of a copy, as bucket/key
	Resource  string    `json:"resource,omitempty"`   // ARN of a user, group, role or policy
	Caller    string    `json:"caller,omitempty"`     // an ARN, "anonymous", or empty if authentication failed
	AccessKey string    `json:"access_key,omitempty"` // the access key ID, never the secret
	Session   bool      `json:"session,omitempty"`    // the caller used temporary credentials (STS)
	Subject   string    `json:"subject,omitempty"`    // the sub claim, if an OIDC provider authenticated the caller
	Address   string    `json:"address,omitempty"`    // the client's IP address, also behind trusted proxies
	Agent     string    `json:"agent,omitempty"`
	Status    int       `json:"status,omitempty"`
	Code      string    `json:"code,omitempty"` // the error code, if any
	Allowed   bool      `json:"allowed"`
	By        string    `json:"by,omitempty"`     // the iam.Layer that allowed or denied the request
	Policy    string    `json:"policy,omitempty"` // the deciding policy of a user, group or role
	Sid       string    `json:"sid,omitempty"`    // the ID of the deciding policy statement
	BytesIn   int64     `json:"bytes_in"`
	BytesOut  int64     `json:"bytes_out"`
	Seconds   float64   `json:"seconds"`
	TraceID   string    `json:"trace_id,omitempty"`
}

// textMax is the length, in bytes, to which client-supplied fields are truncated. A request with an
// overlong name is refused, but it is still audited.
const textMax = 1024

func (r *Record) clip() {
	for _, s := range []*string{&r.Bucket, &r.Key, &r.Version, &r.Source, &r.Resource, &r.Subject, &r.Agent, &r.Code} {
		if len(*s) > textMax {
			n := textMax
			for n > 0 && !utf8.RuneStart((*s)[n]) {
				n--
			}
			*s = (*s)[:n]
		}
	}
}

// appendLine appends the record as JSON, followed by a newline. JSON escapes newlines in strings,
// so a record is always one line.
func (r *Record) appendLine(b *bytes.Buffer) {
	r.clip()
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	if err := e.Encode(r); err != nil { // not possible, since JSON can represent every field
		panic(err)
	}
}

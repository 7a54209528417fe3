package audit

import (
	"bytes"
	"encoding/json"
	"time"
	"unicode/utf8"
)

// Record is one line of the log. These fields are all that it ever has: no header, query string or
// body is written as a whole, since each of them may hold a credential.
type Record struct {
	Time      time.Time `json:"time"`
	RequestID string    `json:"request_id,omitempty"`
	Port      string    `json:"port"`      // s3, rest, console; service: the server itself
	Operation string    `json:"operation"` // as in the access log
	Action    string    `json:"action,omitempty"`
	Bucket    string    `json:"bucket,omitempty"`
	Key       string    `json:"key,omitempty"`
	Version   string    `json:"version,omitempty"`
	Source    string    `json:"source,omitempty"`     // bucket/key of a copy
	Resource  string    `json:"resource,omitempty"`   // ARN of a user, group, role or policy
	Caller    string    `json:"caller,omitempty"`     // ARN; "anonymous"; "": it could not be verified
	AccessKey string    `json:"access_key,omitempty"` // its name, never its secret
	Session   bool      `json:"session,omitempty"`    // by credentials for a while
	Subject   string    `json:"subject,omitempty"`    // the sub claim, if an identity provider has vouched for the caller
	Address   string    `json:"address,omitempty"`    // of the client, behind trusted proxies, too
	Agent     string    `json:"agent,omitempty"`
	Status    int       `json:"status,omitempty"`
	Code      string    `json:"code,omitempty"` // of the error
	Allowed   bool      `json:"allowed"`
	By        string    `json:"by,omitempty"`     // the layer of rules that allowed or refused it
	Policy    string    `json:"policy,omitempty"` // that said so, of a user, group or role
	Sid       string    `json:"sid,omitempty"`    // of its statement
	BytesIn   int64     `json:"bytes_in"`
	BytesOut  int64     `json:"bytes_out"`
	Seconds   float64   `json:"seconds"`
	TraceID   string    `json:"trace_id,omitempty"`
}

// textMax bounds a text, in bytes: names that are too long are refused, but recorded.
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

// appendLine appends the record and a line end. JSON writes line ends in texts as \n.
func (r *Record) appendLine(b *bytes.Buffer) {
	r.clip()
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	if err := e.Encode(r); err != nil { // it has no value that JSON has not
		panic(err)
	}
}

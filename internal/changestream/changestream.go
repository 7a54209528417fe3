// Package changestream is the wire format of GET /watch: the changes of a bucket as server-sent
// events.
package changestream

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
)

// PingEvery is how long a stream is silent at most.
const PingEvery = 15 * time.Second

// The types of the events that are no changes. Each is the last of its stream.
const (
	EventEnd   = "end"   // all changes so far were sent, and the request did not ask for more
	EventError = "error" // its data is a Failure
)

// Change is the data of an event. The event's type is Kind.
type Change struct {
	ID           string            `json:"id"`
	Kind         string            `json:"kind"`
	Time         time.Time         `json:"time"`
	Bucket       string            `json:"bucket"`
	Key          string            `json:"key"`
	OtherKey     string            `json:"other_key,omitempty"` // the other half of a rename
	Latest       bool              `json:"latest"`              // it concerns the newest version of the key
	Size         *uint64           `json:"size,omitempty"`      // nil: the version is removed, or a delete marker
	ETag         string            `json:"etag,omitempty"`
	StorageClass string            `json:"storage_class,omitempty"`
	Version      string            `json:"version,omitempty"`
	DeleteMarker bool              `json:"delete_marker,omitempty"`
	ContentType  string            `json:"content_type,omitempty"`
	Metadata     map[string]string `json:"metadata,omitempty"`
	AccessKey    string            `json:"access_key,omitempty"`
	User         string            `json:"user,omitempty"`
	Address      string            `json:"address,omitempty"`
	RequestID    string            `json:"request_id,omitempty"`
	Cause        string            `json:"cause,omitempty"` // lifecycle, origin or replication; empty: a request
}

// Failure is why a stream ends, with the status that a new request would get.
type Failure struct {
	Status  int    `json:"status"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

// ID is a position in a feed: after the change with Number. The zero value is none.
type ID struct {
	Feed   [16]byte
	Number uint64
}

func (id ID) String() string {
	return hex.EncodeToString(id.Feed[:]) + "." + strconv.FormatUint(id.Number, 10)
}

// ParseID reads what ID.String writes.
func ParseID(text string) (id ID, err error) {
	feed, number, _ := strings.Cut(text, ".")
	raw, _ := hex.DecodeString(feed) // the comparison below finds all errors
	copy(id.Feed[:], raw)
	id.Number, _ = strconv.ParseUint(number, 10, 64)
	if id.String() != text {
		return ID{}, fmt.Errorf("%.80q is not the id of a change; use one that a watch has returned", text)
	}
	return id, nil
}

// Event is one message of a stream. One without a type only moves the position.
type Event struct {
	ID, Type string
	Data     []byte
}

// Append appends an event to dst. An empty id or type and nil data are left out.
func Append(dst []byte, id, eventType string, data any) []byte {
	if id != "" {
		dst = fmt.Appendf(dst, "id: %s\n", id)
	}
	if eventType != "" {
		dst = fmt.Appendf(dst, "event: %s\n", eventType)
	}
	if data != nil {
		text, _ := json.Marshal(data) // the types of this package cannot fail
		dst = fmt.Appendf(dst, "data: %s\n", text)
	}
	return append(dst, '\n')
}

// lineMax is far above the largest change: two keys and the headers of an object, all escaped.
const lineMax = 1 << 20

// Read calls each for every complete event of a stream, until that fails. At the end of the stream
// it returns io.ErrUnexpectedEOF.
func Read(r io.Reader, each func(Event) error) error {
	lines, e := bufio.NewScanner(r), Event{}
	lines.Buffer(nil, lineMax)
	for lines.Scan() {
		name, value, _ := bytes.Cut(lines.Bytes(), []byte(":"))
		switch value = bytes.TrimPrefix(value, []byte(" ")); {
		case len(lines.Bytes()) == 0:
			if err := each(e); err != nil {
				return err
			}
			e = Event{}
		case string(name) == "id":
			e.ID = string(value)
		case string(name) == "event":
			e.Type = string(value)
		case string(name) == "data":
			e.Data = bytes.Clone(value)
		}
	}
	if err := lines.Err(); err != nil {
		return err
	}
	return io.ErrUnexpectedEOF
}

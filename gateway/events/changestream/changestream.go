// Package changestream defines the wire format of GET /watch, which sends the changes of a bucket
// as server-sent events.
//
// Each [Event] carries a [Change] and its [ID]. The server encodes events with [Append], and
// clients decode them with [Read].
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

// PingEvery is the longest time for which the server sends nothing on a stream.
const PingEvery = 15 * time.Second

// The types of the events that are not changes. Each of them ends its stream.
const (
	// EventEnd means that all existing changes were sent, and that the request did not ask to follow
	// the feed.
	EventEnd   = "end"
	EventError = "error" // the event's data is a Failure
)

// Change is the JSON data of an event that reports a change. The event's type equals Kind.
type Change struct {
	ID           string            `json:"id"`
	Kind         string            `json:"kind"`
	Time         time.Time         `json:"time"`
	Bucket       string            `json:"bucket"`
	Key          string            `json:"key"`
	OtherKey     string            `json:"other_key,omitempty"` // the old or new key of a rename
	Latest       bool              `json:"latest"`              // true if the change concerns the key's newest version
	Size         *uint64           `json:"size,omitempty"`      // nil for a removed version or a delete marker
	ETag         string            `json:"etag,omitempty"`
	Revision     string            `json:"revision,omitempty"`
	StorageClass string            `json:"storage_class,omitempty"`
	Version      string            `json:"version,omitempty"`
	DeleteMarker bool              `json:"delete_marker,omitempty"`
	ContentType  string            `json:"content_type,omitempty"`
	Metadata     map[string]string `json:"metadata,omitempty"`
	AccessKey    string            `json:"access_key,omitempty"`
	User         string            `json:"user,omitempty"`
	Address      string            `json:"address,omitempty"`
	RequestID    string            `json:"request_id,omitempty"`
	Cause        string            `json:"cause,omitempty"` // lifecycle, origin or replication; empty for a client's request
}

// Failure describes the error that ends a stream. Status is the HTTP status that a new request
// would get.
type Failure struct {
	Status  int    `json:"status"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

// ID is the position in a feed directly after the change with the given Number. The zero value
// means no position.
type ID struct {
	Feed   [16]byte
	Number uint64
}

func (id ID) String() string {
	return hex.EncodeToString(id.Feed[:]) + "." + strconv.FormatUint(id.Number, 10)
}

// ParseID parses the format that ID.String returns.
func ParseID(text string) (id ID, err error) {
	feed, number, _ := strings.Cut(text, ".")
	raw, _ := hex.DecodeString(feed) // the comparison with text below detects all errors
	copy(id.Feed[:], raw)
	id.Number, _ = strconv.ParseUint(number, 10, 64)
	if id.String() != text {
		return ID{}, fmt.Errorf("%.80q is not the id of a change; use one that a watch has returned", text)
	}
	return id, nil
}

// Event is one message of a stream. An event without a type only advances the client's position.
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
		text, _ := json.Marshal(data) // marshaling the types of this package cannot fail
		dst = fmt.Appendf(dst, "data: %s\n", text)
	}
	return append(dst, '\n')
}

// lineMax limits the length of a line. It is far above the size of the largest change, which has
// two keys and an object's headers, all escaped.
const lineMax = 1 << 20

// Read calls each for every complete event in r, and stops at the first error. It returns
// io.ErrUnexpectedEOF when r ends.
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

package simulator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/gateway/events/changestream"
	"minikv/internal/ops"
)

// feedState holds the changes that the watcher of a bucket has read since the last audit.
type feedState struct {
	after   string // the event ID to resume from; if empty, start at the present
	changes []changestream.Change
}

var errFeedGone = errors.New("the feed no longer has the changes")

// readFeed reads the bucket's change feed from the last position up to the present.
func (b *bucket) readFeed() error {
	ctx, cancel := context.WithTimeout(context.Background(), requestMax)
	defer cancel()
	query := url.Values{"bucket": {b.name}, "follow": {"false"}}
	if b.feed.after != "" {
		query.Set("after", b.feed.after)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, b.primary.gateway().restURL()+"/watch?"+query.Encode(), nil)
	b.must(err, "making a request")
	req.SetBasicAuth(root.accessKey, root.secretKey)
	a, err := b.http.Do(req)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	if a.StatusCode == http.StatusGone {
		return errFeedGone
	}
	ended := fmt.Errorf("the feed of %s ends early, with the status %d", b.name, a.StatusCode)
	// The error of Read is ignored, because the variable ended records whether the stream was
	// complete.
	_ = changestream.Read(a.Body, func(e changestream.Event) error {
		switch e.Type {
		case "error":
			return ended
		case "end":
			ended = nil
		case "":
		default:
			var c changestream.Change
			b.must(json.Unmarshal(e.Data, &c), "parsing a change")
			b.feed.changes = append(b.feed.changes, c)
		}
		if e.ID != "" {
			b.feed.after = e.ID
		}
		return nil
	})
	return ended
}

// restartFeed discards the expected and the observed changes, and starts watching the feed from the
// present.
func (b *bucket) restartFeed() {
	clear(b.changes)
	b.feed = (feedState{})
	if b.watched {
		b.eventually(time.Minute, b.readFeed)
	}
}

// skipFeed discards the changes and notifications since the last audit. It is used when they cannot
// be compared with the model.
func (b *bucket) skipFeed() {
	b.awaitWorkers()
	b.receiver.take(b.name)
	b.restartFeed()
}

// auditFeed checks that the change feed has delivered each change once and in order (I17), and that
// each change has reached the notification target (I18).
func (b *bucket) auditFeed() {
	gone := false
	if b.watched {
		b.eventually(time.Minute, func() error {
			err := b.readFeed()
			if gone = errors.Is(err, errFeedGone) && b.diskWasFull.Load(); gone {
				return nil
			}
			return err
		})
	}
	if gone {
		b.logf("audit", "a full disk has pushed changes out of the feed of %s", b.name)
		b.skipFeed()
		return
	}
	if !b.watched {
		b.restartFeed()
		return
	}
	read := map[string][]change{}
	for _, c := range b.feed.changes {
		if strings.HasPrefix(c.Key, expiringPrefix) || strings.HasPrefix(c.AccessKey, "restore-") || c.Kind == "reveal" {
			continue // the model does not predict these changes
		}
		read[c.Key] = append(read[c.Key], change{c.Kind, createdSize(c)})
	}
	for _, key := range keysOf(read, b.changes) {
		if !slices.Equal(read[key], b.changes[key]) {
			b.failf("the feed has %v for %s, but the changes were %v", read[key], key, b.changes[key])
		}
	}
	b.auditLatest()
	b.add("checked: changes in feeds", len(b.feed.changes))
	if b.notifies {
		b.auditEvents()
	}
	clear(b.changes)
	b.feed.changes = nil
}

// auditLatest checks the rule in docs/guides/key-value.md that a key's last change with the flag
// "latest" describes its current object. The rule also covers restores and revealed versions.
func (b *bucket) auditLatest() {
	last := map[string]changestream.Change{}
	for _, c := range b.feed.changes {
		if c.Latest && !strings.HasPrefix(c.Key, expiringPrefix) {
			last[c.Key] = c
		}
	}
	for key, changes := range b.changes {
		if _, has := last[key]; !has && slices.ContainsFunc(changes, func(c change) bool { return eventNames[c.kind] != "" && c.kind != "delete-version" }) {
			b.failf("no change of %s is marked as latest: %v", key, changes)
		}
	}
	for key, c := range last {
		got, want := "none", "none"
		if c.Size != nil {
			got = fmt.Sprint(*c.Size, " bytes, ", cmp.Or(c.Version, nullID), " ", strings.Trim(c.ETag, `"`))
		}
		if v := b.keys[key]; v.current() != 0 {
			want = fmt.Sprint(b.contents[v[0].serial].size, " bytes, ", v[0].id, " ", strings.Trim(b.primary.read(http.MethodHead, b.name+"/"+key).header.Get("ETag"), `"`))
		}
		if got != want {
			b.failf("by the feed, the object of %s is %s, but it is %s", key, got, want)
		}
	}
}

// eventNames maps kinds of change to the S3 events that a bucket's notification rule selects.
var eventNames = map[string]string{
	"put": "ObjectCreated:Put", "complete": "ObjectCreated:CompleteMultipartUpload",
	"copy": "ObjectCreated:Copy", "rename": "ObjectCreated:Copy", "restore": "ObjectCreated:Copy",
	"delete": "ObjectRemoved:Delete", "delete-version": "ObjectRemoved:Delete", "rename-source": "ObjectRemoved:Delete",
	"delete-marker": "ObjectRemoved:DeleteMarkerCreated",
}

// createdSize returns the size of the object that a change has created, or 0.
func createdSize(c changestream.Change) int {
	if c.Size == nil || !strings.HasPrefix(eventNames[c.Kind], "ObjectCreated") {
		return 0
	}
	return int(*c.Size)
}

// auditEvents compares the notifications that the webhook has received for each key, without
// duplicates, with the change feed.
func (b *bucket) auditEvents() {
	want := map[string][]string{}
	for _, c := range b.feed.changes {
		if name := eventNames[c.Kind]; name != "" {
			want[c.Key] = append(want[c.Key], fmt.Sprint(name, " ", createdSize(c)))
		}
	}
	b.awaitWorkers()
	got := b.receiver.take(b.name)
	for _, key := range keysOf(want, got) {
		if !slices.Equal(got[key], want[key]) && !b.changesWereLost && !strings.HasPrefix(key, expiringPrefix) {
			b.failf("the target has got %q for %s, but the events were %q", got[key], key, want[key])
		}
		b.add("checked: notifications", len(got[key]))
	}
}

// awaitWorkers waits until the store reports that the bucket's workers have delivered all changes.
func (b *bucket) awaitWorkers() {
	b.eventually(10*time.Minute, func() error {
		for _, w := range mustCall(b.home, ops.Status, nil).BucketWorkers {
			if w.Bucket == b.name && w.LagChanges > 0 {
				return fmt.Errorf("a worker does not catch up: %+v", w)
			}
		}
		return nil
	})
}

// receiver is the webhook that receives the store's notifications. It ignores duplicates.
type receiver struct {
	mu     sync.Mutex
	seen   map[string]bool
	events map[string]map[string][]string // first deliveries, by bucket and key
}

func (h *receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var message struct {
		Records []struct {
			EventName string
			S3        struct {
				Bucket struct{ Name string }
				Object struct {
					Key, Sequencer string
					Size           uint64
				}
			}
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range message.Records {
		if id := fmt.Sprint(e); !h.seen[id] {
			h.seen[id] = true
			bucket := e.S3.Bucket.Name
			if h.events[bucket] == nil {
				h.events[bucket] = map[string][]string{}
			}
			key, _ := url.QueryUnescape(e.S3.Object.Key) // the audit detects a wrong key
			h.events[bucket][key] = append(h.events[bucket][key], fmt.Sprint(e.EventName, " ", e.S3.Object.Size))
		}
	}
}

// forgetSequencers clears the record of delivered events that is used to detect duplicates.
// docs/guides/notifications.md requires that of a target after the store was rolled back.
func (h *receiver) forgetSequencers() {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.seen)
}

// take returns the events of a bucket, by key and without duplicates, that have arrived since the
// last call.
func (h *receiver) take(bucket string) map[string][]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer delete(h.events, bucket)
	return h.events[bucket]
}

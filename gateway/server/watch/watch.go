// Package watch streams the changes of a bucket to clients that may list it, on the S3 port and the
// REST port.
//
// A [Port] limits and tracks the streams of one port. Each [Stream] reads its own pages of the
// feed, so a slow client holds only one page and delays no other client. Reading a page also
// returns the bucket's row and detects changes of the caller's permissions, so each page is
// authorized against the state that it was read from.
//
// Begin reading at [Port.Open] and [Stream.Next].
package watch

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/events/changestream"
	"minikv/gateway/events/event"
	"minikv/gateway/events/feed"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/gateway/server/request"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry"
	"minikv/proto/metapb"
)

const (
	pageChanges = 500
	// A page of more than shortPageChanges reserves changeBytes for each change.
	shortPageChanges = 8
	changeBytes      = 8 << 10
	// accountStreamsMax limits the streams of one account on one port, so that other accounts can
	// still open streams.
	accountStreamsMax = 100
	// streamsDefault limits the streams of a port that has no connection limit.
	streamsDefault = 1000

	recheckEvery = 5 * time.Second // how often an idle stream is authorized again
	// renewEvery is how often a stream renews its feed, which stays on for a day after the last
	// renewal.
	renewEvery = time.Hour
	// outageMax is how long a stream waits for unavailable metadata. It is longer than a leader
	// election takes. Afterward the stream ends, and the client should try another gateway.
	outageMax  = 15 * time.Second
	retryPause = 250 * time.Millisecond
)

// Port manages the watch streams of one port. It is safe for concurrent use.
type Port struct {
	hub      *feed.Hub
	objects  *objects.Objects
	accounts *iam.Directory
	max      int
	closing  context.Context
	shutdown context.CancelFunc

	mu        sync.Mutex
	open      int
	byAccount map[string]int
}

// NewPort returns a Port whose streams may use half of the port's connection limit. If connections
// is 0, the port has no such limit, and streamsDefault applies.
func NewPort(hub *feed.Hub, o *objects.Objects, accounts *iam.Directory, connections int) *Port {
	p := &Port{hub: hub, objects: o, accounts: accounts, max: streamsDefault, byAccount: map[string]int{}}
	if connections > 0 {
		p.max = max(1, connections/2)
	}
	p.closing, p.shutdown = context.WithCancel(context.Background())
	return p
}

// End ends all current and future streams, so that they do not delay a shutdown.
func (p *Port) End() { p.shutdown() }

// Sample returns the metric for the total number of open streams on the ports.
func Sample(ports ...*Port) telemetry.Sample {
	n := 0
	for _, p := range ports {
		p.mu.Lock()
		n += p.open
		p.mu.Unlock()
	}
	return telemetry.WatchStreams.Sample(float64(n))
}

func (p *Port) acquireSlot(account string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.open >= p.max:
		return s3.Errorf(s3.CodeSlowDown, "This port already serves %d watch streams. Use another gateway.", p.open)
	case p.byAccount[account] >= accountStreamsMax:
		return s3.Errorf(s3.CodeSlowDown, "Your account already has %d watch streams at this port. Close one, or use another gateway.", accountStreamsMax)
	}
	p.open++
	p.byAccount[account]++
	return nil
}

func (p *Port) releaseSlot(account string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open--
	if p.byAccount[account]--; p.byAccount[account] == 0 {
		delete(p.byAccount, account)
	}
}

// Stream is the stream of changes for one watch request. It is not safe for concurrent use.
type Stream struct {
	// Bucket is the bucket as it was when the stream began.
	Bucket *metapb.BucketRow

	port        *Port
	request     *request.Request
	ask         objects.Ask
	prefix      string
	ctx         context.Context
	changed     <-chan struct{}
	cleanup     []func()
	position    changestream.ID
	head        uint64
	deleted     bool
	rights      *objects.WatchRights
	readAt      time.Time // time of the last successful read
	checkedAt   time.Time // when the caller's credentials were last checked
	renewedAt   time.Time
	interrupted bool // true if the last read failed temporarily
}

// ErrGone is the error for a position that the feed does not have.
var ErrGone = &s3.Error{Code: "Gone", Status: http.StatusGone, Message: "The changes after this id are not kept: they are older than " +
	"changes.keep, the feed was off, the bucket was created again, or the store was restored. Watch without an id, and then list the bucket."}

var errShutdown = s3.NewError(s3.CodeServiceUnavailable, "The gateway is shutting down.")

// Open starts a stream of the changes whose keys have prefix. The stream resumes from the position
// after or, if that is nil, from the end of the feed. ask is the authorization request for
// s3:ListBucket. The caller must close the stream.
func (p *Port) Open(r *request.Request, ask objects.Ask, prefix string, after *changestream.ID) (*Stream, error) {
	switch _, _, alias := object.CutAlias(string(ask.Bucket)); {
	case r.Account == iam.Anonymous:
		return nil, s3.NewError(s3.CodeAccessDenied, "Watching a bucket requires credentials.")
	case len(prefix) > object.KeyBytesMax:
		return nil, s3.Errorf(s3.CodeInvalidArgument, "The prefix has %d bytes; at most %d are allowed.", len(prefix), object.KeyBytesMax)
	case alias:
		return nil, s3.NewError(s3.CodeMethodNotAllowed, "An alias of a past moment has no changes. Watch the bucket itself.")
	}
	account := r.Account.CanonicalID
	if err := p.acquireSlot(account); err != nil {
		return nil, err
	}
	s := &Stream{port: p, request: r, ask: asListing(ask, prefix), prefix: prefix, checkedAt: time.Now()}
	ctx, cancel := context.WithCancelCause(r.HTTP.Context())
	unhook := context.AfterFunc(p.closing, func() { cancel(errShutdown) })
	s.ctx, s.cleanup = ctx, []func(){r.BeginStream(ctx), func() { unhook(); cancel(nil); p.releaseSlot(account) }}
	if err := s.begin(after); err != nil {
		s.Close()
		return nil, s.preferShutdownError(err)
	}
	return s, nil
}

// asListing returns ask with the condition keys that a recursive listing of prefix would have.
func asListing(ask objects.Ask, prefix string) objects.Ask {
	others := ask.Facts
	ask.Facts = func(key string) []string {
		switch key {
		case "s3:prefix":
			return []string{prefix}
		case "s3:max-keys":
			return []string{"1000"}
		case "s3:delimiter":
			return nil
		}
		return others(key)
	}
	return ask
}

func (s *Stream) begin(after *changestream.ID) (err error) {
	o := s.port.objects
	if s.Bucket, err = o.Bucket(s.ctx, s.ask); err == nil && !s.Bucket.Feed {
		if after != nil {
			return ErrGone
		}
		s.Bucket, err = o.OpenFeed(s.ctx, s.ask)
	}
	if err != nil {
		return err
	}
	changed, unsubscribe := s.port.hub.Subscribe(s.Bucket.Id)
	s.changed, s.cleanup = changed, append(s.cleanup, unsubscribe)
	a, err := s.read(0)
	if err != nil {
		return err
	}
	s.position = (changestream.ID{Feed: feedID(a), Number: a.Feed.Head})
	if after != nil {
		s.position = *after
	}
	return s.checkPosition(a)
}

func feedID(a *metapb.ChangesAnswer) (id [16]byte) {
	copy(id[:], a.Id)
	return id
}

// checkPosition returns ErrGone if the feed cannot continue from the stream's position without a
// gap (I17).
func (s *Stream) checkPosition(a *metapb.ChangesAnswer) error {
	if s.position.Feed != feedID(a) || s.position.Number < a.Feed.Floor || s.position.Number > a.Feed.Head {
		return ErrGone
	}
	return nil
}

// read reads the next page of the feed and authorizes the caller for it. It also renews the feed
// when that is due.
func (s *Stream) read(limit uint32) (*metapb.ChangesAnswer, error) {
	if time.Since(s.checkedAt) >= recheckEvery {
		s.checkedAt = time.Now()
		if !s.request.StillAuthenticated(s.ctx, s.port.accounts) {
			return nil, s3.NewError(s3.CodeAccessDenied, "The credentials have expired or were revoked.")
		}
	}
	a, err := s.port.hub.Read(s.ctx, &metapb.ChangesQuery{BucketId: s.Bucket.Id, After: s.position.Number, Limit: limit})
	if err != nil {
		return nil, err
	}
	if a.Feed == nil {
		return nil, ErrGone
	}
	if s.rights, err = s.port.objects.AllowWatch(s.ctx, s.ask, a.Bucket); err != nil {
		return nil, err
	}
	s.readAt = time.Now()
	s.head = a.Feed.Head
	s.deleted = a.Feed.Deleted != nil
	due := time.Since(time.UnixMilli(a.Feed.WatchedMs)).Abs() >= renewEvery && time.Since(s.renewedAt) >= renewEvery
	if due && !s.deleted && s.ask.Who.CanonicalID == a.Bucket.Owner {
		s.renewedAt = time.Now()
		// A failed renewal is ignored, because 23 more hourly attempts follow before the feed is turned
		// off.
		_, _ = s.port.objects.OpenFeed(s.ctx, s.ask)
	}
	return a, nil
}

// Position returns the position after the last change that was read, whether the caller may see
// that change or not.
func (s *Stream) Position() changestream.ID { return s.position }

// Head returns the number of the newest change that the stream knows of.
func (s *Stream) Head() uint64 { return s.head }

// Next waits for the next changes, and returns them without the parts that the caller may not see.
// It returns at the latest when deadline has passed, and may return no changes even earlier. After
// an error, the stream is over.
func (s *Stream) Next(deadline time.Time) ([]*metapb.ChangeRow, error) {
	s.request.ReleaseMemory() // the previous page has been sent
	wait := min(time.Until(deadline), recheckEvery-time.Since(s.checkedAt))
	switch {
	case s.interrupted:
		wait = retryPause
	case s.position.Number < s.head:
		wait = 0
	case s.deleted:
		return nil, errs.E("watch.Next", errs.NoSuchBucket, "%s", s.Bucket.Name)
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-s.changed:
	case <-timer.C:
	case <-s.ctx.Done():
		return nil, context.Cause(s.ctx)
	}
	a, err := s.read(s.reservePage())
	// A short outage does not end the stream: the next call reads again.
	s.interrupted = temporary(err) && time.Since(s.readAt) < outageMax+recheckEvery
	if s.interrupted && s.ctx.Err() == nil {
		return nil, nil
	}
	if err != nil {
		return nil, s.preferShutdownError(err)
	}
	if err := s.checkPosition(a); err != nil {
		return nil, s.preferShutdownError(err)
	}
	visible := a.Changes[:0]
	for _, c := range a.Changes {
		s.position.Number = c.Number
		if s.redact(c) {
			visible = append(visible, c)
		}
	}
	return visible, nil
}

// reservePage returns the number of changes to read. A stream that is behind gets a long page if
// memory is free, and otherwise goes on with short ones, so that it never waits for other clients.
func (s *Stream) reservePage() uint32 {
	if s.head <= s.position.Number+shortPageChanges {
		return shortPageChanges
	}
	changes := min(s.head-s.position.Number, pageChanges)
	if !s.request.TryReserve(int64(changes) * changeBytes) {
		return shortPageChanges
	}
	return uint32(changes)
}

func temporary(err error) bool {
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.NotLeader, errs.NotProposed, errs.Timeout:
		return true
	}
	return false
}

// preferShutdownError returns errShutdown if a shutdown has ended the stream, and err otherwise.
func (s *Stream) preferShutdownError(err error) error {
	if cause := context.Cause(s.ctx); errors.Is(cause, errShutdown) {
		return cause
	}
	return err
}

// redact clears the fields of a change that the caller may not see. It reports whether the caller
// may see the change at all.
func (s *Stream) redact(c *metapb.ChangeRow) bool {
	listable := c.Latest || s.rights.Versions
	if !strings.HasPrefix(c.Key, s.prefix) || !listable || c.Kind == metapb.ChangeKind_CHANGE_NEVER_ARRIVED {
		return false
	}
	if c.Kind == metapb.ChangeKind_CHANGE_DELETE_VERSION && c.DeleteMarker && !s.rights.Versions {
		// No listing of objects showed the key. If an older object becomes current, that is a separate
		// change.
		return false
	}
	reads := event.HasObject(c) && s.rights.MayRead(c)
	switch c.Kind {
	case metapb.ChangeKind_CHANGE_PUT_TAGS, metapb.ChangeKind_CHANGE_DELETE_TAGS, metapb.ChangeKind_CHANGE_ACL,
		metapb.ChangeKind_CHANGE_RETENTION, metapb.ChangeKind_CHANGE_LEGAL_HOLD: // listings do not reveal these kinds of changes
		if !reads {
			return false
		}
	}
	if !reads || !event.ShowsAttributes(c) || !s.rights.MayDecrypt(c) {
		c.Attributes = &metapb.Attributes{StorageClass: c.Attributes.GetStorageClass()}
	}
	if !strings.HasPrefix(c.OtherKey, s.prefix) {
		c.OtherKey = ""
	}
	if !s.rights.Versions {
		c.Versioned, c.Version = false, nil
		// The stamp is cleared too, because it equals the id of a new version.
		c.Stamp = nil
	}
	if !s.rights.Callers {
		c.By, c.Client = "", nil
	}
	return true
}

// Close ends the stream.
func (s *Stream) Close() {
	for _, f := range s.cleanup {
		f()
	}
}

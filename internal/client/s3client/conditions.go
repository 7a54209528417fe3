package s3client

import (
	"context"
	"errors"
	"net/http"
)

// Condition is the precondition of a write or delete. The zero value is unconditional.
type Condition struct {
	Absent bool   // if true, the key must have no object
	ETag   string // if set, the ETag that the key's object must have, without quotes
	// Verify has the condition checked with HEAD too, because some servers ignore it without an error.
	Verify bool
}

func (c Condition) isSet() bool { return c.Absent || c.ETag != "" }

// in returns the feature that a server needs for the condition in a request.
func (c Condition) in(q Request) feature {
	switch {
	case q.Method == http.MethodDelete:
		return feature{kind: deleteConditions}
	case c.Absent:
		return feature{writeConditions, q.Method + " If-None-Match"}
	}
	return feature{writeConditions, q.Method + " If-Match"}
}

// addTo returns a request with the header that expresses the condition.
func (c Condition) addTo(q Request, quoted bool) Request {
	h := http.Header{"If-Match": {c.ETag}}
	switch {
	case c.Absent:
		h = http.Header{"If-None-Match": {"*"}}
	case quoted:
		h.Set("If-Match", `"`+c.ETag+`"`)
	}
	q.Header = mergeHeaders(q.Header, h)
	return q
}

// conditionally calls send with q and the condition c. If the server lacks such conditions, the key
// is checked with HEAD instead. In both cases, the error has status 412 if c does not hold.
func (b *Bucket) conditionally(c Condition, q Request, send func(Request) error) error {
	if !c.isSet() {
		return send(q)
	}
	f := c.in(q)
	// A server that lacks one condition may ignore another, as Ceph does in a versioned bucket.
	if c.Verify || b.known.refusedSome(f.kind) {
		q.check = c
	}
	if b.known.skips(f) {
		return send(q)
	}
	err := send(c.addTo(q, !b.known.skips(feature{kind: quotedETags})))
	if err == nil {
		b.known.learn(f, true)
	}
	mayLack := isUnmet(err) || (refusesOption(err) && !b.known.has(f))
	if !mayLack || isFromCheck(err) {
		return err
	}
	q.check = c
	again := b.tryCondition(q, isUnmet(err), send)
	if isUnmet(err) && isFromCheck(again) {
		return err
	}
	return again
}

// tryCondition finds out whether the server lacks the condition q.check, after it has refused a
// request with it. wasUnmet is true if that refusal was a 412. Each trial is sent only if HEAD
// shows that the condition holds. The condition is given up if the request is refused with it once
// more, and then succeeds without it.
func (b *Bucket) tryCondition(q Request, wasUnmet bool, send func(Request) error) error {
	c, quoted := q.check, !b.known.skips(feature{kind: quotedETags})
	if wasUnmet && quoted && !c.Absent { // Some releases of Ceph accept If-Match only without quotes.
		err := send(c.addTo(q, false))
		if err == nil {
			b.known.learn(feature{kind: quotedETags}, false)
		}
		if refused := isUnmet(err) || Status(err) == http.StatusBadRequest; !refused || isFromCheck(err) {
			return err
		}
	}
	err := send(c.addTo(q, quoted))
	if refused := isUnmet(err) || refusesOption(err); !refused || isFromCheck(err) {
		return err
	}
	if err := send(q); err != nil {
		return err
	}
	if wasUnmet && c.Absent { // VersityGW does this only for a key with a delete marker.
		b.known.tell(c.in(q))
		return nil
	}
	b.known.learn(c.in(q), false)
	return nil
}

func isUnmet(err error) bool { return Status(err) == http.StatusPreconditionFailed }

// checkError is an error of the HEAD request that checks a condition, or its result that the
// condition does not hold. It says nothing about the features of the request that was to follow.
type checkError struct{ error }

func (e checkError) Unwrap() error { return e.error }

func isFromCheck(err error) bool { return errors.As(err, new(checkError)) }

// check returns a checkError unless HEAD shows that q.check holds.
func (b *Bucket) check(ctx context.Context, q Request) error {
	resp, err := b.Client.Send(ctx, Request{Method: http.MethodHead, Bucket: q.Bucket, Key: q.Key, Region: q.Region})
	holds := q.check.Absent
	switch {
	case err == nil:
		_ = resp.Body.Close() // it is empty
		holds = !q.check.Absent && PlainETag(resp.Header.Get("Etag")) == q.check.ETag
	case Status(err) != http.StatusNotFound:
		return checkError{withStatusText(http.MethodHead, err)}
	}
	if !holds {
		const message = "HEAD shows that the key has changed"
		return checkError{&Error{Status: http.StatusPreconditionFailed, Code: "PreconditionFailed", Message: message}}
	}
	return nil
}

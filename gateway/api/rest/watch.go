package rest

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/events/changestream"
	"minikv/gateway/events/event"
	"minikv/gateway/server/watch"
	"minikv/internal/digest"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// watchChanges sends the changes of a bucket as server-sent events.
func watchChanges(c *call) error {
	if err := c.identify(); err != nil {
		return err
	}
	q, err := c.params(bucketParam, "prefix", "after", "follow")
	if err != nil {
		return err
	}
	follow, given := q["follow"]
	if given && follow != "true" && follow != "false" {
		return badRequest("follow is %.80q; allowed: true or false.", follow)
	}
	var after *changestream.ID
	text, given := q["after"]
	// Last-Event-Id takes precedence over the after parameter, because a browser repeats the original
	// URL when it reconnects.
	if last := c.HTTP.Header.Get("Last-Event-Id"); last != "" || given {
		id, err := changestream.ParseID(cmp.Or(last, text))
		if err != nil {
			return badRequest("%s.", err)
		}
		after = &id
	}
	if c.s.cfg.watches == nil {
		return newError(http.StatusServiceUnavailable, "ServiceUnavailable", "This node has no gateway role.")
	}
	if err := c.LimitRate(); err != nil {
		return err
	}
	ask := c.ask(iam.ListBucket, "")
	s, err := c.s.cfg.watches.Open(&c.Request, ask, q["prefix"], after)
	if err != nil {
		return err
	}
	defer s.Close()
	h := c.w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no")
	c.w.WriteHeader(http.StatusOK)
	c.streamChanges(s, follow != "false")
	return nil
}

// streamChanges writes events until the client disconnects or the stream ends. If follow is false,
// it stops after the change that was the newest when it began.
func (c *call) streamChanges(s *watch.Stream, follow bool) {
	send := func(text []byte) bool {
		_, err := c.w.Write(text)
		return err == nil && c.w.control.Flush() == nil
	}
	var ping time.Time
	for end := s.Head(); ; {
		var text []byte
		switch at := s.Position(); {
		case !follow && at.Number >= end:
			send(changestream.Append(nil, at.String(), changestream.EventEnd, struct{}{}))
			return
		case !time.Now().Before(ping):
			text = changestream.Append(nil, at.String(), "", nil)
		default:
			changes, err := s.Next(ping)
			if err != nil {
				e := errorOf(err)
				if c.ctx().Err() == nil {
					c.Cause, c.Code = err, e.Code
					send(changestream.Append(nil, "", changestream.EventError, changestream.Failure{Status: e.status, Code: e.Code, Message: e.Message}))
				}
				return
			}
			for _, row := range changes {
				change := describeChange(row, at.Feed, s.Bucket.Name)
				text = changestream.Append(text, change.ID, change.Kind, change)
			}
		}
		if len(text) == 0 {
			continue
		}
		ping = time.Now().Add(changestream.PingEvery)
		if !send(text) {
			return
		}
	}
}

func describeChange(c *metapb.ChangeRow, feed [16]byte, bucket string) *changestream.Change {
	out := &changestream.Change{
		ID:   changestream.ID{Feed: feed, Number: c.Number}.String(),
		Kind: strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(c.Kind.String(), "CHANGE_")), "_", "-"),
		Time: time.UnixMilli(c.TimeMs).UTC(), Bucket: bucket, Key: c.Key, OtherKey: c.OtherKey, Latest: c.Latest, DeleteMarker: c.DeleteMarker,
		ContentType: c.Attributes.GetContentType(), Address: c.Client.GetAddress(), RequestID: c.Client.GetRequestId(),
	}
	out.AccessKey, out.User = object.CutActor(c.By)
	if pairs := c.Attributes.GetUserMetadata(); len(pairs) > 0 {
		out.Metadata = object.Names(pairs)
	}
	if event.HasObject(c) {
		out.Size = &c.Size
		out.Revision = revisionOf(c)
		out.ETag = digest.ETagOf(c.Etag, c.EtagParts).String()
		out.StorageClass = c.Attributes.GetStorageClass()
	}
	if c.Versioned {
		out.Version = object.VersionID(c)
	}
	switch {
	case c.Lifecycle:
		out.Cause = "lifecycle"
	case c.Origin:
		out.Cause = "origin"
	case c.Replica:
		out.Cause = "replication"
	}
	return out
}

package replication

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"

	"minikv/gateway/documents"
	"minikv/gateway/internal/feed"
	"minikv/gateway/objects"
	"minikv/internal/object"
	"minikv/internal/s3client"
	"minikv/proto/metapb"
)

// mirror is a copy on any S3 server. Its versions have ids and times of their own.
//
// Each write is conditional on what the mirror has seen there, so one that is repeated or late does
// not replace a newer object. A new key takes one request, since the mirror first assumes that the
// remote lacks it.
type mirror struct {
	*link
	overwrote [feed.Lanes]atomic.Bool // the last object of the lane replaced one, so look first
}

func (m *mirror) send(ctx context.Context, lane int, c *metapb.ChangeRow) (err error) {
	if c.Lifecycle || c.Origin || c.Replica || len(m.rules.forKey(c.Key)) == 0 {
		return feed.Ignored
	}
	switch c.Kind {
	case metapb.ChangeKind_CHANGE_PUT, metapb.ChangeKind_CHANGE_POST, metapb.ChangeKind_CHANGE_COPY,
		metapb.ChangeKind_CHANGE_COMPLETE, metapb.ChangeKind_CHANGE_RENAME:
		err = m.sendObject(ctx, lane, c)
	case metapb.ChangeKind_CHANGE_DELETE, metapb.ChangeKind_CHANGE_DELETE_MARKER, metapb.ChangeKind_CHANGE_RENAME_SOURCE:
		err = m.sendDelete(ctx, c, (*documents.ReplicationRule).Deletes)
	case metapb.ChangeKind_CHANGE_DELETE_VERSION:
		err = m.sendDeleteVersion(ctx, c)
	case metapb.ChangeKind_CHANGE_RESTORE, metapb.ChangeKind_CHANGE_REVEAL:
		err = m.sendReturned(ctx, c)
	case metapb.ChangeKind_CHANGE_PUT_TAGS, metapb.ChangeKind_CHANGE_DELETE_TAGS,
		metapb.ChangeKind_CHANGE_RETENTION, metapb.ChangeKind_CHANGE_LEGAL_HOLD:
		err = m.sendProperties(ctx, c)
	default:
		err = feed.Ignored
	}
	if errors.Is(err, errGone) {
		return nil
	}
	return err
}

// covered reads a version and finds its rule. feed.Ignored: it is gone, or no rule covers it.
func (m *mirror) covered(ctx context.Context, key, version string) (*objects.Object, *documents.ReplicationRule, error) {
	obj, err := m.stat(ctx, key, version)
	if err != nil {
		return nil, nil, err
	}
	if obj != nil {
		if rule := m.rules.match(key, obj.Row); rule != nil {
			return obj, rule, nil
		}
	}
	return nil, nil, feed.Ignored
}

// sendObject sends a new version. If a null version was overwritten meanwhile, it sends the new
// one, so that a key that is written all the time arrives too.
func (m *mirror) sendObject(ctx context.Context, lane int, c *metapb.ChangeRow) error {
	obj, rule, err := m.covered(ctx, c.Key, object.VersionText(c.Version, c.NullVersion))
	if err != nil {
		return err
	}
	_, unconditional := m.lacks.Load(featureConditions)
	repeated := object.StampIndex(c.Stamp) <= m.turn // an earlier holder may have sent it
	if !repeated && !unconditional && !m.overwrote[lane].Load() && obj.Size <= smallMax && markText(obj.Row) == "" && !uncleanPath(c.Key) {
		if err := m.put(ctx, c.Key, obj, rule, ifAbsent); s3client.Status(err) == 0 {
			m.overwrote[lane].Store(err != nil)
			return err
		}
	}
	there, err := m.head(ctx, c.Key, "")
	if err != nil {
		return err
	}
	m.overwrote[lane].Store(there != nil)
	if m.wrote(there) && there.mark.version >= string(obj.Row.Version) || m.isEcho(obj, there) {
		return nil
	}
	return m.write(ctx, c.Key, obj, rule, there)
}

// wrote reports whether an object of the remote is a replica of this bucket.
func (m *mirror) wrote(there *replica) bool { return there != nil && there.mark.source == m.source }

// isEcho reports whether another program has copied a replica back. Sending it again would start a
// loop.
func (m *mirror) isEcho(obj *objects.Object, there *replica) bool {
	return m.wrote(there) && markText(obj.Row) == there.header.Get(markHeader) && there.etag == objects.RowETag(obj.Row).String() &&
		metadataDifference(obj, there) == ""
}

// write uploads a version in place of what the remote has; nil: it has nothing.
func (m *mirror) write(ctx context.Context, key string, obj *objects.Object, rule *documents.ReplicationRule, there *replica) error {
	if there != nil {
		return m.put(ctx, key, obj, rule, http.Header{"If-Match": {`"` + there.etag + `"`}})
	}
	err := m.put(ctx, key, obj, rule, ifAbsent)
	if s3client.Status(err) == http.StatusPreconditionFailed { // VersityGW takes a delete marker for an object
		if there, failed := m.head(ctx, key, ""); failed == nil && there == nil {
			return m.put(ctx, key, obj, rule, nil)
		}
	}
	return err
}

var ifAbsent = http.Header{"If-None-Match": {"*"}}

// put uploads a version with its mark, or counts it as left out.
func (m *mirror) put(ctx context.Context, key string, obj *objects.Object, rule *documents.ReplicationRule, condition http.Header) error {
	if reason := m.unsendable(obj.Row, rule); reason != "" {
		m.state.omit(key, reason)
		return nil
	}
	extra := uploadHeaders{all: m.sourceHeader(), commit: condition}
	if text := formatMark(m.source, obj.Row, m.remote.RemoteBucket, key); markFits(obj.Row, text) {
		extra.object = http.Header{markHeader: {text}}
	}
	if err := m.upload(ctx, key, obj, rule, extra); err != nil {
		return err
	}
	return m.checkName(ctx, key)
}

func (m *mirror) sourceHeader() http.Header { return http.Header{SourceHeader: {m.source}} }

// mayDelete reports whether a rule asks for a deletion at the remote. The tags of a deleted object
// are unknown, so a rule with tags covers only the objects that this bucket has sent.
func (m *mirror) mayDelete(key string, there *replica, asks func(*documents.ReplicationRule) bool) bool {
	return slices.ContainsFunc(m.rules.forKey(key), func(rule *documents.ReplicationRule) bool {
		return asks(rule) && (len(rule.Tags) == 0 || m.wrote(there))
	})
}

func (m *mirror) sendDelete(ctx context.Context, c *metapb.ChangeRow, asks func(*documents.ReplicationRule) bool) error {
	if !slices.ContainsFunc(m.rules.forKey(c.Key), asks) {
		return feed.Ignored
	}
	there, err := m.head(ctx, c.Key, "")
	if err != nil || there == nil || !m.mayDelete(c.Key, there, asks) || m.wrote(there) && there.mark.changed > string(c.Stamp) {
		return err
	}
	return m.remove(ctx, c.Key, there)
}

// remove deletes the current object of a key, if that is still the one that was seen.
func (m *mirror) remove(ctx context.Context, key string, there *replica) error {
	const feature = "conditional deletes"
	q := s3client.Request{Method: http.MethodDelete, Key: key, Header: m.sourceHeader()}
	_, unconditional := m.lacks.Load(feature)
	if !unconditional {
		q.Header.Set("If-Match", `"`+there.etag+`"`)
	}
	_, _, err := m.do(ctx, q)
	switch status := s3client.Status(err); {
	case status == http.StatusNotImplemented && !unconditional:
		m.lacks.Store(feature, true)
		return m.remove(ctx, key, there)
	case s3client.Code(err) == "NoSuchKey":
		return nil
	}
	return err
}

func deletesVersions(rule *documents.ReplicationRule) bool {
	return rule.DeleteVersions == documents.Enabled
}

// sendDeleteVersion removes the replicas of a version. It never bypasses a lock.
func (m *mirror) sendDeleteVersion(ctx context.Context, c *metapb.ChangeRow) error {
	if c.DeleteMarker || !slices.ContainsFunc(m.rules.forKey(c.Key), deletesVersions) {
		return feed.Ignored
	}
	replicas, err := m.replicasOf(ctx, c.Key, c.Version, c.Size)
	for _, r := range replicas {
		if err == nil {
			_, _, err = m.do(ctx, s3client.Request{Method: http.MethodDelete, Key: c.Key, Query: versionQuery(url.Values{}, r.version), Header: m.sourceHeader()})
		}
	}
	if err != nil || !c.Latest {
		return err
	}
	// The remote may now show a version that this bucket no longer has.
	if obj, err := m.stat(ctx, c.Key, ""); err != nil || obj != nil {
		return err
	}
	return m.sendDelete(ctx, c, deletesVersions)
}

// sendReturned handles an older version that has become current again.
func (m *mirror) sendReturned(ctx context.Context, c *metapb.ChangeRow) error {
	if !c.Latest {
		return feed.Ignored
	}
	if c.DeleteMarker {
		return m.sendDelete(ctx, c, (*documents.ReplicationRule).Deletes)
	}
	obj, rule, err := m.covered(ctx, c.Key, object.VersionText(c.Version, c.NullVersion))
	if err != nil {
		return err
	}
	there, err := m.head(ctx, c.Key, "")
	switch {
	case err != nil:
		return err
	case m.wrote(there) && (there.mark.version == string(obj.Row.Version) || there.mark.changed > string(c.Stamp) && there.mark.version > string(obj.Row.Version)):
		return nil
	case there != nil && c.Kind == metapb.ChangeKind_CHANGE_REVEAL && !deletesVersions(rule):
		return feed.Ignored // the remote keeps the version that was removed
	}
	return m.write(ctx, c.Key, obj, rule, there)
}

// sendProperties gives the replicas of a version its tags and lock as they are now.
func (m *mirror) sendProperties(ctx context.Context, c *metapb.ChangeRow) error {
	obj, rule, err := m.covered(ctx, c.Key, object.VersionText(c.Version, c.NullVersion))
	if err != nil {
		return err
	}
	if rule.ReplicaModifications == documents.Disabled && isReplica(m.bucket, c.Key, obj.Row) {
		return feed.Ignored
	}
	if c.Latest {
		there, err := m.head(ctx, c.Key, "")
		switch {
		case err != nil:
			return err
		case m.wrote(there) && there.mark.version == string(obj.Row.Version):
			return m.setProperties(ctx, c.Key, obj, there)
		case m.wrote(there) && there.mark.version > string(obj.Row.Version):
		case inScope(m.worker(), rule, obj.Row): // new tags may have brought it under a rule
			return m.reconcile(ctx, c.Key, obj, rule, there, false)
		}
	}
	replicas, err := m.replicasOf(ctx, c.Key, obj.Row.Version, obj.Size)
	for _, r := range replicas {
		if err == nil {
			err = m.setProperties(ctx, c.Key, obj, r)
		}
	}
	return err
}

func (m *mirror) repair(ctx context.Context, _ int, key string, w *metapb.ReplicationWalk) error {
	obj, err := m.stat(ctx, key, "")
	if err != nil || obj == nil && !w.Delete {
		return err
	}
	var rule *documents.ReplicationRule
	if obj != nil {
		rule = m.rules.match(key, obj.Row)
		inFeed := len(obj.Row.Since) == 0 && object.StampIndex(object.StoredAt(obj.Row)) > w.Id
		if rule == nil || inFeed || !w.Overwrite && !inScope(m.worker(), rule, obj.Row) {
			return nil
		}
	}
	there, err := m.head(ctx, key, "")
	switch {
	case err != nil:
	case obj != nil:
		err = m.reconcile(ctx, key, obj, rule, there, w.Overwrite)
	case there != nil && m.mayDelete(key, there, (*documents.ReplicationRule).Deletes):
		err = m.remove(ctx, key, there)
	}
	if errors.Is(err, errGone) {
		return nil
	}
	return err
}

// reconcile makes the remote's object equal to one that no client has just written. Without
// overwrite, it replaces only older replicas of this bucket.
func (m *mirror) reconcile(ctx context.Context, key string, obj *objects.Object, rule *documents.ReplicationRule, there *replica, overwrite bool) error {
	if there == nil || m.unsendable(obj.Row, rule) != "" {
		return m.write(ctx, key, obj, rule, there)
	}
	same, err := m.sameContent(ctx, key, obj, there)
	if err != nil {
		return err
	}
	replace := overwrite || m.wrote(there) && there.mark.version < string(obj.Row.Version)
	switch {
	case replace && (!same || metadataDifference(obj, there) != "" || m.lacksEncryption(obj, there)):
		return m.write(ctx, key, obj, rule, there)
	case !same:
		m.state.omit(key, "the remote has a different object that is not an older replica; minikv replicate resync overwrites it")
		return nil
	case !replace && !m.wrote(there) && len(obj.Row.Tags) == 0 && obj.Row.Lock == nil && len(obj.Row.Since) == 0:
		return nil // the tags that others have given their copy stay
	}
	return m.setProperties(ctx, key, obj, there)
}

package replication

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/events/feed"
	"minikv/gateway/objects"
	"minikv/gateway/replication/standbyrpc"
	"minikv/internal/client/s3client"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// mirror is the destination that keeps a copy of the bucket on any S3 server. The remote assigns
// its own version ids and times.
//
// Each write is conditional on the object that the mirror last saw at the remote, so a repeated or
// late write does not replace a newer object. A small object with a new key needs only one request,
// because the mirror first assumes that the remote lacks the key.
type mirror struct {
	*link
	// overwrote records for each lane whether its last upload found an object at the remote, or failed
	// without a response. The lane's next upload then begins with a HEAD request.
	overwrote [feed.Lanes]atomic.Bool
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
		// A delete marker that is not the latest version was put back by a restore, and deletes nothing.
		if c.Kind == metapb.ChangeKind_CHANGE_DELETE_MARKER && !c.Latest {
			return feed.Ignored
		}
		err = m.sendDelete(ctx, c, (*bucketconfig.ReplicationRule).Deletes)
	case metapb.ChangeKind_CHANGE_DELETE_VERSION:
		err = m.sendDeleteVersion(ctx, c)
	case metapb.ChangeKind_CHANGE_RESTORE, metapb.ChangeKind_CHANGE_REVEAL:
		if err = m.sendRestoredOrRevealed(ctx, c); err == nil && c.Kind == metapb.ChangeKind_CHANGE_REVEAL {
			err = m.trimMarkers(ctx, c.Key)
		}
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

// statWithRule reads a local version and finds the rule that covers it. It returns feed.Ignored if
// the version is gone or no rule covers it.
func (m *mirror) statWithRule(ctx context.Context, key, version string) (*objects.Object, *bucketconfig.ReplicationRule, error) {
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

// sendObject sends a new version. If the change is about a null version that has since been
// overwritten, sendObject sends the newer object, so that a key that is overwritten constantly
// still reaches the remote.
func (m *mirror) sendObject(ctx context.Context, lane int, c *metapb.ChangeRow) error {
	obj, rule, err := m.statWithRule(ctx, c.Key, object.VersionID(c))
	if err != nil {
		return err
	}
	// A small object that is probably new at the remote is sent conditionally, which saves the HEAD
	// request. If the remote refuses that, its object is examined below.
	probablyNew := !m.mayBeRepeat(c) && !m.overwrote[lane].Load()
	ordinary := obj.Size <= smallMax && markText(obj.Row) == "" && !uncleanPath(c.Key)
	if probablyNew && ordinary {
		if err := m.put(ctx, c.Key, obj, rule, ifAbsent); s3client.Status(err) == 0 {
			m.overwrote[lane].Store(err != nil)
			return err
		}
	}
	there, err := m.headForChange(ctx, c)
	if err != nil {
		return err
	}
	m.overwrote[lane].Store(there != nil)
	upToDate := m.isOwnReplica(there) && there.mark.version >= string(obj.Row.Version)
	if upToDate || m.predatesLostReplica(c, there) || m.isEcho(obj, there) {
		return nil
	}
	return m.write(ctx, c.Key, obj, rule, there)
}

// isOwnReplica reports whether an object at the remote is a replica of this bucket.
func (m *mirror) isOwnReplica(there *remoteObject) bool {
	return there != nil && there.mark.source == m.source
}

// predatesLostReplica reports whether the remote has a replica from a period that this store has
// lost in a rollback, and the change was made before that replica was sent. Such a replica may be
// the only copy of a later write, so only new changes may replace it. A change that was made after
// the worker's turn began counts as new regardless of its time.
func (m *mirror) predatesLostReplica(c *metapb.ChangeRow, there *remoteObject) bool {
	return there != nil && c.TimeMs <= there.mark.lostMs && m.mayBeRepeat(c)
}

// isEcho reports whether obj is the remote's replica, which another tool has copied back into this
// bucket. Sending it again would start a loop.
func (m *mirror) isEcho(obj *objects.Object, there *remoteObject) bool {
	return m.isOwnReplica(there) && markText(obj.Row) == there.Header.Get(markHeader) && there.ETag == objects.RowETag(obj.Row).String() &&
		metadataDifference(obj, there) == ""
}

// write uploads a version on the condition that the key is unchanged at the remote. The argument
// there is the object that was last seen at the remote, or nil if the key had none.
func (m *mirror) write(ctx context.Context, key string, obj *objects.Object, rule *bucketconfig.ReplicationRule, there *remoteObject) error {
	// SeaweedFS reports a directory as an empty object whose ETag satisfies no condition, so this
	// write is unconditional.
	if there != nil && there.Size == 0 && obj.Size == 0 && strings.HasSuffix(key, "/") {
		return m.put(ctx, key, obj, rule, s3client.Condition{})
	}
	if there != nil {
		return m.put(ctx, key, obj, rule, s3client.Condition{ETag: there.ETag})
	}
	return m.put(ctx, key, obj, rule, ifAbsent)
}

var ifAbsent = s3client.Condition{Absent: true}

// put uploads a version with its mark, or counts it as omitted if it cannot be sent.
func (m *mirror) put(ctx context.Context, key string, obj *objects.Object, rule *bucketconfig.ReplicationRule, condition s3client.Condition) error {
	if reason := m.omitReason(obj.Row, rule); reason != "" {
		m.state.omit(key, reason)
		return nil
	}
	if err := m.checkKeyKept(ctx, key); err != nil {
		return err
	}
	u := &upload{link: m.link, key: key, obj: obj, rule: rule, condition: condition}
	if text := formatMark(m.source, obj.Row, m.remote.RemoteBucket, key); marksFit(obj.Row, text, "") {
		u.mark = text
	}
	// S3 has no condition against an upload that undoes a later delete. The turn is therefore checked
	// last, since the worker's next holder may have sent such a delete while this gateway was cut off.
	if now, err := standbyrpc.PositionInTurn(object.WithCaller(ctx, nil), m.meta, m.bucket.Id, m.worker().Name, m.turn); err != nil {
		return outageError{err}
	} else if now != nil && u.mark != "" && marksFit(obj.Row, u.mark, formatPosition(now)) {
		u.position = formatPosition(now)
	}
	done, err := u.run(ctx)
	if err != nil {
		return err
	}
	if err := m.checkKeyStored(ctx, key, int64(obj.Size)); err != nil {
		return err
	}
	m.checkLockStored(ctx, key, obj.Row.Lock, done.ETag)
	if done.Omitted&s3client.Tags != 0 {
		m.addTags(ctx, obj, s3client.Entry{Key: key, ETag: done.ETag})
		return nil
	}
	if len(obj.Row.Tags) == 0 || m.keepsTags.Load() {
		return nil
	}
	// Garage ignores the tags of an upload, so the tags are read back. If the credentials may not read
	// tags, the check is abandoned.
	same, err := m.sameTags(ctx, obj, s3client.Entry{Key: key, ETag: done.ETag})
	if err == nil && !same {
		m.state.omit(key, reasonTagsNotStored)
	}
	m.keepsTags.Store(same || s3client.Status(err) == http.StatusForbidden)
	return nil
}

// addTags tries to set the tags of a replica that the remote has accepted only without them. A
// failure does not block the key's later changes.
func (m *mirror) addTags(ctx context.Context, obj *objects.Object, there s3client.Entry) {
	if stored, _ := m.setTags(ctx, obj, there); !stored {
		m.state.omit(there.Key, reasonTagsNotStored)
	}
}

func (l *link) sourceHeader() http.Header { return http.Header{SourceHeader: {l.source}} }

// sendRestoredOrRevealed handles a change that has made an older version current again, by a
// restore or by the removal of the newest version.
func (m *mirror) sendRestoredOrRevealed(ctx context.Context, c *metapb.ChangeRow) error {
	if !c.Latest {
		return feed.Ignored
	}
	if c.DeleteMarker {
		return m.sendDelete(ctx, c, (*bucketconfig.ReplicationRule).Deletes)
	}
	obj, rule, err := m.statWithRule(ctx, c.Key, object.VersionID(c))
	if err != nil {
		return err
	}
	there, err := m.headForChange(ctx, c)
	if err != nil {
		return err
	}
	if there == nil && deletesVersions(rule) {
		if err := m.uncover(ctx, c.Key, obj); err != nil {
			return err
		}
		there, err = m.headForChange(ctx, c)
		if err != nil {
			return err
		}
	}
	version := string(obj.Row.Version)
	alreadyCurrent := m.isOwnReplica(there) && there.mark.version == version
	superseded := m.isOwnReplica(there) && there.mark.changed > string(c.Stamp) && there.mark.version > version
	switch {
	case alreadyCurrent, superseded, m.predatesLostReplica(c, there):
		return nil
	case there != nil && c.Kind == metapb.ChangeKind_CHANGE_REVEAL && !deletesVersions(rule):
		// The rule does not replicate version deletions, so the remote keeps the removed version as its
		// current object.
		return feed.Ignored
	}
	return m.write(ctx, c.Key, obj, rule, there)
}

// sendProperties copies the current tags and object lock of a version to its replicas.
func (m *mirror) sendProperties(ctx context.Context, c *metapb.ChangeRow) error {
	obj, rule, err := m.statWithRule(ctx, c.Key, object.VersionID(c))
	if err != nil {
		return err
	}
	if rule.ReplicaModifications == bucketconfig.Disabled && isReplica(m.bucket, c.Key, obj.Row) {
		return feed.Ignored
	}
	if c.Latest {
		there, err := m.headForChange(ctx, c)
		switch {
		case err != nil:
			return err
		case m.isOwnReplica(there) && there.mark.version == string(obj.Row.Version):
			return m.setProperties(ctx, c.Key, obj, there)
		case m.predatesLostReplica(c, there), m.isOwnReplica(there) && there.mark.version > string(obj.Row.Version):
		// The remote lacks this version. Its new tags may have made a rule apply to it, so it is sent.
		case inScope(m.worker(), rule, obj.Row):
			return m.reconcile(ctx, c.Key, obj, rule, there, nil)
		}
	}
	replicas, err := m.replicasOf(ctx, c.Key, obj.Row.Version, obj.Size)
	if err != nil {
		return err
	}
	for _, r := range replicas {
		if err := m.setProperties(ctx, c.Key, obj, r); err != nil {
			return err
		}
	}
	return nil
}

func (m *mirror) repair(ctx context.Context, _ int, key string, w *metapb.ReplicationWalk) error {
	obj, err := m.stat(ctx, key, "")
	if err != nil {
		return err
	}
	if obj == nil && !w.Delete {
		return m.noteForeignDelete(ctx, key)
	}
	var rule *bucketconfig.ReplicationRule
	if obj != nil {
		rule = m.rules.match(key, obj.Row)
		// A version that was written after the walk began reaches the remote through the feed.
		inFeed := len(obj.Row.Since) == 0 && object.StampIndex(object.StoredAt(obj.Row)) > w.Id
		if rule == nil || inFeed {
			return nil
		}
		if !w.Overwrite && !inScope(m.worker(), rule, obj.Row) {
			return nil
		}
	}
	there, err := m.head(ctx, key, "")
	switch {
	case err != nil:
	case obj != nil:
		err = m.reconcile(ctx, key, obj, rule, there, w)
	case there != nil:
		err = m.remove(ctx, there, (*bucketconfig.ReplicationRule).Deletes)
	}
	if errors.Is(err, errGone) {
		return nil
	}
	return err
}

// noteForeignDelete counts a key as omitted if it was deleted at the other site of a pair, and the
// remote still has this bucket's replica of it. The replica is not deleted without an operator's
// request, because the deletion may have come from a lifecycle rule, and such deletions are not
// replicated.
func (m *mirror) noteForeignDelete(ctx context.Context, key string) error {
	if m.bucket.Term == 0 && m.bucket.Pair == nil {
		return nil
	}
	q := &metapb.ListVersionsQuery{Bucket: m.bucket.Name, Prefix: key, Limit: 1}
	a, err := m.read(ctx, &metapb.Query{Q: &metapb.Query_ListVersions{ListVersions: q}})
	if err != nil {
		return outageError{err}
	}
	newest := a.GetListVersions().GetEntries()
	asks := (*bucketconfig.ReplicationRule).Deletes
	switch gone := len(newest) == 0 || newest[0].Key != key; {
	// The key has no versions left, so it is unknown at which site they were removed. Without
	// expiration rules, a client must have deleted them.
	case gone && !m.bucket.Expires:
		asks = deletesVersions
	case gone, !newest[0].Row.DeleteMarker, !isFromPeer(newest[0].Row):
		return nil
	}
	there, err := m.head(ctx, key, "")
	if err != nil || !m.isOwnReplica(there) {
		return err
	}
	deletes, err := m.mayDelete(ctx, there, asks)
	if deletes {
		m.state.omit(key, "it was deleted while the bucket was a standby; minikv replicate resync --delete deletes it at the remote")
	}
	return err
}

// isFromPeer reports whether a version came from the other site of a pair. The id of such a version
// is unrelated to the stamp at which it was stored here.
func isFromPeer(row *metapb.ObjectRow) bool {
	return !bytes.Equal(object.WithTerm(row.Version, 0), object.StoredAt(row))
}

// reconcile makes the remote's object equal to an existing local object, as opposed to one that a
// client has just written. Unless the walk w has Overwrite set, it replaces only older replicas of
// this bucket. w may be nil.
func (m *mirror) reconcile(ctx context.Context, key string, obj *objects.Object, rule *bucketconfig.ReplicationRule, there *remoteObject, w *metapb.ReplicationWalk) error {
	if there == nil || m.omitReason(obj.Row, rule) != "" {
		return m.write(ctx, key, obj, rule, there)
	}
	same, err := m.sameContent(ctx, key, obj, there)
	if err == nil && same && w.GetDeep() {
		same, err = m.sameBytes(ctx, key, obj, there.Version)
	}
	if w.GetDeep() && errors.As(err, new(damagedReplicaError)) {
		same, err = false, nil
	}
	if err != nil {
		return err
	}
	olderReplica := m.isOwnReplica(there) && there.mark.lostMs < obj.Row.ModifiedMs && there.mark.version < string(obj.Row.Version)
	replace := w.GetOverwrite() || olderReplica
	noPropertiesToSend := len(obj.Row.Tags) == 0 && obj.Row.Lock == nil && len(obj.Row.Since) == 0
	switch {
	case replace && (!same || metadataDifference(obj, there) != "" || m.lacksEncryption(obj, there)):
		return m.write(ctx, key, obj, rule, there)
	case !same:
		m.state.omit(key, "the remote has a different object that is not an older replica; minikv replicate resync overwrites it")
		return nil
	case !replace && !m.isOwnReplica(there) && noPropertiesToSend:
		// The remote has an equal object that another client wrote, and that object keeps its own tags.
		return nil
	}
	return m.setProperties(ctx, key, obj, there)
}

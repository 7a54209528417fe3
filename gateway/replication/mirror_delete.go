package replication

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/events/feed"
	"minikv/gateway/objects"
	"minikv/gateway/replication/standbyrpc"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// deletionPredicate reports whether a rule replicates a certain kind of deletion.
type deletionPredicate func(*bucketconfig.ReplicationRule) bool

func deletesVersions(rule *bucketconfig.ReplicationRule) bool {
	return rule.DeleteVersions == bucketconfig.Enabled
}

// allRequest reports whether the candidate rules of one key replicate a kind of deletion regardless
// of the object's tags.
func (rules ruleSet) allRequest(asks deletionPredicate) bool {
	return len(rules) > 0 && len(rules[len(rules)-1].Tags) == 0 &&
		!slices.ContainsFunc(rules, func(rule *bucketconfig.ReplicationRule) bool { return !asks(rule) })
}

// mayDelete reports whether the rule that applies to an object at the remote replicates a kind of
// deletion. The source object is gone, so the tags of its replica select the rule. If the tags are
// unknown, all rules that could apply must agree.
func (m *mirror) mayDelete(ctx context.Context, there *remoteObject, asks deletionPredicate) (bool, error) {
	rules := m.rules.forKey(there.Key)
	if all := rules.allRequest(asks); all || !m.isOwnReplica(there) || !slices.ContainsFunc(rules, asks) {
		return all, nil
	}
	tags, err := m.tagsOf(ctx, there.Entry)
	if errors.Is(err, s3client.ErrUnsupported) {
		return false, nil
	}
	rule := rules.match(there.Key, &metapb.ObjectRow{Tags: tags})
	return err == nil && rule != nil && asks(rule), err
}

func (m *mirror) sendDelete(ctx context.Context, c *metapb.ChangeRow, asks deletionPredicate) error {
	if !slices.ContainsFunc(m.rules.forKey(c.Key), asks) {
		return feed.Ignored
	}
	there, err := m.headForChange(ctx, c)
	if err != nil {
		return err
	}
	if there == nil {
		return m.confirmAbsent(ctx, c.Key)
	}
	changedLater := m.isOwnReplica(there) && there.mark.changed > string(c.Stamp)
	if changedLater || m.predatesLostReplica(c, there) {
		return nil
	}
	return m.remove(ctx, there, asks)
}

// confirmAbsent uses a listing to confirm that a key for which HEAD returned 404 does not exist.
// The response to HEAD has no body, so its 404 may have come from a proxy.
func (m *mirror) confirmAbsent(ctx context.Context, key string) error {
	entries, err := m.remoteBucket.List(s3client.ListOptions{Prefix: key, PageSize: 2}).Next(ctx)
	if err == nil && len(entries) > 0 && entries[0].Key == key {
		return errListedButNotFound
	}
	return err
}

var errListedButNotFound = errors.New("the remote lists an object that HEAD does not find")

// remove deletes an object at the remote if its rule replicates that kind of deletion. It deletes a
// version by its id, and the current object on the condition that its ETag is unchanged. It never
// bypasses an object lock.
func (m *mirror) remove(ctx context.Context, there *remoteObject, asks deletionPredicate) error {
	if may, err := m.mayDelete(ctx, there, asks); !may {
		return err
	}
	if err := m.checkTurn(ctx); err != nil {
		return err
	}
	var condition s3client.Condition
	if there.Version == "" {
		condition.ETag = there.ETag
	}
	_, err := m.remoteBucket.Delete(ctx, there.Key, there.Version, condition, m.sourceHeader())
	if code := s3client.Code(err); code == "NoSuchKey" || code == "NoSuchVersion" {
		return nil
	}
	return err
}

// checkTurn must be called between reading the remote and deleting what was read. A gateway that
// was cut off may otherwise delete what the worker's next holder has sent for a later change, such
// as a version that a restore has put back.
func (m *mirror) checkTurn(ctx context.Context) error {
	if _, err := standbyrpc.PositionInTurn(object.WithCaller(ctx, nil), m.meta, m.bucket.Id, m.worker().Name, m.turn); err != nil {
		return outageError{err}
	}
	return nil
}

// sendDeleteVersion replicates the removal of a version, by deleting its replicas, or of a delete
// marker, by deleting a marker at the remote.
func (m *mirror) sendDeleteVersion(ctx context.Context, c *metapb.ChangeRow) error {
	if !slices.ContainsFunc(m.rules.forKey(c.Key), deletesVersions) {
		return feed.Ignored
	}
	if !c.DeleteMarker {
		if err := m.removeReplicas(ctx, c); err != nil {
			return err
		}
	}
	// The newest marker goes first, or trimMarkers would remove an older one in its place.
	if c.DeleteMarker && c.Latest {
		obj, rule, err := m.statWithRule(ctx, c.Key, "")
		if err == nil && deletesVersions(rule) {
			err = m.uncover(ctx, c.Key, obj)
		}
		if err != nil && !errors.Is(err, feed.Ignored) {
			return err
		}
	}
	return m.trimMarkers(ctx, c.Key)
}

// uncover makes the replica of obj current at the remote if only delete markers hide it, so that
// the version need not be sent again. In any other case it does nothing.
func (m *mirror) uncover(ctx context.Context, key string, obj *objects.Object) error {
	err := m.removeMarkersAbove(ctx, key, obj)
	// The remote has no versions, or gives no access to them.
	if errors.Is(err, s3client.ErrUnsupported) || s3client.Status(err) == http.StatusForbidden {
		return nil
	}
	return err
}

func (m *mirror) removeMarkersAbove(ctx context.Context, key string, obj *objects.Object) error {
	all, err := m.versionsOf(ctx, key)
	newest := slices.IndexFunc(all, func(e s3client.Entry) bool { return !e.Marker })
	if err != nil || newest <= 0 {
		return err
	}
	hidden, err := m.head(ctx, key, all[newest].Version)
	if err != nil || !m.isOwnReplica(hidden) || hidden.mark.version != string(obj.Row.Version) {
		return err
	}
	// Without a position, the mark may be that of another object from before a rollback.
	if hidden.Header.Get(positionHeader) == "" {
		if same, err := m.sameContent(ctx, key, obj, hidden); err != nil || !same {
			return err
		}
	}
	if err := m.checkTurn(ctx); err != nil {
		return err
	}
	// A restore may have brought back other tags with the version.
	if err := m.setProperties(ctx, key, obj, hidden); err != nil {
		return err
	}
	for _, marker := range all[:newest] {
		if _, err := m.remoteBucket.Delete(ctx, key, marker.Version, s3client.Condition{}, m.sourceHeader()); err != nil {
			return err
		}
	}
	return nil
}

func (m *mirror) removeReplicas(ctx context.Context, c *metapb.ChangeRow) error {
	replicas, err := m.replicasOf(ctx, c.Key, c.Version, c.Size)
	if err != nil {
		return err
	}
	for _, r := range replicas {
		if err := m.remove(ctx, r, deletesVersions); err != nil {
			return err
		}
	}
	if !c.Latest {
		return nil
	}
	// The removed version was the latest. If the key has no object left here, an older version may
	// have become current at the remote, and must be deleted too.
	if obj, err := m.stat(ctx, c.Key, ""); err != nil || obj != nil {
		return err
	}
	return m.sendDelete(ctx, c, deletesVersions)
}

// trimMarkers removes the oldest delete markers of a key at the remote, until the remote has no
// more markers than this bucket. Markers have no metadata, so they cannot be matched individually.
// The newest marker is kept while it hides a version.
func (m *mirror) trimMarkers(ctx context.Context, key string) error {
	if !m.rules.forKey(key).allRequest(deletesVersions) {
		return nil
	}
	all, err := m.versionsOf(ctx, key)
	if errors.Is(err, s3client.ErrUnsupported) {
		return nil
	}
	markers := slices.DeleteFunc(slices.Clone(all), func(e s3client.Entry) bool { return !e.Marker })
	if err != nil || len(markers) == 0 {
		return err
	}
	keep, err := m.countLocalMarkers(ctx, key)
	if all[0].Marker && len(markers) < len(all) {
		keep = max(keep, 1)
	}
	for i := len(markers) - 1; i >= keep && err == nil; i-- {
		_, err = m.remoteBucket.Delete(ctx, key, markers[i].Version, s3client.Condition{}, m.sourceHeader())
	}
	return err
}

// countLocalMarkers counts the delete markers of a key in the local bucket.
func (m *mirror) countLocalMarkers(ctx context.Context, key string) (n int, err error) {
	q := &metapb.ListVersionsQuery{Bucket: m.bucket.Name, Prefix: key, Limit: keyPageSize}
	for e, err := range metaquery.Versions(ctx, m.read, q) {
		if errs.Is(err, errs.NoSuchBucket) { // the bucket was emptied and deleted
			return 0, nil
		}
		if err != nil {
			return 0, outageError{err}
		}
		if e.Key != key {
			break
		}
		if e.Row.DeleteMarker {
			n++
		}
	}
	return n, nil
}

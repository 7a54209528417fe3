package replication

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/client/s3client"
	"minikv/internal/digest"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func (m *mirror) compare(ctx context.Context, key string, deep bool) (difference, error) {
	obj, err := m.stat(ctx, key, "")
	if err != nil {
		return difference{}, err
	}
	there, err := m.head(ctx, key, "")
	switch {
	case err != nil:
		return difference{}, err
	case obj == nil && there == nil:
		return difference{}, nil
	case obj == nil:
		if deletes, err := m.mayDelete(ctx, there, (*bucketconfig.ReplicationRule).Deletes); !deletes {
			return difference{kind: differenceKept}, err
		}
		return difference{"extra", "only the remote has it"}, nil
	}
	rule := m.rules.match(key, obj.Row)
	if rule == nil {
		return difference{}, nil
	}
	reason := m.omitReason(obj.Row, rule)
	if there == nil {
		return difference{"missing", reason}, nil
	} else if reason != "" {
		return difference{"unreadable", reason}, nil
	}
	d, err := m.compareObjects(ctx, key, obj, there, deep)
	if errors.Is(err, errGone) {
		return difference{"content", "it was changed while it was compared"}, nil
	}
	return d, err
}

func (m *mirror) compareObjects(ctx context.Context, key string, obj *objects.Object, there *remoteObject, deep bool) (difference, error) {
	if int64(obj.Size) != there.Size {
		return difference{"content", fmt.Sprintf("%d bytes here, %d at the remote", obj.Size, there.Size)}, nil
	}
	same := func() (bool, error) { return m.sameContent(ctx, key, obj, there) }
	if deep {
		same = func() (bool, error) { return m.sameBytes(ctx, key, obj, there.Version) }
	}
	if ok, err := same(); err != nil || !ok {
		return difference{"content", "the bytes differ"}, err
	}
	if !deep {
		return difference{}, nil
	}
	if name := metadataDifference(obj, there); name != "" {
		return difference{"metadata", name + " differs"}, nil
	}
	if ok, err := m.sameTags(ctx, obj, there.Entry); err != nil || !ok {
		return difference{"tags", "the tags differ"}, err
	}
	switch lock := obj.Row.Lock; {
	case lacksRetention(lock, there):
		return difference{"lock", "the remote's retention is weaker or shorter"}, nil
	case holdDiffers(lock, there):
		return difference{"lock", "the legal hold differs"}, nil
	case m.lacksEncryption(obj, there):
		return difference{"encryption", "the remote stores it without encryption"}, nil
	}
	return difference{}, nil
}

func (m *mirror) lacksEncryption(obj *objects.Object, there *remoteObject) bool {
	return obj.Row.Seal != nil && !m.remote.AllowUnencrypted && there.Header.Get(headerEncryption) == ""
}

// sameContent reports whether a local object and a remote object have the same data. It compares
// ETags and checksums, and reads both objects if those are inconclusive. Different ETags prove
// nothing, because they depend on the part sizes and the encryption.
func (m *mirror) sameContent(ctx context.Context, key string, obj *objects.Object, there *remoteObject) (bool, error) {
	if int64(obj.Size) != there.Size {
		return false, nil
	}
	if there.ETag == objects.RowETag(obj.Row).String() {
		return true, nil
	}
	sum := objects.DigestChecksum(obj.Row.Checksum)
	if !sum.IsZero() && there.Header.Get(sum.Algorithm.Header()) == sum.String() {
		return true, nil
	}
	// Only checksums of the full object prove a difference, since they do not depend on part sizes.
	bothFullObject := sum.Type == digest.FullObject && there.Header.Get(s3.HeaderChecksumType) == sum.Type.String()
	if bothFullObject && there.Header.Get(sum.Algorithm.Header()) != "" {
		return false, nil
	}
	return m.sameBytes(ctx, key, obj, there.Version)
}

// sameBytes reports whether a local object and a version of its key at the remote have the same
// data. It reads both completely.
func (l *link) sameBytes(ctx context.Context, key string, obj *objects.Object, version string) (bool, error) {
	leave, err := l.limits.acquireStream(ctx)
	if err != nil {
		return false, err
	}
	defer leave()
	ours, err := l.digestOf(ctx, key, obj)
	if err != nil {
		return false, err
	}
	get := s3client.Request{Method: http.MethodGet, Bucket: l.remoteBucket.Name, Key: key, Query: s3client.VersionQuery("", version)}
	resp, err := l.remoteBucket.Client.Send(ctx, get)
	status := s3client.Status(err)
	unavailable := status == http.StatusServiceUnavailable && !s3client.Throttled(err)
	if isAborted(err) || status == http.StatusInternalServerError || unavailable {
		return false, damagedReplicaError{err}
	}
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	theirs := sha256.New()
	_, err = io.Copy(theirs, &pacedBody{ctx: ctx, limits: l.limits, source: io.LimitReader(resp.Body, int64(obj.Size)+1)})
	if isAborted(err) {
		err = damagedReplicaError{err}
	}
	return bytes.Equal(ours, theirs.Sum(nil)), err
}

// isAborted reports whether a server has aborted its response, as it does when it finds that the
// data is damaged. If the damage is near the start, not even the header may have been sent.
func isAborted(err error) bool {
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF)
}

// damagedReplicaError wraps the error of a remote that has an object but fails to return its data.
type damagedReplicaError struct{ error }

func (e damagedReplicaError) Unwrap() error { return e.error }

// digestOf reads a local object and returns its SHA-256.
func (l *link) digestOf(ctx context.Context, key string, obj *objects.Object) ([]byte, error) {
	r, err := l.open(ctx, key, obj, 0, obj.Size)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	h := sha256.New()
	if _, err := r.WriteTo(h); err != nil {
		return nil, fmt.Errorf("cannot read the object: %w", err)
	}
	return h.Sum(nil), nil
}

// metadataDifference returns the name of a header that differs between a local object and a remote
// object, or "" if none does. It ignores the marks and the storage class, which the remote may
// choose itself.
func metadataDifference(obj *objects.Object, there *remoteObject) string {
	h := there.Header.Clone()
	h.Del(headerClass)
	h.Del(markHeader)
	h.Del(positionHeader)
	parsed, err := s3.ParseMetadata(h)
	if err != nil {
		return "the metadata"
	}
	ours, theirs := headersOf(objects.MetadataOf(obj.Row.Attributes)), headersOf(parsed)
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(ours)), slices.Sorted(maps.Keys(theirs))) {
		if name != markHeader && name != positionHeader && !slices.Equal(ours[name], theirs[name]) {
			return name
		}
	}
	return ""
}

func headersOf(m s3.Metadata) http.Header {
	h := http.Header{}
	m.StorageClass = ""
	m.SetHeader(h)
	return h
}

// tagsOf reads the tags of an object at the remote.
func (m *mirror) tagsOf(ctx context.Context, there s3client.Entry) (pairs []*metapb.Pair, err error) {
	tags, err := m.remoteBucket.Properties(there, nil).Tags(ctx)
	for _, t := range tags {
		pairs = append(pairs, &metapb.Pair{Name: t.Key, Value: t.Value})
	}
	return pairs, err
}

func (m *mirror) sameTags(ctx context.Context, obj *objects.Object, there s3client.Entry) (bool, error) {
	theirs, err := m.tagsOf(ctx, there)
	if errors.Is(err, s3client.ErrUnsupported) {
		err = nil
	}
	return maps.Equal(object.Names(theirs), object.Names(obj.Row.Tags)), err
}

// lacksRetention reports whether a replica's retention is weaker or shorter than that of its
// source. A stronger retention is accepted, because reducing it would require a bypass.
func lacksRetention(lock *metapb.Lock, there *remoteObject) bool {
	if !retentionActive(lock) {
		return false
	}
	mode, until := retentionOf(there)
	return mode < lock.Mode || until/1000 < lock.UntilMs/1000 // some servers store only whole seconds
}

func retentionOf(there *remoteObject) (mode uint32, untilMs int64) {
	for _, mode = range []uint32{object.Compliance, object.Governance} {
		until, err := time.Parse(time.RFC3339Nano, there.Header.Get(headerLockUntil))
		if err == nil && there.Header.Get(headerLockMode) == s3.LockModeName(mode) {
			return mode, until.UnixMilli()
		}
	}
	return 0, 0
}

// holdDiffers reports whether a replica's legal hold differs from that of its source. It ignores
// the remote's hold if the source has never had one set.
func holdDiffers(lock *metapb.Lock, there *remoteObject) bool {
	return lock.GetHold() != 0 && (lock.Hold == object.HoldOn) != (there.Header.Get(headerLockHold) == s3.LockHoldName(object.HoldOn))
}

const reasonTagsNotStored = "the remote does not store its tags"

// setProperties copies the tags and the object lock of obj to its replica. It reads them back
// afterward, because S3 confirms these changes only with a status code.
func (m *mirror) setProperties(ctx context.Context, key string, obj *objects.Object, there *remoteObject) error {
	same, err := m.sameTags(ctx, obj, there.Entry)
	if err != nil {
		return err
	}
	if !same {
		stored, err := m.setTags(ctx, obj, there.Entry)
		if err != nil && !errors.Is(err, s3client.ErrUnsupported) {
			return err
		}
		// If the remote does not store tags, the object counts as omitted, so that the key's later
		// changes are not blocked.
		if err != nil || !stored {
			m.state.omit(key, reasonTagsNotStored)
		}
	}
	return m.setLock(ctx, key, obj.Row.Lock, there)
}

// setTags copies the tags of obj to its replica, and reports whether the replica then shows them.
func (m *mirror) setTags(ctx context.Context, obj *objects.Object, there s3client.Entry) (stored bool, err error) {
	var tags []s3client.Tag
	for _, t := range obj.Row.Tags {
		tags = append(tags, s3client.Tag{Key: t.Name, Value: t.Value})
	}
	if err := m.remoteBucket.Properties(there, m.sourceHeader()).SetTags(ctx, tags); err != nil {
		return false, err
	}
	return m.sameTags(ctx, obj, there)
}

// setLock gives a replica the retention and the legal hold of its source, and fails if the replica
// then does not show them.
func (m *mirror) setLock(ctx context.Context, key string, lock *metapb.Lock, there *remoteObject) error {
	if !lacksRetention(lock, there) && !holdDiffers(lock, there) {
		return nil
	}
	properties := m.remoteBucket.Properties(there.Entry, m.sourceHeader())
	if lacksRetention(lock, there) {
		retention := s3client.Retention{Mode: s3.LockModeName(lock.Mode), Until: time.UnixMilli(lock.UntilMs)}
		if err := properties.SetRetention(ctx, retention, false); err != nil {
			return err
		}
	}
	if holdDiffers(lock, there) {
		if err := properties.SetLegalHold(ctx, lock.Hold == object.HoldOn); err != nil {
			return err
		}
	}
	after, err := m.head(ctx, key, there.Version)
	if err != nil {
		return err
	}
	if after != nil && (lacksRetention(lock, after) || holdDiffers(lock, after)) {
		return invalid("the remote does not show the retention or the legal hold that it has accepted; its credentials need s3:GetObjectRetention and s3:GetObjectLegalHold")
	}
	return nil
}

// checkLockStored counts a key as omitted if the remote has ignored the lock in its upload. If the
// credentials may not read locks, the check is abandoned.
func (m *mirror) checkLockStored(ctx context.Context, key string, lock *metapb.Lock, etag string) {
	isLocked := retentionActive(lock) || lock.GetHold() == object.HoldOn
	if !isLocked || m.keepsLocks.Load() {
		return
	}
	there, err := m.head(ctx, key, "")
	if err != nil || there == nil || there.ETag != etag {
		return // The next locked object is checked instead.
	}
	properties := m.remoteBucket.Properties(there.Entry, nil)
	switch {
	case lacksRetention(lock, there):
		_, err = properties.Retention(ctx)
	case holdDiffers(lock, there) && lock.Hold == object.HoldOn:
		_, err = properties.LegalHold(ctx)
	default:
		m.keepsLocks.Store(true)
		return
	}
	if s3client.Status(err) == http.StatusForbidden {
		m.keepsLocks.Store(true)
		return
	}
	m.state.omit(key, "the remote has ignored its retention or legal hold; minikv replicate resync sets them again")
}

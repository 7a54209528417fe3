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
	"net/url"
	"slices"
	"time"

	"minikv/gateway/documents"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/object"
	"minikv/internal/s3client"
	"minikv/proto/metapb"
)

func (m *mirror) compare(ctx context.Context, key string, deep bool) (difference, error) {
	obj, err := m.stat(ctx, key, "")
	if err != nil {
		return difference{}, err
	}
	there, err := m.head(ctx, key, "")
	switch {
	case err != nil || obj == nil && there == nil:
		return difference{}, err
	case obj == nil && m.mayDelete(key, there, (*documents.ReplicationRule).Deletes):
		return difference{"extra", "only the remote has it"}, nil
	case obj == nil:
		return difference{kind: kept}, nil
	}
	rule := m.rules.match(key, obj.Row)
	if rule == nil {
		return difference{}, nil
	}
	if reason := m.unsendable(obj.Row, rule); there == nil {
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

func (m *mirror) compareObjects(ctx context.Context, key string, obj *objects.Object, there *replica, deep bool) (difference, error) {
	if obj.Size != there.size {
		return difference{"content", fmt.Sprintf("%d bytes here, %d at the remote", obj.Size, there.size)}, nil
	}
	same := m.sameContent
	if deep {
		same = m.sameBytes
	}
	if ok, err := same(ctx, key, obj, there); err != nil || !ok {
		return difference{"content", "the bytes differ"}, err
	}
	if !deep {
		return difference{}, nil
	}
	if name := metadataDifference(obj, there); name != "" {
		return difference{"metadata", name + " differs"}, nil
	}
	if ok, err := m.sameTags(ctx, key, obj, there); err != nil || !ok {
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

func (m *mirror) lacksEncryption(obj *objects.Object, there *replica) bool {
	return obj.Row.Seal != nil && !m.remote.AllowUnencrypted && there.header.Get(headerEncryption) == ""
}

// sameContent compares by ETag or checksum, and else reads both objects. Different ETags prove
// nothing: they depend on the parts and on the encryption.
func (m *mirror) sameContent(ctx context.Context, key string, obj *objects.Object, there *replica) (bool, error) {
	if obj.Size != there.size {
		return false, nil
	}
	if there.etag == objects.RowETag(obj.Row).String() {
		return true, nil
	}
	if sum := objects.DigestChecksum(obj.Row.Checksum); !sum.IsZero() && there.header.Get(sum.Algorithm.Header()) == sum.String() {
		return true, nil
	} else if sum.Type == digest.FullObject && there.header.Get(s3.HeaderChecksumType) == sum.Type.String() && there.header.Get(sum.Algorithm.Header()) != "" {
		return false, nil
	}
	return m.sameBytes(ctx, key, obj, there)
}

func (m *mirror) sameBytes(ctx context.Context, key string, obj *objects.Object, there *replica) (bool, error) {
	leave, err := m.limits.enter(ctx)
	if err != nil {
		return false, err
	}
	defer leave()
	r, err := m.open(ctx, key, obj, 0, obj.Size)
	if err != nil {
		return false, err
	}
	ours, theirs := sha256.New(), sha256.New()
	_, err = r.WriteTo(ours)
	if r.Close(); err != nil {
		return false, fmt.Errorf("cannot read the object: %w", err)
	}
	resp, err := m.request(ctx, s3client.Request{Method: http.MethodGet, Key: key, Query: versionQuery(url.Values{}, there.version)})
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(theirs, &pacedBody{ctx: ctx, limits: m.limits, source: io.LimitReader(resp.Body, int64(obj.Size)+1)})
	return bytes.Equal(ours.Sum(nil), theirs.Sum(nil)), err
}

// metadataDifference returns the name of a header that differs. The storage class is the remote's
// own matter.
func metadataDifference(obj *objects.Object, there *replica) string {
	h := there.header.Clone()
	h.Del(headerClass)
	h.Del(markHeader)
	parsed, err := s3.ParseMetadata(h)
	if err != nil {
		return "the metadata"
	}
	ours, theirs := headersOf(objects.MetadataOf(obj.Row.Attributes)), headersOf(parsed)
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(ours)), slices.Sorted(maps.Keys(theirs))) {
		if name != markHeader && !slices.Equal(ours[name], theirs[name]) {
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

func (m *mirror) sameTags(ctx context.Context, key string, obj *objects.Object, there *replica) (bool, error) {
	var answer struct {
		Tags []s3.Tag `xml:"TagSet>Tag"`
	}
	err := m.get(ctx, s3client.Request{Method: http.MethodGet, Key: key, Query: versionQuery(url.Values{"tagging": {""}}, there.version)}, &answer)
	if s3client.Status(err) == http.StatusNotImplemented || s3client.Code(err) == "NoSuchTagSet" {
		err = nil
	}
	theirs := map[string]string{}
	for _, t := range answer.Tags {
		theirs[t.Key] = t.Value
	}
	return maps.Equal(theirs, object.Names(obj.Row.Tags)), err
}

// lacksRetention reports whether a replica is retained less than its source. It may be retained
// more: shortening that would take a bypass.
func lacksRetention(lock *metapb.Lock, there *replica) bool {
	if !retained(lock) {
		return false
	}
	mode, until := retentionOf(there)
	return mode < lock.Mode || until/1000 < lock.UntilMs/1000 // some servers keep only seconds
}

func retentionOf(there *replica) (mode uint32, untilMs int64) {
	for _, mode = range []uint32{object.Compliance, object.Governance} {
		until, err := time.Parse(time.RFC3339Nano, there.header.Get(headerLockUntil))
		if err == nil && there.header.Get(headerLockMode) == s3.LockModeName(mode) {
			return mode, until.UnixMilli()
		}
	}
	return 0, 0
}

// holdDiffers ignores a hold that was only ever set at the remote.
func holdDiffers(lock *metapb.Lock, there *replica) bool {
	return lock.GetHold() != 0 && (lock.Hold == object.HoldOn) != (there.header.Get(headerLockHold) == s3.LockHoldName(object.HoldOn))
}

// setProperties gives a replica the tags and the lock of its source.
func (m *mirror) setProperties(ctx context.Context, key string, obj *objects.Object, there *replica) error {
	set := func(method, subresource string, body []byte) error {
		query := versionQuery(url.Values{subresource: {""}}, there.version)
		_, _, err := m.do(ctx, s3client.Request{Method: method, Key: key, Query: query, Header: m.sourceHeader(), Body: string(body)})
		return err
	}
	same, err := m.sameTags(ctx, key, obj, there)
	if err == nil && !same && len(obj.Row.Tags) == 0 {
		err = set(http.MethodDelete, "tagging", nil)
	} else if err == nil && !same {
		var tags []s3.Tag
		for _, t := range obj.Row.Tags {
			tags = append(tags, s3.Tag{Key: t.Name, Value: t.Value})
		}
		err = set(http.MethodPut, "tagging", s3.AppendTagging(nil, tags))
	}
	lock := obj.Row.Lock
	if err == nil && lacksRetention(lock, there) {
		err = set(http.MethodPut, "retention", s3.AppendRetention(nil, s3.ObjectLock{Mode: lock.Mode, UntilMS: lock.UntilMs}))
	}
	if err == nil && holdDiffers(lock, there) {
		err = set(http.MethodPut, "legal-hold", s3.AppendLegalHold(nil, s3.ObjectLock{Hold: lock.Hold}))
	}
	return err
}

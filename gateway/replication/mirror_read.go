package replication

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// remoteObject is an object at the remote, with its parsed mark. Its Version is empty if it was
// requested as the current object.
type remoteObject struct {
	*s3client.Object
	mark mark
}

// head reads the metadata of an object at the remote, and returns nil if there is none. If the
// object is a replica from a log position that this store has lost in a rollback, head sets
// mark.lostMs.
func (m *mirror) head(ctx context.Context, key, version string) (*remoteObject, error) {
	o, err := m.remoteBucket.Stat(ctx, key, version, 0)
	if o != nil && version == "" {
		err = m.checkKeyStored(ctx, key, o.Size)
	}
	if o == nil || err != nil {
		return nil, err
	}
	there := &remoteObject{o, parseMark(o.Header.Get(markHeader), m.remote.RemoteBucket, key)}
	if position, sentMs := parsePosition(o.Header.Get(positionHeader)); position != nil && m.isOwnReplica(there) {
		a, err := m.query(ctx, &metapb.ReplicationQuery{Positions: []*metapb.LogPosition{position}})
		if err != nil {
			return nil, outageError{err}
		}
		if a.Lost {
			there.mark = mark{source: m.source, lostMs: sentMs}
		}
	}
	return there, nil
}

// headForChange is like head for the key of a change. A mark without a position cannot reveal a
// rollback of this store. If such a mark is newer than the change, it is therefore trusted only if
// that is possible without a rollback: the replica is a copy of the current local object, or an
// earlier turn of the worker sent it after the change was made.
func (m *mirror) headForChange(ctx context.Context, c *metapb.ChangeRow) (*remoteObject, error) {
	there, err := m.head(ctx, c.Key, "")
	if err != nil || !m.isOwnReplica(there) || there.Header.Get(positionHeader) != "" || there.mark.changed < string(c.Stamp) {
		return there, err
	}
	if m.mayBeRepeat(c) && (there.Modified.IsZero() || there.Modified.Add(modifiedSlack).UnixMilli() >= c.TimeMs) {
		return there, nil
	}
	obj, err := m.stat(ctx, c.Key, "")
	same := obj != nil && string(obj.Row.Version) == there.mark.version
	if err == nil && same {
		same, err = m.sameContent(ctx, c.Key, obj, there)
	}
	if !same {
		there.mark = mark{source: m.source}
	}
	return there, err
}

// modifiedSlack compensates for Last-Modified being truncated to whole seconds.
const modifiedSlack = time.Second

// mayBeRepeat reports whether a change is older than the current turn, so that an earlier holder of
// the worker may already have sent it.
func (m *mirror) mayBeRepeat(c *metapb.ChangeRow) bool { return object.StampIndex(c.Stamp) <= m.turn }

// uncleanPath reports whether a server that stores objects as files may confuse a key with another
// key or a directory. Such a key has a backslash, a trailing slash, or a segment that is empty, "."
// or "..".
func uncleanPath(key string) bool {
	key = "/" + key + "/"
	return strings.Contains(key, "//") || strings.Contains(key, "/./") || strings.Contains(key, "/../") || strings.Contains(key, `\`)
}

// checkKeyKept refuses a key with a leading slash for MinIO, which would store it under another
// name. A minikv bucket with that rule refuses the upload itself.
func (m *mirror) checkKeyKept(ctx context.Context, key string) error {
	if !object.HasLeadingSlash(key) {
		return nil
	}
	query := url.Values{"prefix": {m.rules.prefix()}, "max-keys": {"1"}}
	q := s3client.Request{Method: http.MethodGet, Bucket: m.remoteBucket.Name, Query: query}
	return withDeadline(ctx, &q, func(ctx context.Context) error {
		resp, err := m.remoteBucket.Client.Send(ctx, q)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if strings.HasPrefix(resp.Header.Get("Server"), "MinIO") {
			return invalid("the remote takes this key for another one; rename it so that it does not begin with a slash")
		}
		return nil
	})
}

// checkKeyStored guards against a remote that has responded for a different key than the requested
// one. For a key that is an unclean path, it returns an error unless the remote lists exactly that
// key with the given size. It exempts empty folder markers, which servers need not list and which
// hold no data.
func (m *mirror) checkKeyStored(ctx context.Context, key string, size int64) error {
	if !uncleanPath(key) {
		return nil
	}
	isFolderMarker := size == 0 && !uncleanPath(strings.TrimSuffix(key, "/"))
	if isFolderMarker {
		return nil
	}
	// The page size is 2, because with a page size of 1, MinIO looks the prefix up as an object and
	// echoes it as the key.
	entries, err := m.remoteBucket.List(s3client.ListOptions{Prefix: key, PageSize: 2}).Next(ctx)
	switch {
	case err != nil:
		return err
	case len(entries) == 0 || entries[0].Key != key:
		return invalid(`the remote takes this key for another one; rename it so that it has no backslash, no final slash, and no empty, "." or ".." segment`)
	case entries[0].Size != size:
		return invalid("the remote keeps %d of the %d bytes under this key; rename it so that it does not end with a slash", entries[0].Size, size)
	}
	return nil
}

// replicasOf returns the versions at the remote whose marks identify them as replicas of a local
// version.
func (m *mirror) replicasOf(ctx context.Context, key string, version []byte, size uint64) (found []*remoteObject, err error) {
	versions, err := m.versionsOf(ctx, key)
	if errors.Is(err, s3client.ErrUnsupported) {
		versions, err = []s3client.Entry{{Size: int64(size)}}, nil
	}
	for _, v := range versions {
		if v.Marker || v.Size != int64(size) {
			continue
		}
		there, err := m.head(ctx, key, v.Version)
		if err == nil && there == nil && v.Key != "" {
			err = errListedButNotFound
		}
		if err != nil {
			return nil, err
		}
		if m.isOwnReplica(there) && there.mark.version == string(version) {
			found = append(found, there)
		}
	}
	return found, err
}

// versionsOf returns the versions and delete markers of a key at the remote, newest first.
func (m *mirror) versionsOf(ctx context.Context, key string) (all []s3client.Entry, err error) {
	for e, err := range m.remoteBucket.Versions(s3client.ListOptions{Prefix: key}).All(ctx) {
		if err != nil {
			return nil, err
		}
		if e.Key != key { // a key sorts before all other keys that have it as a prefix
			break
		}
		all = append(all, e)
	}
	return all, nil
}

// tryList lists one object under the rules' common prefix at the remote, and returns only the
// error.
func (l *link) tryList(ctx context.Context, h http.Header) error {
	_, err := l.remoteBucket.List(s3client.ListOptions{Prefix: l.rules.prefix(), PageSize: 1, Header: h}).Page(ctx)
	return err
}

// page lists one page of the local bucket and one of the remote, and merges them up to the last key
// that both pages cover.
func (m *mirror) page(ctx context.Context, after string, quick bool) (keyPage, error) {
	here, err := m.objects.List(object.WithCaller(ctx, nil), m.ask(iam.ListBucket, ""), &metapb.ListObjectsQuery{
		Prefix: m.rules.prefix(), After: after, Limit: pageSize,
	})
	if err != nil {
		return keyPage{}, err
	}
	if string(here.Bucket.Id) != string(m.bucket.Id) {
		return keyPage{}, errs.E("replication.page", errs.NoSuchBucket, "the bucket %s was deleted", m.bucket.Name)
	}
	listing := m.remoteBucket.List(s3client.ListOptions{Prefix: m.rules.prefix(), After: after, PageSize: pageSize})
	there, err := listing.Next(ctx)
	if err != nil {
		return keyPage{}, err
	}
	// Past the end of a truncated listing, a key would wrongly seem to be missing on that side.
	truncated := listing.More()
	p := keyPage{done: !here.Truncated && !truncated}
	if here.Truncated {
		p.last = here.Entries[len(here.Entries)-1].Key
	}
	if truncated && (p.last == "" || there[len(there)-1].Key < p.last) {
		p.last = there[len(there)-1].Key
	}
	if !p.done && p.last <= after {
		return keyPage{}, errors.New("the remote does not list its keys in order")
	}
	within := func(key string) bool { return key > after && (p.done || key <= p.last) && len(m.rules.forKey(key)) > 0 }
	// The local keys are removed from extra, which leaves those that only the remote has.
	extra := map[string]s3client.Entry{}
	for _, e := range there {
		if within(e.Key) {
			extra[e.Key] = e
		}
	}
	for _, e := range here.Entries {
		twin, found := extra[e.Key]
		delete(extra, e.Key)
		if !within(e.Key) || m.rules.match(e.Key, e.Row) == nil {
			continue
		}
		p.examined++
		looksEqual := quick && found && twin.Size == int64(e.Row.Size) && twin.ETag == objects.RowETag(e.Row).String()
		if !looksEqual {
			p.keys = append(p.keys, e.Key)
		}
	}
	for key := range extra {
		p.keys = append(p.keys, key)
	}
	p.examined += len(extra)
	slices.Sort(p.keys)
	return p, nil
}

package target

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/certs"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
)

// connections is the number of idle connections to keep, enough for the readers of a restore.
const connections = 16

// bucket is a Target in an S3 bucket. If the bucket is versioned, a file is the oldest version of
// its key, and delete markers do not count. Object lock lets an intruder add versions and delete
// markers, but neither hides a file.
type bucket struct {
	Location
	http *http.Client
	s3   *s3client.Bucket
	// unversioned is set if the server cannot list versions.
	unversioned atomic.Bool
	versioned   atomic.Bool // it has listed them
	// unsteadyAt is when a read last failed for another cause than its file, in Unix nanoseconds.
	unsteadyAt atomic.Int64
	unreadable sync.Map // the names of the files in which a read has found an unreadable place

	mu       sync.Mutex
	versions map[string][]string // the versions and delete markers of each file; its own comes last
}

func openBucket(ctx context.Context, l Location, a Access) (Target, error) {
	trusted, err := certs.SystemPoolWith(a.CA)
	if err != nil {
		return nil, errs.E("", errs.Invalid, "backup.ca: %v", err)
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: trusted}
	b := &bucket{Location: l, http: s3client.NewHTTP(config, connections), versions: map[string][]string{}}
	if a.Dial != nil {
		b.http = s3client.NewDirectHTTP(config, connections, a.Dial)
	}
	keys := s3client.Static(a.AccessKey, a.SecretKey, "")
	client, err := s3client.Open(ctx, s3client.Config{URL: l.Server, HTTP: s3client.WithExactKeys(b.http.Do), Credentials: keys})
	if err != nil {
		b.Close()
		return nil, b.explain("open", "", err)
	}
	b.s3 = &s3client.Bucket{Client: client, Name: l.Bucket, Around: client.Retrying}
	return b, nil
}

func (b *bucket) Close() { b.http.CloseIdleConnections() }

// explain names the action that has failed, and gives its error a kind.
func (b *bucket) explain(action, name string, err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	kind, advice := errs.Unavailable, ""
	switch status := s3client.Status(err); {
	case status == http.StatusInsufficientStorage, strings.Contains(s3client.Code(err), "Quota"):
		kind = errs.StorageFull
	case status == http.StatusNotImplemented:
		kind = errs.Unsupported
	case status == http.StatusForbidden:
		kind, advice = errs.AccessDenied, "; check backup.access-key and backup.secret-key, and their permissions"
	case status >= 300 && status < 500 && !s3client.Temporary(err):
		kind = errs.InvalidRequest
	}
	return errs.E("", kind, "cannot %s %s: %v%s", action, strings.TrimSuffix(b.String()+"/"+name, "/"), err, advice)
}

// versionsOf returns the version ids of a file, or one empty id if it has none.
func (b *bucket) versionsOf(name string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if ids := b.versions[name]; len(ids) > 1 || (len(ids) == 1 && ids[0] != "null") {
		return ids
	}
	return []string{""}
}

func (b *bucket) versionOf(name string) string {
	ids := b.versionsOf(name)
	return ids[len(ids)-1]
}

func (b *bucket) Create(ctx context.Context, name string, data []byte) error {
	return b.create(ctx, name, data, nil)
}

// CreateExclusive sends the condition as a plain header. With Upload.Condition, the client would
// imitate it for servers that lack it, which is not atomic.
func (b *bucket) CreateExclusive(ctx context.Context, name string, data []byte) error {
	return b.create(ctx, name, data, http.Header{"If-None-Match": {"*"}})
}

func (b *bucket) create(ctx context.Context, name string, data []byte, h http.Header) error {
	sum := md5.Sum(data)
	done, err := b.s3.Upload(ctx, &s3client.Upload{
		Key: b.Prefix + name, Header: h, Size: int64(len(data)), Tries: s3client.AttemptsMax,
		Digests: http.Header{"Content-Md5": {base64.StdEncoding.EncodeToString(sum[:])}},
		Data: func(_ context.Context, _, _ int64, send func(io.Reader) error) error {
			// Unlike a bytes.Reader, this one is detached from a failed request, so data can be reused.
			return send(io.MultiReader(bytes.NewReader(data)))
		},
	})
	switch {
	case s3client.Status(err) == http.StatusPreconditionFailed, s3client.Code(err) == "ConditionalRequestConflict":
		return ErrExists
	case err != nil:
		return b.explain("write", name, err)
	case done.Version == "" || b.unversioned.Load():
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.versions[name] = append([]string{done.Version}, b.versions[name]...)
	return nil
}

func isMissing(err error) bool {
	return s3client.Code(err) == "NoSuchKey" || s3client.Code(err) == "NoSuchVersion"
}

func (b *bucket) List(ctx context.Context, folder string) (map[string]int64, error) {
	o := s3client.ListOptions{Prefix: b.Prefix + strings.TrimPrefix(folder+"/", "/")}
	if !b.unversioned.Load() {
		files, err := b.collect(ctx, b.s3.Versions(o))
		if err == nil {
			b.versioned.Store(true)
		}
		if b.versioned.Load() || !errors.Is(err, s3client.ErrUnsupported) {
			return files, b.explain("list the versions in", folder, err)
		}
		b.unversioned.Store(true)
	}
	files, err := b.collect(ctx, b.s3.List(o))
	return files, b.explain("list", folder, err)
}

// collect reads a listing, in which the versions of a key are newest first, and remembers their
// ids.
func (b *bucket) collect(ctx context.Context, listing *s3client.Listing) (map[string]int64, error) {
	files, versions := map[string]int64{}, map[string][]string{}
	for e, err := range listing.All(ctx) {
		if err != nil {
			return nil, err
		}
		switch name := strings.TrimPrefix(e.Key, b.Prefix); {
		case strings.HasSuffix(e.Key, "/"): // a folder marker
		case e.Marker:
			versions[name] = append([]string{e.Version}, versions[name]...)
		default:
			files[name], versions[name] = e.Size, append(versions[name], e.Version)
		}
	}
	maps.DeleteFunc(versions, func(name string, _ []string) bool {
		_, exists := files[name]
		return !exists
	})
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.Copy(b.versions, versions)
	return files, nil
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	for _, version := range b.versionsOf(name) {
		_, err := b.s3.Delete(ctx, b.Prefix+name, version, s3client.Condition{}, nil)
		switch {
		case err == nil, isMissing(err):
		case isRefusal(err) && b.lockedAt(ctx, name, version, time.Now().Add(-clockSkewMax)):
			return ErrLocked
		default:
			return b.explain("delete", name, err)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.versions, name)
	return nil
}

// clockSkewMax is how long after the end of a retention period a server may still enforce it.
const clockSkewMax = 24 * time.Hour

// isRefusal reports whether object lock may be the cause of err. AWS responds with 403, and MinIO
// with 400.
func isRefusal(err error) bool {
	return s3client.Status(err) == http.StatusForbidden || s3client.Status(err) == http.StatusBadRequest
}

func (b *bucket) properties(name, version string) s3client.Properties {
	return b.s3.Properties(s3client.Entry{Key: b.Prefix + name, Version: version}, nil)
}

func (b *bucket) lockedAt(ctx context.Context, name, version string, t time.Time) bool {
	r, err := b.properties(name, version).Retention(ctx)
	return err == nil && r.Until.After(t)
}

const compliance = "COMPLIANCE"

// lockExcessDays limits how far a bucket's GOVERNANCE retention, which its owner can end, extends a
// lock that nobody can end.
const lockExcessDays = 90

func (b *bucket) Lock(ctx context.Context, name string, until time.Time) error {
	p := b.properties(name, b.versionOf(name))
	err := p.SetRetention(ctx, s3client.Retention{Mode: compliance, Until: until}, false)
	if !isRefusal(err) {
		return b.explain("lock", name, err)
	}
	switch has, readErr := p.Retention(ctx); {
	case readErr != nil:
	case has.Mode == compliance && !has.Until.Before(until):
		return nil
	case has.Mode == "GOVERNANCE":
		return b.replaceGovernance(ctx, name, has.Until, until)
	}
	return b.explain("lock", name, err)
}

// replaceGovernance locks a file that has a GOVERNANCE retention, without shortening that.
func (b *bucket) replaceGovernance(ctx context.Context, name string, has, until time.Time) error {
	if has.After(until.AddDate(0, 0, lockExcessDays)) {
		return governanceError("nobody could delete %s/%s until %s. Shorten or remove that default, or raise backup.lock",
			b, name, has.UTC().Format(time.DateOnly))
	}
	if has.After(until) {
		until = has.Add(time.Second).Truncate(time.Second) // the server may have rounded it down
	}
	p := b.properties(name, b.versionOf(name))
	lock := s3client.Retention{Mode: compliance, Until: until}
	err := p.SetRetention(ctx, lock, false)
	if isRefusal(err) { // some servers take any change of the mode for a bypass
		err = p.SetRetention(ctx, lock, true)
	}
	if isRefusal(err) {
		return governanceError("remove that default, or allow s3:PutObjectRetention and s3:BypassGovernanceRetention (%v)", err)
	}
	return b.explain("lock", name, err)
}

func governanceError(format string, args ...any) error {
	msg := "backup.lock cannot replace the bucket's default GOVERNANCE retention: " + fmt.Sprintf(format, args...)
	return &errs.Error{Kind: errs.InvalidRequest, Msg: msg, Cause: ErrGovernance}
}

func (b *bucket) LockedUntil(ctx context.Context, name string) (time.Time, error) {
	r, err := b.properties(name, b.versionOf(name)).Retention(ctx)
	switch {
	case isMissing(err), isRefusal(err), errors.Is(err, s3client.ErrUnsupported):
		return time.Time{}, nil
	case err != nil:
		return time.Time{}, b.explain("read the lock of", name, err)
	case r.Mode != compliance:
		return time.Time{}, nil
	}
	return r.Until, nil
}

package origin

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// ignoreAbsent converts the error from reading a subresource, such as tags or an ACL. It returns
// nil if the origin does not support the subresource or does not find it, so that it counts as not
// set. Use isDenied to test the remaining errors for missing permissions.
func (s *server) ignoreAbsent(ctx context.Context, name string, err error) error {
	switch status := s3client.Status(err); {
	case errors.Is(err, s3client.ErrUnsupported),
		status == http.StatusNotFound && s3client.Code(err) != "NoSuchBucket", status == http.StatusBadRequest && !s3client.Temporary(err):
		return nil
	}
	return s.convertError(ctx, "GET ?"+name, err)
}

// properties returns an accessor for the subresources of an object, or of the bucket if key is
// empty.
func (s *server) properties(key, etag string) s3client.Properties {
	return s.bucket.Properties(s3client.Entry{Key: key, ETag: s3client.PlainETag(etag)}, nil)
}

// isDenied reports whether the origin rejected a request with 401 or 403.
func isDenied(err error) bool {
	return s3client.Status(err) == http.StatusForbidden || s3client.Status(err) == http.StatusUnauthorized
}

func hasTags(h http.Header) bool {
	n := h.Get("X-Amz-Tagging-Count")
	return n != "" && n != "0"
}

// tags requests the tags of an object. Not every origin reports in its HEAD response that an object
// has tags.
func (s *server) tags(ctx context.Context, key, etag string) ([]*metapb.Pair, error) {
	read, err := s.properties(key, etag).Tags(ctx)
	if err != nil {
		return nil, s.ignoreAbsent(ctx, "tagging", err)
	}
	tags := make([]s3.Tag, len(read))
	for i, t := range read {
		tags[i] = s3.Tag(t)
	}
	if err := s3.CheckObjectTags(tags); err != nil {
		return nil, errs.WrapKind("origin", errs.Unavailable, err)
	}
	var pairs []*metapb.Pair
	for _, t := range tags {
		pairs = append(pairs, &metapb.Pair{Name: t.Key, Value: t.Value})
	}
	return pairs, nil
}

// Tags implements objects.OriginTags.
func (s *Store) Tags(ctx context.Context, b *metapb.BucketRow, key string, row *metapb.ObjectRow) ([]*metapb.Pair, error) {
	src, err := s.source(ctx, b)
	if server, ok := src.(*server); ok {
		return server.tags(ctx, key, objects.RowETag(row).String())
	}
	if err == errOriginChanged && s.folder != nil { // the worker has just finished the bucket
		err = nil
	}
	return row.Tags, err // a row from a folder has its tags
}

// sealOf returns the kind of server-side encryption that an object has at the origin, or nil if it
// is not encrypted.
func sealOf(h http.Header) *metapb.Seal {
	switch encryption := h.Get(s3.HeaderEncryption); {
	case strings.HasPrefix(encryption, s3.KMS):
		return &metapb.Seal{Kind: object.SealedByMaster}
	case encryption != "":
		return &metapb.Seal{Kind: object.SealedByStore}
	}
	return nil
}

// mayLock reports whether objects at the origin may have object locks. If the credentials may not
// read the bucket's lock configuration, it assumes that they may. The result is cached.
func (s *server) mayLock(ctx context.Context) (bool, error) {
	if known := s.locks.Load(); known != nil {
		return *known, nil
	}
	var lock struct{ ObjectLockEnabled string }
	err := s.ignoreAbsent(ctx, "object-lock", s.properties("", "").Decode(ctx, "object-lock", "ObjectLockConfiguration", &lock))
	if err != nil && !isDenied(err) {
		return false, err
	}
	may := err != nil || lock.ObjectLockEnabled == "Enabled"
	s.locks.Store(&may)
	return may, nil
}

// inspect reads the tags, locks and other properties of an object before it is copied, and returns
// those that the copy will lack. It requests them explicitly, because an origin omits the headers
// of properties that the credentials may not read.
func (c *objectCopy) inspect(ctx context.Context) (lost []Loss, err error) {
	for _, p := range []struct {
		name string
		read func(context.Context) error
	}{
		{LostTags, c.readTags},
		{LostRetention, c.readRetention},
		{LostLegalHold, c.readLegalHold},
		{LostACL, c.readACL},
		{LostMetadata, c.readMetadata},
	} {
		var why notCopied
		switch err := p.read(ctx); {
		case isDenied(err):
			lost = append(lost, lossOf(p.name, c.key, "the credentials may not read it at the origin"))
		case errors.Is(err, s3client.ErrGarbled) && p.name != LostTags:
			lost = append(lost, lossOf(p.name, c.key, "cannot parse the origin's response"))
		case errors.As(err, &why):
			lost = append(lost, lossOf(p.name, c.key, string(why)))
		case err != nil:
			return nil, err
		}
	}
	return lost, nil
}

// notCopied is an error that explains why an object is copied without one of its properties.
type notCopied string

func (n notCopied) Error() string { return string(n) }

const errNoObjectLock notCopied = "the bucket here has no object lock"

func (c *objectCopy) readTags(ctx context.Context) (err error) {
	if len(c.row.Tags) == 0 {
		c.row.Tags, err = c.src.tags(ctx, c.key, c.header.Get("ETag"))
	}
	return err
}

func (c *objectCopy) properties() s3client.Properties {
	return c.src.properties(c.key, c.header.Get("ETag"))
}

// readLock calls read, unless the origin's bucket is known to have no object lock.
func (c *objectCopy) readLock(ctx context.Context, name string, read func() error) error {
	if may, err := c.src.mayLock(ctx); !may {
		return err
	}
	return c.src.ignoreAbsent(ctx, name, read())
}

func (c *objectCopy) readRetention(ctx context.Context) (err error) {
	mode, until := c.row.Lock.GetMode(), c.row.Lock.GetUntilMs()
	if mode == 0 {
		err = c.readLock(ctx, "retention", func() error {
			r, err := c.properties().Retention(ctx)
			mode, until = s3.LockModeOf(r.Mode), r.Until.UnixMilli()
			return err
		})
	}
	switch {
	case err != nil || mode == 0 || until <= time.Now().UnixMilli():
		return err
	case !c.permit.Bucket().ObjectLock:
		return errNoObjectLock
	}
	c.lock = &metapb.Lock{Mode: mode, UntilMs: until}
	return nil
}

func (c *objectCopy) readLegalHold(ctx context.Context) (err error) {
	held := c.row.Lock.GetHold() == object.HoldOn
	if c.row.Lock.GetHold() == 0 {
		err = c.readLock(ctx, "legal-hold", func() (err error) {
			held, err = c.properties().LegalHold(ctx)
			return err
		})
	}
	switch {
	case err != nil || !held:
		return err
	case !c.permit.Bucket().ObjectLock:
		return errNoObjectLock
	}
	c.lock = &metapb.Lock{Mode: c.lock.GetMode(), UntilMs: c.lock.GetUntilMs(), Hold: object.HoldOn}
	return nil
}

// readACL returns a notCopied error if the object's ACL grants access to anyone but its owner. ACLs
// are never copied, because accounts differ between stores.
func (c *objectCopy) readACL(ctx context.Context) error {
	if strings.HasPrefix(c.header.Get("Server"), "MinIO") { // MinIO has no ACLs, and denies this request to most users
		return nil
	}
	var acl struct {
		Owner    string                                   `xml:"Owner>ID"`
		Grantees []struct{ ID, URI, EmailAddress string } `xml:"AccessControlList>Grant>Grantee"`
	}
	if err := c.properties().Decode(ctx, "acl", "AccessControlPolicy", &acl); err != nil {
		return c.src.ignoreAbsent(ctx, "acl", err)
	}
	for _, g := range acl.Grantees {
		toGroup := g.URI != ""
		toOtherAccount := g.ID != acl.Owner && g.ID+g.EmailAddress != ""
		if toGroup || toOtherAccount {
			return notCopied("it grants access to others at the origin, and is private here")
		}
	}
	return nil
}

func (c *objectCopy) readMetadata(context.Context) error {
	if n := c.header.Get("X-Amz-Missing-Meta"); n != "" && n != "0" {
		return notCopied("the origin has entries that it can't send as headers")
	}
	return nil
}

// olderVersions returns a Loss if the origin has noncurrent versions, or if the credentials may not
// list them.
func (s *server) olderVersions(ctx context.Context) ([]Loss, error) {
	key, err := s.firstOlderVersion(ctx)
	switch {
	case isDenied(err):
		return []Loss{{Property: LostVersions, Reason: "the credentials may not list the versions at the origin"}}, nil
	case key != "":
		return []Loss{lossOf(LostVersions, key, "only the current version is copied")}, nil
	}
	return nil, err
}

func (s *server) firstOlderVersion(ctx context.Context) (key string, err error) {
	var versioning struct{ Status string }
	err = s.ignoreAbsent(ctx, "versioning", s.properties("", "").Decode(ctx, "versioning", "VersioningConfiguration", &versioning))
	if !isDenied(err) && versioning.Status != "Enabled" && versioning.Status != "Suspended" {
		return "", err
	}
	for e, err := range s.bucket.Versions(s3client.ListOptions{}).All(ctx) {
		if err != nil {
			return "", s.ignoreAbsent(ctx, "versions", err)
		}
		if !e.Latest && !e.Marker {
			return e.Key, nil
		}
	}
	return "", nil
}

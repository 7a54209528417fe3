package replication

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"minikv/gateway/s3"
	"minikv/internal/client/s3client"
	"minikv/proto/metapb"
)

func (l *link) unusableError(what string, err error) error {
	return invalid("cannot %s %s: %s", what, l.remote.url(), errorText(err))
}

// checkAccess returns an error if the remote's bucket is missing or the remote rejects the
// credentials. It tolerates AccessDenied for a remote without rules, because it is not yet known
// which prefix the credentials must be allowed to list.
func (l *link) checkAccess(ctx context.Context) error {
	if isPeer(l.bucket, l.remote) {
		_, err := l.describePeer(ctx)
		return err
	}
	if err := l.tryList(ctx, nil); err != nil && (s3client.Code(err) != "AccessDenied" || len(l.rules) > 0) {
		return l.unusableError("list", err)
	}
	return (&mirror{link: l}).checkWidenedRules(ctx, nil)
}

func (m *mirror) probe(ctx context.Context) error { return m.tryList(ctx, m.sourceHeader()) }

func (m *mirror) check(ctx context.Context) error {
	if err := m.probe(ctx); err != nil {
		return m.unusableError("replicate to", err)
	}
	if err := m.checkPermissions(ctx, m.rules); err != nil {
		return err
	}
	return m.checkProtection(ctx)
}

// checkProtection returns an error if the local bucket has versioning or object lock and the
// remote's bucket does not, because the remote would then lose the versions that these features
// protect.
func (l *link) checkProtection(ctx context.Context) error {
	var answer struct{ Status, ObjectLockEnabled string }
	read := func(subresource, root string) error {
		err := l.remoteBucket.Properties(s3client.Entry{}, nil).Decode(ctx, subresource, root, &answer)
		if err == nil || errors.Is(err, s3client.ErrUnsupported) || s3client.Status(err) == http.StatusBadRequest {
			return nil
		}
		return l.unusableError("read the "+subresource+" configuration of", err)
	}
	if l.bucket.Versioning == metapb.Versioning_ENABLED && !l.remote.AllowUnversioned {
		if err := read("versioning", "VersioningConfiguration"); err != nil {
			return err
		}
		if answer.Status != s3.VersioningEnabled {
			return invalid("the bucket %s has versioning and %s has not; enable it there, or give the remote --allow-unversioned to keep only current objects",
				l.bucket.Name, l.remote.url())
		}
	}
	if l.bucket.ObjectLock {
		if err := read("object-lock", "ObjectLockConfiguration"); err != nil {
			return err
		}
		if answer.ObjectLockEnabled != "Enabled" {
			return invalid("the bucket %s has object lock and %s has not; enable it there", l.bucket.Name, l.remote.url())
		}
	}
	return nil
}

// createBucket creates the remote's bucket if it is missing, with versioning and object lock if the
// local bucket has them.
func (l *link) createBucket(ctx context.Context) (created bool, err error) {
	if err := l.tryList(ctx, nil); err == nil {
		return false, nil
	} else if s3client.Code(err) != "NoSuchBucket" {
		return false, l.unusableError("list", err)
	}
	q := s3client.Request{Method: http.MethodPut, Header: http.Header{}}
	if l.bucket.ObjectLock {
		q.Header.Set("X-Amz-Bucket-Object-Lock-Enabled", "true")
	}
	if l.remote.Region != s3client.RegionDefault {
		body := s3.AppendElement(s3.AppendRoot(nil, "CreateBucketConfiguration"), "LocationConstraint", l.remote.Region)
		q.Body = string(s3.AppendClose(body, "CreateBucketConfiguration"))
	}
	if _, err := l.remoteBucket.Change(ctx, q); err != nil {
		return false, l.unusableError("create the bucket", err)
	}
	if l.bucket.Versioning == metapb.Versioning_ENABLED && !l.bucket.ObjectLock {
		body := s3.AppendVersioning(nil, s3.VersioningEnabled)
		q = s3client.Request{Method: http.MethodPut, Query: url.Values{"versioning": {""}}, Body: string(body)}
		// If the server does not support versioning, checkProtection reports that later.
		_, _ = l.remoteBucket.Change(ctx, q)
	}
	return true, nil
}

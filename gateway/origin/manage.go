package origin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"time"

	"minikv/gateway/keyring"
	"minikv/internal/client/egress"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Origin identifies the bucket on another S3 server from which a local bucket reads its objects.
type Origin struct {
	Endpoint  string `json:"endpoint"` // https://HOST:PORT
	Bucket    string `json:"bucket"`
	Region    string `json:"region"`
	AccessKey string `json:"access_key,omitempty"` // empty for anonymous access
	// when the origin was set, in Unix milliseconds
	SinceMs int64 `json:"since_ms"`
	// Deployment is set instead of Endpoint if the origin is the folder of a MinIO with this ID.
	Deployment string `json:"deployment,omitempty"`
}

// document is the stored form of a bucket's origin.
type document struct {
	Origin
	Secret []byte `json:"secret,omitempty"` // the secret key, encrypted by the key ring
}

// secretPurpose returns the key ring's purpose string for an origin's secret key, which binds the
// ciphertext to the bucket.
func secretPurpose(b *metapb.BucketRow) string { return "origin of bucket " + string(b.Id) }

// document reads a bucket's row and its origin document. d is nil if the bucket has no origin.
func (s *Store) document(ctx context.Context, bucket string) (d *document, b *metapb.BucketRow, err error) {
	b, err = s.readDocument(ctx, bucket, object.OriginDocument, &d)
	return d, b, err
}

// readDocument decodes a JSON document of a bucket, if it has one of that name.
func (s *Store) readDocument(ctx context.Context, bucket, name string, into any) (*metapb.BucketRow, error) {
	const op = "origin.document"
	q := &metapb.GetConfigQuery{Bucket: bucket, Names: []string{name}}
	a, err := metaquery.GetConfig(object.WithCaller(ctx, nil), s.Metadata.Read, q)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	row := a.GetBucket()
	if row == nil {
		return nil, errs.E(op, errs.NoSuchBucket, "there is no bucket %s", bucket)
	}
	s.rememberBucket(row)
	for _, d := range a.Documents {
		if d.Name == name {
			return row, errs.WrapKind(op, errs.Corrupt, json.Unmarshal(d.Document, into))
		}
	}
	return row, nil
}

func (s *Store) decryptSecret(ctx context.Context, b *metapb.BucketRow, d *document) (string, error) {
	if d.AccessKey == "" {
		return "", nil
	}
	secret, err := s.ring.Open(ctx, secretPurpose(b), d.Secret)
	return string(secret), err
}

// reseal re-encrypts the secret keys of all origins with the key ring's newest key. It is a
// keyring.Resealer.
func (s *Store) reseal(ctx context.Context, newest uint32, left map[uint32]int) error {
	all, err := s.Buckets(ctx)
	for _, b := range all {
		if err != nil || b.AccessKey == "" {
			continue
		}
		err = errs.RetryIfStale(func() error {
			d, row, err := s.document(ctx, b.Name)
			if err != nil || d == nil || keyring.SealedBy(d.Secret) == newest {
				return err
			}
			secret, err := s.ring.Open(ctx, secretPurpose(row), d.Secret)
			if err != nil {
				left[keyring.SealedBy(d.Secret)]++
				return nil
			}
			if d.Secret, err = s.ring.SealStored(ctx, secretPurpose(row), secret); err != nil {
				return err
			}
			return s.storeDocument(ctx, row, d)
		})
	}
	return err
}

// storeDocument replaces a bucket's origin document, or removes it if d is nil.
func (s *Store) storeDocument(ctx context.Context, b *metapb.BucketRow, d *document) error {
	cmd := &metapb.SetBucketConfig{Name: object.OriginDocument}
	if d != nil {
		text, err := json.Marshal(d)
		if err != nil {
			return err
		}
		cmd.Document, cmd.Origin = text, true
	}
	return s.setDocument(ctx, b, cmd)
}

// setDocument proposes a change to one of a bucket's documents. The change is refused if the
// bucket's revision has changed since b was read.
func (s *Store) setDocument(ctx context.Context, b *metapb.BucketRow, cmd *metapb.SetBucketConfig) error {
	cmd.Bucket = refTo(b)
	_, err := s.Do(object.WithCaller(ctx, nil), &metapb.Command{Op: &metapb.Command_SetBucketConfig{SetBucketConfig: cmd}})
	return err
}

func refTo(b *metapb.BucketRow) *metapb.BucketRef {
	return &metapb.BucketRef{Name: b.Name, Id: b.Id, Revision: b.Revision}
}

// Set gives a bucket an origin, after checking that the origin can be listed. It returns
// errs.Invalid for malformed arguments, errs.InvalidRequest if the origin cannot be used, and
// errs.NoSuchBucket if the local bucket does not exist.
func (s *Store) Set(ctx context.Context, bucket string, o Origin, secret string) error {
	const op = "origin.Set"
	if !isEndpoint(o.Endpoint) {
		return errs.E(op, errs.Invalid, "%q is not an S3 endpoint: it must begin with http:// or https://", o.Endpoint)
	}
	if _, err := object.ParseBucket(o.Bucket); err != nil {
		return errs.E(op, errs.Invalid, "%q is not a valid bucket name", o.Bucket)
	}
	if (o.AccessKey == "") != (secret == "") {
		return errs.E(op, errs.Invalid, "an access key and its secret key must be set together")
	}
	o.Region = cmp.Or(o.Region, "us-east-1")
	d := &document{Origin: o}
	if _, _, err := newServer(d, secret, s.http).list(ctx, "", "", ""); err != nil {
		if errors.Is(err, egress.ErrForbidden) {
			err = errs.E(op, errs.InvalidRequest, "%s: %v", o.Endpoint, egress.ErrForbidden)
		}
		return errs.WrapKind(op, errs.InvalidRequest, err)
	}
	d.SinceMs = time.Now().UnixMilli()
	return errs.RetryIfStale(func() error {
		old, row, err := s.document(ctx, bucket)
		if old != nil && old.Deployment != "" {
			return errs.E(op, errs.InvalidRequest, "the bucket %s is still served from MinIO's folder: see minikv origin list", bucket)
		}
		if err != nil {
			return err
		}
		if row.DropsSlashes {
			if err := newServer(d, secret, s.http).checkNoLeadingSlash(ctx, bucket); err != nil {
				return err
			}
		}
		if secret != "" {
			if d.Secret, err = s.ring.SealStored(ctx, secretPurpose(row), []byte(secret)); err != nil {
				return err
			}
		}
		return s.storeDocument(ctx, row, d)
	})
}

// isEndpoint reports whether text is an HTTP or HTTPS URL without credentials and without a query.
func isEndpoint(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Host != "" && u.User == nil && u.RawQuery == ""
}

// End removes a bucket's origin. Unless force is true, it returns errs.Conflict if some objects are
// still only at the origin, or if the copies have losses that were not accepted.
func (s *Store) End(ctx context.Context, bucket string, force bool) error {
	_, err := s.EndAccepting(ctx, bucket, force, nil)
	return err
}

// EndAccepting is like End, but tolerates the loss of the accepted properties. It returns all
// losses, even when they cause errs.Conflict.
func (s *Store) EndAccepting(ctx context.Context, bucket string, force bool, accepted []string) (lost []Loss, err error) {
	const op = "origin.End"
	if f, err := s.folderNamed(ctx, bucket); err != nil {
		return nil, err
	} else if f != nil && !force {
		return s.endFolder(ctx, bucket, accepted)
	} else if f != nil {
		if err := f.checkNotMovedSinceBackup(ctx); err != nil {
			return nil, err
		}
	}
	err = errs.RetryIfStale(func() error {
		d, row, err := s.document(ctx, bucket)
		switch {
		case err != nil:
			return err
		case d == nil:
			return errs.E(op, errs.InvalidRequest, "the bucket %s has no origin", bucket)
		case force: // do not contact the origin, which may no longer exist
			lost, _, err = s.recordedLosses(ctx, bucket)
		default:
			lost, err = s.checkComplete(ctx, row)
		}
		if err != nil {
			return err
		}
		for _, l := range lost {
			if !force && !l.Accepted && !slices.Contains(accepted, l.Property) {
				return errs.E(op, errs.Conflict, "the bucket %s lacks the %s of its origin: %s", bucket, l.Property, l.Reason)
			}
		}
		if d.Deployment != "" {
			if err := s.objects.DiscardImports(ctx, bucket); err != nil {
				return err
			}
		}
		return s.storeDocument(ctx, row, nil)
	})
	if err != nil {
		return lost, err
	}
	if _, err := s.changeAccepted(ctx, bucket, func(accepted lossCounts) { clear(accepted) }); err != nil {
		return lost, err
	}
	var properties []string
	for _, l := range lost {
		properties = append(properties, l.Property)
	}
	return lost, s.Record(ctx, bucket, nil, properties...) // clear the losses, so that a later origin starts without them
}

// checkComplete returns errs.Conflict if some of the bucket's objects are still only at the origin.
// Otherwise it returns the bucket's losses.
func (s *Store) checkComplete(ctx context.Context, b *metapb.BucketRow) ([]Loss, error) {
	left := ""
	seen, err := s.eachUncopied(ctx, b, noRetry, func(f listEntry) bool {
		left = f.Key
		return false
	})
	if err == nil && left != "" {
		err = errs.E("origin.End", errs.Conflict, "%q, and perhaps others, are still only at the origin of %s", left, b.Name)
	}
	if err != nil {
		return nil, err
	}
	return s.allLosses(ctx, b, noRetry, seen)
}

// Named is the name of a local bucket together with its origin.
type Named struct {
	Name string `json:"name"`
	Origin
}

// Buckets lists the buckets that have an origin.
func (s *Store) Buckets(ctx context.Context) ([]Named, error) {
	all := []Named{}
	err := s.eachBucket(ctx, func(b *metapb.BucketRow) error {
		if b.Origin == 0 {
			return nil
		}
		d, _, err := s.document(ctx, b.Name)
		if err != nil && !errs.Is(err, errs.NoSuchBucket) {
			return err
		}
		if d != nil {
			all = append(all, Named{b.Name, d.Origin})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

func (s *Store) eachBucket(ctx context.Context, visit func(*metapb.BucketRow) error) error {
	q := &metapb.ListBucketsQuery{Limit: pageMax}
	for b, err := range metaquery.Buckets(object.WithCaller(ctx, nil), s.Metadata.Read, q) {
		if err != nil {
			return errs.Wrap("origin.Buckets", err)
		}
		if err := visit(b); err != nil {
			return err
		}
	}
	return nil
}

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
	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/reach"
	"minikv/proto/metapb"
)

// Origin says which bucket of which store the objects of a bucket come from.
type Origin struct {
	Endpoint  string `json:"endpoint"` // https://HOST:PORT
	Bucket    string `json:"bucket"`
	Region    string `json:"region"`
	AccessKey string `json:"access_key,omitempty"` // empty: the origin is open to all
	SinceMs   int64  `json:"since_ms"`
}

// document is what a bucket keeps of it.
type document struct {
	Origin
	Secret []byte `json:"secret,omitempty"` // sealed by the key ring
}

// secretPurpose is for what the secret is sealed.
func secretPurpose(b *metapb.BucketRow) string { return "origin of bucket " + string(b.Id) }

// document reads that of a bucket; nil: it has none.
func (s *Store) document(ctx context.Context, bucket string) (d *document, b *metapb.BucketRow, err error) {
	b, err = s.readDocument(ctx, bucket, object.OriginDocument, &d)
	return d, b, err
}

// readDocument decodes a JSON document of a bucket, if it has one of that name.
func (s *Store) readDocument(ctx context.Context, bucket, name string, into any) (*metapb.BucketRow, error) {
	const op = "origin.document"
	a, err := s.Metadata.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_GetConfig{
		GetConfig: &metapb.GetConfigQuery{Bucket: bucket, Names: []string{name}},
	}})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	row := a.GetGetConfig().GetBucket()
	if row == nil {
		return nil, errs.E(op, errs.NoSuchBucket, "there is no bucket %s", bucket)
	}
	s.rememberBucket(row)
	for _, d := range a.GetGetConfig().Documents {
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

// reseal is a keyring.Resealer.
func (s *Store) reseal(ctx context.Context, newest uint32, left map[uint32]int) error {
	all, err := s.Buckets(ctx)
	for _, b := range all {
		if err != nil || b.AccessKey == "" {
			continue
		}
		err = retryIfStale(func() error {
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

// storeDocument replaces the document of a bucket; nil removes it.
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

// setDocument proposes a change of a bucket's documents. It is refused if the bucket has another
// revision by then.
func (s *Store) setDocument(ctx context.Context, b *metapb.BucketRow, cmd *metapb.SetBucketConfig) error {
	cmd.Bucket = &metapb.BucketRef{Name: b.Name, Id: b.Id, Revision: b.Revision}
	_, err := s.Do(object.WithCaller(ctx, nil), &metapb.Command{Op: &metapb.Command_SetBucketConfig{SetBucketConfig: cmd}})
	return err
}

// triesMax is for others who configure the bucket at the same time.
const triesMax = 10

// retryIfStale does what changes a bucket once more when the bucket was changed meanwhile.
func retryIfStale(do func() error) (err error) {
	for range triesMax {
		if err = do(); !errs.Is(err, errs.StaleIAM) && !errs.Is(err, errs.StaleBucket) {
			break
		}
	}
	return err
}

// Set gives a bucket an origin, once that answers. errs.InvalidRequest: it can't be
// one; errs.NoSuchBucket.
func (s *Store) Set(ctx context.Context, bucket string, o Origin, secret string) error {
	const op = "origin.Set"
	if u, err := url.Parse(o.Endpoint); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" {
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
	if _, _, err := newSource(d, secret, s.http).list(ctx, "", "", ""); err != nil {
		if errors.Is(err, reach.ErrForbidden) {
			err = errs.E(op, errs.InvalidRequest, "%s: %v", o.Endpoint, reach.ErrForbidden)
		}
		return errs.WrapKind(op, errs.InvalidRequest, err)
	}
	if err := metadata.RaiseLevel(ctx, s.Metadata, object.LevelOrigin); err != nil {
		return err
	}
	d.SinceMs = time.Now().UnixMilli()
	return retryIfStale(func() error {
		_, row, err := s.document(ctx, bucket)
		if err == nil && secret != "" {
			d.Secret, err = s.ring.SealStored(ctx, secretPurpose(row), []byte(secret))
		}
		if err != nil {
			return err
		}
		return s.storeDocument(ctx, row, d)
	})
}

// End takes the origin from a bucket. errs.Conflict: some objects are only there, or the copies
// lack properties, unless these are given up.
func (s *Store) End(ctx context.Context, bucket string, force bool) error {
	_, err := s.EndAccepting(ctx, bucket, force, nil)
	return err
}

// EndAccepting is End that accepts the loss of some properties. It returns all losses, also with
// the errs.Conflict that they cause.
func (s *Store) EndAccepting(ctx context.Context, bucket string, force bool, accepted []string) (lost []Loss, err error) {
	const op = "origin.End"
	err = retryIfStale(func() error {
		d, row, err := s.document(ctx, bucket)
		switch {
		case err != nil:
			return err
		case d == nil:
			return errs.E(op, errs.InvalidRequest, "the bucket %s has no origin", bucket)
		case force: // the origin may be gone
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
		return s.storeDocument(ctx, row, nil)
	})
	if err != nil {
		return lost, err
	}
	var properties []string
	for _, l := range lost {
		properties = append(properties, l.Property)
	}
	return lost, s.Record(ctx, bucket, nil, properties...) // a later origin starts without them
}

// checkComplete refuses a bucket of which some objects are only at the origin, and returns its
// losses.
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

// Named is a bucket with its origin.
type Named struct {
	Name string `json:"name"`
	Origin
}

// Buckets are those that have an origin.
func (s *Store) Buckets(ctx context.Context) ([]Named, error) {
	all := []Named{}
	if s.Layout().GetCluster().GetLevel() < object.LevelOrigin { // none ever had one
		return all, nil
	}
	for q := (&metapb.ListBucketsQuery{Limit: pageMax}); ; {
		a, err := s.Metadata.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_ListBuckets{ListBuckets: q}})
		if err != nil {
			return nil, errs.Wrap("origin.Buckets", err)
		}
		page := a.GetListBuckets().GetBuckets()
		for _, b := range page {
			q.After = b.Name
			if b.Origin == 0 {
				continue
			}
			d, _, err := s.document(ctx, b.Name)
			if err != nil && !errs.Is(err, errs.NoSuchBucket) {
				return nil, err
			}
			if d != nil {
				all = append(all, Named{b.Name, d.Origin})
			}
		}
		if !a.GetListBuckets().GetTruncated() || len(page) == 0 {
			return all, nil
		}
	}
}

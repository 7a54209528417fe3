package objects

import (
	"context"
	"errors"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// This file tells what the KMS keys of a bucket would allow, without reading or writing an object.

// CheckDefaultKey refuses a default encryption with which every upload would fail, because its KMS
// key is missing or disabled. It does not reveal the keys of other accounts than the bucket's.
func (o *Objects) CheckDefaultKey(ctx context.Context, p Permit, e bucketconfig.Encryption) error {
	inOtherAccount := strings.HasPrefix(e.Master, "arn:") && !strings.Contains(e.Master, ":"+p.ask.Who.AccountID+":")
	if e.Master == "" || inOtherAccount || p.ask.Who.CanonicalID != p.Bucket().Owner {
		return nil
	}
	_, err := o.keysOrNone().Check(ctx, &Ask{Who: iam.Service}, p.Bucket().Owner, e.Master, false)
	return err
}

// GuardedKey returns the ARN of a bucket's default KMS key, or "" if it has none that needs a
// permission.
func (o *Objects) GuardedKey(ctx context.Context, s Settings) (string, error) {
	if s.master == "" {
		return "", nil
	}
	_, err := o.keysOrNone().Check(ctx, &Ask{Who: iam.Anonymous}, s.Bucket.Owner, s.master, true)
	if !errs.Is(err, errs.AccessDenied) {
		return "", unlessRefusal(err)
	}
	arn, err := o.keysOrNone().Check(ctx, &Ask{Who: iam.Service}, s.Bucket.Owner, s.master, true)
	return arn, unlessRefusal(err)
}

// KeyRefusal returns why a KMS key would refuse a download or upload that the policies allow, or ""
// if none would. For an object that does not exist yet, the bucket's default key decides.
func (o *Objects) KeyRefusal(ctx context.Context, r *iam.Request) (string, error) {
	reads := r.Action == iam.GetObject || r.Action == "s3:GetObjectVersion"
	if !reads && r.Action != iam.PutObject {
		return "", nil
	}
	master, err := o.masterOf(object.WithCaller(ctx, nil), r, reads)
	if errs.Is(err, errs.NoSuchBucket) {
		return "", nil
	}
	if err != nil || master == "" {
		return "", err
	}
	_, err = o.keysOrNone().Check(ctx, &Ask{Who: r.Who, Facts: r.Facts}, r.Bucket.Owner, master, reads)
	if refusal, ok := errors.AsType[*s3.Error](err); ok {
		return refusal.Message, nil
	}
	if errs.Is(err, errs.AccessDenied) {
		return errs.Message(err), nil
	}
	return "", err
}

// masterOf returns the name of the KMS key that a request would use, or "".
func (o *Objects) masterOf(ctx context.Context, r *iam.Request, reads bool) (string, error) {
	b, err := o.readAccess(ctx, object.Bucket(r.Bucket.Name))
	if err != nil {
		return "", err
	}
	if !reads {
		return o.defaultEncryption(b).Master, nil
	}
	q := &metapb.GetObjectQuery{Bucket: b.Name, Key: r.Key}
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_GetObject{GetObject: q}})
	if row := a.GetGetObject().GetRow(); row != nil || err != nil {
		return row.GetSeal().GetMaster(), err
	}
	return o.defaultEncryption(b).Master, nil
}

// unlessRefusal returns err, unless it only says that a key is missing or disabled.
func unlessRefusal(err error) error {
	if _, refused := errors.AsType[*s3.Error](err); refused {
		return nil
	}
	return err
}

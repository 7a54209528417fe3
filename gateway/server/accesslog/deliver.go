package accesslog

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"minikv/gateway/auth/condkeys"
	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Ask returns the authorization request with which the logging service writes the access log of
// bucket to key in the target bucket. owner is the canonical ID of the logged bucket's owner.
func Ask(to bucketconfig.Logging, key object.Key, bucket, owner string, accounts *iam.Directory) objects.Ask {
	return objects.Ask{Who: iam.LogService, Action: iam.PutObject, Bucket: object.Bucket(to.Bucket), Key: key, Accounts: accounts,
		Facts: func(name string) []string {
			switch name {
			case "aws:sourcearn":
				return []string{"arn:aws:s3:::" + bucket}
			case "aws:sourceaccount":
				if a := accounts.ByID(owner); a != nil {
					return []string{a.AccountID}
				}
			case "aws:securetransport", "aws:principalisawsservice":
				return []string{"true"}
			case "aws:currenttime", "aws:epochtime":
				return (&condkeys.Request{At: time.Now()}).Value(name)
			}
			return nil
		},
	}
}

// retryable reports whether an operation that failed with err may succeed on a later attempt.
func retryable(err error) bool {
	switch errs.KindOf(err) {
	case errs.AccessDenied, errs.NoSuchBucket, errs.Invalid, errs.InvalidRequest, errs.QuotaExceeded:
		return false
	}
	return true
}

// put stores a batch of log lines as an object in its target bucket.
func (l *Log) put(ctx context.Context, b *batch) error {
	if b.key == "" {
		b.key = l.newKey(&b.destination, time.Now())
	}
	key, err := l.cfg.Objects.ResolveKey(ctx, object.Bucket(b.to.Bucket), b.key)
	if err != nil {
		return err
	}
	permit, err := l.cfg.Objects.Allow(ctx, Ask(b.to, key, b.bucket, b.owner, l.cfg.Accounts))
	if err != nil {
		return err
	}
	if permit.Bucket().Owner != b.owner { // another account has recreated the target bucket
		return errs.E("accesslog", errs.AccessDenied, "the bucket %s has a different owner than %s", b.to.Bucket, b.bucket)
	}
	_, err = l.cfg.Objects.Put(ctx, objects.PutRequest{
		Permit: permit, Body: objects.Body{Reader: bytes.NewReader(b.lines), Size: int64(len(b.lines))},
		Attributes: &metapb.Attributes{ContentType: "text/plain"},
	})
	return err
}

// newKey returns a unique key for a new log object, in the format of AWS.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/ServerLogs.html
func (l *Log) newKey(d *destination, now time.Time) object.Key {
	var unique [8]byte
	rand.Read(unique[:]) // never fails
	at := now.UTC().Format("2006-01-02-15-04-05")
	if d.day != "" {
		at = d.day + "-00-00-00"
	}
	name := fmt.Sprintf("%s-%X", at, unique)
	if d.to.Partition != "" {
		account := ""
		if a := l.cfg.Accounts.ByID(d.owner); a != nil {
			account = a.AccountID
		}
		name = fmt.Sprintf("%s/%s/%s/%s/%s/%s/%s", account, d.region, d.bucket, at[:4], at[5:7], at[8:10], name)
	}
	return object.Key(d.to.Prefix + name)
}

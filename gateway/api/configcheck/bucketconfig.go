// Package configcheck converts and validates bucket configuration for the two protocols that can
// set it, S3 and MinIO's admin API. Both call [Prepare] before they store a document.
package configcheck

import (
	"context"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/identity"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// Prepare validates a document against the name of its bucket and, for a bucket policy, resolves
// the principals to their IDs.
func Prepare(ctx context.Context, identities *identity.Directory, bucket object.Bucket, d bucketconfig.Document) (err error) {
	if choosy, ok := d.(bucketconfig.Choosy); ok {
		err = choosy.Suits(string(bucket))
	}
	if p, ok := d.(*bucketconfig.Policy); ok && err == nil {
		p.IDs, err = identities.Bind(ctx, p.Policy)
	}
	return err
}

// ParseMinIOPolicy parses a bucket policy, and rewrites it if only MinIO would accept it. The
// result is nil if the policy has no statement with an effect.
func ParseMinIOPolicy(bucket object.Bucket, text []byte) (bucketconfig.Document, error) {
	t := bucketconfig.TypeOf("policy")
	d, err := t.Parse(text)
	valid := err == nil && d.(bucketconfig.Choosy).Suits(string(bucket)) == nil
	if valid || len(text) > policy.BytesMax {
		return d, err
	}
	if name := minioadmin.UnknownElement(text); name != "" {
		return nil, s3.NewError(s3.CodeMalformedPolicy, minioadmin.UnknownElementMessage(name))
	}
	return t.ParseAsMinIO(minioadmin.ConvertBucketPolicy(text))
}

// WidenRestrictions applies minioadmin.WidenRestrictions to a policy, which may be nil.
func WidenRestrictions(d bucketconfig.Document) (bucketconfig.Document, error) {
	p, ok := d.(*bucketconfig.Policy)
	if !ok {
		return d, nil
	}
	return bucketconfig.TypeOf("policy").Parse(minioadmin.WidenRestrictions(p.Text()))
}

// CheckRestrictions refuses a bucket policy that adds a restriction without an effect to the stored
// one.
func CheckRestrictions(ctx context.Context, identities *identity.Directory, o *objects.Objects, row *metapb.BucketRow, p *bucketconfig.Policy) error {
	settings, err := o.SettingsOf(ctx, row)
	if err != nil {
		return err
	}
	var earlier []string
	if rules := settings.Bucket.Rules; rules != nil && rules.Policy != nil {
		earlier = []string{string(rules.Policy.Text()), string(minioadmin.WidenRestrictions(rules.Policy.Text()))}
	}
	ignored, err := identities.IgnoredInBucketPolicy(ctx, string(p.Text()), earlier...)
	if err != nil || ignored == nil {
		return err
	}
	return s3.NewError(s3.CodeMalformedPolicy, ignored.Message)
}

// CheckLoggingTarget refuses a target bucket that cannot receive the access logs of source. The
// target's permissions are checked only at delivery, because tools such as Terraform may set its
// policy later.
func CheckLoggingTarget(ctx context.Context, o *objects.Objects, to bucketconfig.Logging, source *metapb.BucketRow) error {
	refuse := func(text string) error {
		return s3.NewError(s3.CodeInvalidTargetBucketForLogging, text).With("TargetBucket", to.Bucket)
	}
	name, err := object.ParseBucket(to.Bucket)
	if err != nil {
		return refuse("The target bucket for logging does not exist")
	}
	var terms objects.Terms
	row, err := o.Bucket(ctx, objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: name, Terms: &terms})
	switch {
	case errs.Is(err, errs.NoSuchBucket):
		return refuse("The target bucket for logging does not exist")
	case err != nil:
		return err
	case row.Owner != source.Owner:
		return refuse("The owner for the bucket to be logged and the target bucket must be the same.")
	case terms.RequesterPays:
		return s3.InvalidArgument("TargetBucket", to.Bucket, "The target bucket must not have Requester Pays enabled.")
	}
	return nil
}

// LockOf returns the default retention of a bucket.
func LockOf(row *metapb.BucketRow) s3.LockDefault {
	return s3.LockDefault{Mode: row.Lock.GetMode(), Days: row.Lock.GetDays(), Years: row.Lock.GetYears()}
}

// LockToProto converts a default retention to its stored form, which is nil if there is none.
func LockToProto(d s3.LockDefault) *metapb.LockDefault {
	if d.Mode == 0 {
		return nil
	}
	return &metapb.LockDefault{Mode: d.Mode, Days: d.Days, Years: d.Years}
}

// VersioningWords maps the versioning states to their names in the S3 API.
var VersioningWords = map[metapb.Versioning]string{metapb.Versioning_ENABLED: s3.VersioningEnabled, metapb.Versioning_SUSPENDED: s3.VersioningSuspended}

// VersioningOf returns the versioning state for a name in VersioningWords.
func VersioningOf(word string) metapb.Versioning {
	if word == s3.VersioningSuspended {
		return metapb.Versioning_SUSPENDED
	}
	return metapb.Versioning_ENABLED
}

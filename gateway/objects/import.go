package objects

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/minio/sha256-simd"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// ImportRequest holds the arguments of ImportKey.
type ImportRequest struct {
	Bucket, Key string
	Origin      uint64                   // BucketRow.Origin; 0 if the bucket has no origin
	Versions    []object.ImportedVersion // oldest first
	// SplitBytes is the size above which an object without parts is stored in hidden parts of that
	// size. Zero means object.PartBytesMax, which is also the maximum.
	SplitBytes uint64
	// After, if set, is the object.Fingerprint of the key's newest version. Versions must then have
	// one element, which goes on top of that one.
	After []byte
}

var (
	errUnfinished = errs.E("", errs.Unavailable, object.Unfinished)
	errKeyKnown   = errs.E("", errs.Precondition, string(object.IfNoneMatch))
)

// ImportKey writes all versions that a key has in another store, with their IDs, times, ETags and
// locks. The caller must have authorized that: policies, quotas and the bucket's default retention
// and encryption do not apply.
//
// Until its newest version is written, the key is unfinished. It is in no listing, and other writes
// get errs.Unavailable, as do reads unless an origin answers them. After a failure it stays so.
// Another call resumes the import, or starts again if it has another list of versions.
//
// Errors of ImportedVersion.Open and its readers are returned wrapped. Others include:
//
//   - errs.Precondition if the key is known locally, or does not match req.After;
//   - errs.BadDigest if the data of a version does not match its ETag or checksum;
//   - errs.Conflict if another import of the key is running;
//   - errs.SourceChanged if the bucket's origin is not req.Origin.
func (o *Objects) ImportKey(ctx context.Context, req ImportRequest) error {
	const op = "objects.ImportKey"
	req.SplitBytes = cmp.Or(req.SplitBytes, object.PartBytesMax)
	list, err := checkImport(&req)
	if err != nil {
		return errs.Wrap(op, err)
	}
	k := &keyImport{ImportRequest: req, o: o, list: list}
	if k.permit, err = o.allowImport(ctx, iam.PutObject, req.Bucket, req.Key); err != nil {
		return errs.Wrap(op, err)
	}
	// For one small version, a refusal wastes less than this read would cost for every key.
	if len(req.Versions) > 1 || req.Versions[0].Row.Size >= earlyCheckBytes || len(req.Versions[0].Parts) > 0 {
		if k.position, err = k.resume(ctx); err != nil {
			return errs.Wrap(op, err)
		}
	}
	for ; k.position < len(req.Versions); k.position++ {
		if err := k.writeVersion(ctx); err != nil {
			return errs.Wrap(op, err)
		}
	}
	return nil
}

func (o *Objects) allowImport(ctx context.Context, action iam.Action, bucket, key string) (Permit, error) {
	return o.Allow(ctx, Ask{Who: iam.OriginService, Action: action, Bucket: object.Bucket(bucket), Key: object.Key(key)})
}

// checkImport validates a request, and returns a digest of its list of versions.
func checkImport(req *ImportRequest) ([]byte, error) {
	if _, err := object.ParseKey(req.Key); err != nil {
		return nil, err
	}
	if len(req.Versions) == 0 {
		return nil, errs.E("", errs.Invalid, "the key has no versions")
	}
	h, seen := sha256.New(), make(map[string]bool, len(req.Versions))
	for i, v := range req.Versions {
		uuid, null := v.Row.GetUuid(), v.Row.GetNullVersion()
		wellFormed := (null && len(uuid) == 0) || (!null && len(uuid) == object.UUIDLen)
		if !wellFormed || seen[string(uuid)] {
			return nil, errs.E("", errs.Invalid, "version %d of the key has no ID of its own", i+1)
		}
		seen[string(uuid)] = true
		row, err := proto.MarshalOptions{Deterministic: true}.Marshal(v.Row)
		if err != nil {
			return nil, errs.WrapKind("", errs.Invalid, err)
		}
		if err := checkImportedParts(v); err != nil {
			return nil, err
		}
		fmt.Fprintf(h, "%q %d %s", v.KMSKey, len(row), row)
	}
	return h.Sum(nil), nil
}

func checkImportedParts(v object.ImportedVersion) error {
	var size uint64
	var last uint32
	for _, p := range v.Parts {
		if p.GetNumber() <= last || p.Number > object.PartsMax || p.Offset != size || p.Size > object.PartBytesMax {
			return errs.E("", errs.Invalid, "part %d of version %s is out of order or too large", p.GetNumber(), object.VersionID(v.Row))
		}
		size += p.Size
		last = p.Number
	}
	sizesDiffer := len(v.Parts) > 0 && size != v.Row.Size
	if sizesDiffer || v.Row.Size > object.ObjectBytesMax {
		return errs.E("", errs.Invalid, "version %s is too large, or its parts do not have its %d bytes", object.VersionID(v.Row), v.Row.Size)
	}
	return nil
}

// keyImport holds the state of one call of ImportKey.
type keyImport struct {
	ImportRequest
	o        *Objects
	permit   Permit
	list     []byte // see metapb.Import
	position int    // the index of the version that is being written
}

// resume returns the number of versions that an earlier import of the same list has written. It
// discards what any other import has left.
func (k *keyImport) resume(ctx context.Context) (int, error) {
	a, err := k.o.imports(ctx, k.Bucket, k.Key)
	if p := a.GetProgress(); p != nil {
		if !a.Known && bytes.Equal(p.List, k.list) {
			return int(p.Written), nil
		}
		err = k.o.discardImport(ctx, &k.permit, k.Key)
	}
	if err == nil && a.GetKnown() && k.After == nil {
		err = errKeyKnown
	}
	return 0, err
}

// publish proposes a command of the import, with the data of at most one write.
func (k *keyImport) publish(ctx context.Context, v *metapb.Import, build func(*metapb.Written) *metapb.Command, writes ...*payload.Write) (*metapb.Result, error) {
	try := func() (*metapb.Result, error) {
		return k.o.publish(ctx, "", writes, func(written []*metapb.Written) *metapb.Command {
			c := build(cmp.Or(written...))
			c.Import = v
			return c
		}, &k.permit)
	}
	res, err := try()
	// ImportKey may have skipped resume. After errs.Conflict, the data is still prepared.
	if errs.Is(err, errs.Conflict) && len(k.Versions) == 1 {
		if _, err := k.resume(ctx); err != nil {
			return res, conflictIfAborted(err)
		}
		res, err = try()
	}
	return res, conflictIfAborted(err)
}

// conflictIfAborted turns the loss of an import's upload into errs.Conflict.
func conflictIfAborted(err error) error {
	if errs.Is(err, errs.NoSuchUpload) {
		return errs.E("", errs.Conflict, "another import of the key, or a client, has aborted the import's upload")
	}
	return err
}

func (o *Objects) imports(ctx context.Context, bucket, key string) (*metapb.ImportsAnswer, error) {
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Imports{Imports: &metapb.ImportsQuery{Bucket: bucket, Key: key}}})
	return a.GetImports(), err
}

// DiscardImport removes the versions of an unfinished key, and the open upload of its import. It
// does nothing if there are none. The caller must have authorized it.
func (o *Objects) DiscardImport(ctx context.Context, bucket, key string) error {
	const op = "objects.DiscardImport"
	if a, err := o.imports(ctx, bucket, key); a.GetProgress() == nil {
		return errs.Wrap(op, err)
	}
	p, err := o.allowImport(ctx, iam.AbortMultipartUpload, bucket, key)
	if err != nil {
		return errs.Wrap(op, err)
	}
	return errs.Wrap(op, o.discardImport(ctx, &p, key))
}

// DiscardImports is DiscardImport for all keys of a bucket. The bucket's origin can be removed only
// afterward.
func (o *Objects) DiscardImports(ctx context.Context, bucket string) error {
	const op = "objects.DiscardImports"
	p, err := o.allowImport(ctx, iam.AbortMultipartUpload, bucket, "")
	if err != nil {
		return errs.Wrap(op, err)
	}
	return errs.Wrap(op, o.discardImports(ctx, &p))
}

func (o *Objects) discardImports(ctx context.Context, p *Permit) error {
	for {
		a, err := o.imports(ctx, p.bucket.Name, "")
		if len(a.GetKeys()) == 0 {
			return err
		}
		for _, key := range a.Keys {
			if err := o.discardImport(ctx, p, key); err != nil {
				return err
			}
		}
	}
}

func (o *Objects) discardImport(ctx context.Context, p *Permit, key string) error {
	for {
		res, _, err := o.propose(ctx, "", func() *metapb.Command {
			return &metapb.Command{Op: &metapb.Command_DiscardImport{DiscardImport: &metapb.DiscardImport{Bucket: p.ref(), Key: key}}}
		}, p)
		if err != nil || res.GetReleased().GetDone() {
			return err
		}
	}
}

// hasOnlyImports reports whether a bucket has unfinished imports, and certainly lists no version.
func (o *Objects) hasOnlyImports(ctx context.Context, bucket string) bool {
	if a, _ := o.imports(ctx, bucket, ""); len(a.GetKeys()) == 0 {
		return false
	}
	page, err := o.versions(ctx, &metapb.ListVersionsQuery{Bucket: bucket, Limit: 1})
	return err == nil && len(page.Entries) == 0
}

// KeyCreator is a Keys that can create the KMS keys of imported and replicated versions.
type KeyCreator interface {
	// EnsureMaster returns the ARN of the KMS key with a name in the account whose canonical ID is
	// owner, even if the key is disabled. It creates the key if there is none. A key of MinIO needs no
	// permission.
	EnsureMaster(ctx context.Context, owner, name string, ofMinIO bool) (arn string, err error)
}

// SealOfImport returns the encryption that an encrypted version has in bucket b once it is
// imported, or nil if the version is not encrypted. It creates a missing KMS key.
func (o *Objects) SealOfImport(ctx context.Context, b *metapb.BucketRow, v object.ImportedVersion) (*metapb.Seal, error) {
	const op = "objects.SealOfImport"
	keys, creates := o.keys.(KeyCreator)
	switch s := v.Row.GetSeal(); {
	case s == nil:
		return nil, nil
	case s.Kind == object.SealedByStore:
		return &metapb.Seal{Kind: s.Kind}, nil
	case s.Kind != object.SealedByMaster:
		return nil, errs.E(op, errs.InvalidRequest, "of encrypted objects, only those with SSE-S3 or SSE-KMS can be imported")
	case v.KMSKey == "":
		return &metapb.Seal{Kind: s.Kind, Context: s.Context}, nil
	case !creates:
		return nil, errNoKeys
	default:
		arn, err := keys.EnsureMaster(ctx, b.Owner, v.KMSKey, true)
		return &metapb.Seal{Kind: s.Kind, Context: s.Context, Master: arn}, errs.Wrap(op, err)
	}
}

package objects

import (
	"context"
	"crypto/rand"
	"errors"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/payload"
	"minikv/gateway/payload/sse"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Encryption specifies the server-side encryption of a new object. The zero value selects the
// bucket's default, or else the store's.
type Encryption struct {
	Kind      uint32 // one of the object.SealedBy constants, or 0 for the default
	Master    string // the SSE-KMS key as the client named it; "" for the store's default key
	Context   string
	BucketKey bool
	Customer  []byte // the SSE-C key
	// WithoutDefault is the Kind for an object whose bucket and store have no default encryption.
	WithoutDefault uint32

	HasBucketKey bool // the client set BucketKey, so the bucket's default does not apply
}

// Keys provides the keys that encrypt objects. Package gateway/kms implements it.
type Keys interface {
	// Master resolves the name of a KMS key to its ARN, and checks that the caller may encrypt with
	// the key or, if open is set, decrypt with it. If the caller is a service, the name is resolved in
	// the account of owner, the bucket's owner.
	Master(ctx context.Context, ask *Ask, owner, name string, open bool) (arn string, err error)
	// Check is like Master, but stores nothing, and also finds out whether a Vault has the key.
	Check(ctx context.Context, ask *Ask, owner, name string, open bool) (arn string, err error)
	// Newest returns the current data key under a KMS key, or under the store's default key if master
	// is empty.
	Newest(ctx context.Context, master string) (sse.Key, error)
	// ByID returns the secret of the data key with the given ID.
	ByID(ctx context.Context, id []byte) ([]byte, error)
	// Forget drops all cached data keys, because the store may have lost one of them.
	Forget()
}

// writeCipher holds the encryption metadata and the key of one write. A nil *writeCipher means that
// the write is not encrypted.
type writeCipher struct {
	seal *metapb.Seal
	key  sse.Key
}

func (s *writeCipher) row() *metapb.Seal {
	if s == nil {
		return nil
	}
	return s.seal
}

func (s *writeCipher) encryptionKey() *sse.Key {
	if s == nil {
		return nil
	}
	return &s.key
}

// errDefaultEncryptionChanged reports that a bucket's default encryption changed after a write had
// chosen its encryption. The write must start over with the new default.
var errDefaultEncryptionChanged = errors.New("the default encryption of the bucket has changed")

// defaultEncryption returns the encryption of objects whose requests specify none: the bucket's
// default, or else the store's.
func (o *Objects) defaultEncryption(b bucketAccess) Encryption {
	switch e := b.encryption; {
	case e == nil:
		return o.encrypt
	case e.KMS:
		return Encryption{Kind: object.SealedByMaster, Master: e.Master}
	}
	return Encryption{Kind: object.SealedByStore}
}

// EncryptsByDefault reports whether the store encrypts objects in buckets without a default.
func (o *Objects) EncryptsByDefault() bool { return o.encrypt.Kind != 0 }

// cipherForWrite chooses the encryption and the key for a write to the permit's bucket. If a change
// of the bucket's default later invalidates that choice, the proposal fails with
// errDefaultEncryptionChanged.
func (o *Objects) cipherForWrite(ctx context.Context, p *Permit, want Encryption) (*writeCipher, error) {
	if want.Kind == object.SealedByCustomer && p.bucket.encryption != nil && p.bucket.encryption.Blocked {
		return nil, accessDenied("the bucket does not accept objects encrypted with customer-provided keys (SSE-C)")
	}
	used := o.withDefault(want, p.bucket)
	if want.Kind == 0 || want.Kind == object.SealedByMaster {
		p.checkEncryption = func(b bucketAccess) error {
			if now := o.withDefault(want, b); now.Kind != used.Kind || now.Master != used.Master || now.BucketKey != used.BucketKey {
				return errDefaultEncryptionChanged
			}
			return nil
		}
	}
	return o.newCipher(ctx, &p.ask, p.bucket.GetOwner(), used)
}

// withDefault completes the encryption that a request specifies from the defaults of its bucket and
// the store.
func (o *Objects) withDefault(want Encryption, b bucketAccess) Encryption {
	e := want
	if e.Kind == 0 {
		e = o.defaultEncryption(b)
	}
	if e.Kind == 0 {
		e.Kind = want.WithoutDefault
	}
	byDefault := !want.HasBucketKey && b.encryption != nil && b.encryption.BucketKey
	e.BucketKey = e.Kind == object.SealedByMaster && (want.BucketKey || byDefault)
	return e
}

func (o *Objects) newCipher(ctx context.Context, ask *Ask, owner string, want Encryption) (*writeCipher, error) {
	if want.Kind == 0 {
		return nil, nil
	}
	s := &writeCipher{seal: &metapb.Seal{Kind: want.Kind, Context: want.Context, BucketKey: want.BucketKey}}
	if want.Kind == object.SealedByCustomer {
		s.seal.Customer, s.key = sse.Mark(want.Customer), sse.Key{Secret: want.Customer}
		return s, nil
	}
	if o.keys == nil {
		return nil, errs.E("objects.seal", errs.Unsupported, "this gateway has no encryption keys")
	}
	var err error
	if want.Master != "" {
		if s.seal.Master, err = o.keys.Master(ctx, ask, owner, want.Master, false); err != nil {
			return nil, err
		}
	}
	if s.key, err = o.keys.Newest(ctx, s.seal.Master); err != nil {
		return nil, err
	}
	s.key.Context = want.Context
	return s, nil
}

// cipherForPart returns the encryption and the key for a part, which match those of its upload. The
// argument customer is the SSE-C key that was sent with the part.
func (o *Objects) cipherForPart(ctx context.Context, ask *Ask, up *metapb.Seal, customer []byte) (*writeCipher, error) {
	if err := checkCustomerKey(up, customer, partNeedsCustomerKey, errWrongPartKey); err != nil || up == nil {
		return nil, err
	}
	s := &writeCipher{seal: up, key: sse.Key{Secret: customer}}
	if up.Kind != object.SealedByCustomer {
		var err error
		if up.Master != "" {
			if _, err := o.keysOrNone().Master(ctx, ask, "", up.Master, false); err != nil {
				return nil, err
			}
		}
		if s.key, err = o.keysOrNone().Newest(ctx, up.Master); err != nil {
			return nil, err
		}
	}
	s.key.Context = up.Context
	return s, nil
}

// These are S3's error messages for an SSE-C key that is missing or not applicable.
const (
	needsCustomerKey = "The object was stored using a form of Server Side Encryption. The correct parameters must be provided to retrieve the object."
	needsNoKey       = "The encryption parameters are not applicable to this object."

	partNeedsCustomerKey = "The multipart upload initiate requested encryption. Subsequent part requests must include the appropriate encryption parameters."
)

// errWrongKey returns the 403 error for a read with the wrong SSE-C key. For a part of an upload,
// S3 responds with 400 instead; see errWrongPartKey.
func errWrongKey() error {
	return &errs.Error{Op: "objects.Unlock", Kind: errs.AccessDenied, Msg: "wrong customer key", Cause: s3.NewError(s3.CodeAccessDenied,
		"Requests specifying Server Side Encryption with Customer provided keys must provide the correct secret key.")}
}

func errWrongPartKey() error {
	return errs.E("objects.Unlock", errs.InvalidRequest, "The provided encryption parameters did not match the ones used originally.")
}

// Unlock checks the SSE-C key of a request to read the object. It fails if the key is wrong, is
// missing (nil) for an SSE-C object, or is given for any other object.
func (obj *Object) Unlock(customer []byte) error {
	return checkCustomerKey(obj.Row.GetSeal(), customer, needsCustomerKey, errWrongKey)
}

func checkCustomerKey(s *metapb.Seal, customer []byte, missing string, wrong func() error) error {
	const op = "objects.Unlock"
	switch sealed := s.GetKind() == object.SealedByCustomer; {
	case sealed && len(customer) == 0:
		return errs.E(op, errs.InvalidRequest, "%s", missing)
	case !sealed && len(customer) > 0:
		return errs.E(op, errs.InvalidRequest, needsNoKey)
	case sealed && !sse.Marked(s.Customer, customer):
		return wrong()
	}
	return nil
}

// mayDecrypt checks that the caller may decrypt with the object's KMS key. It succeeds if the
// object is not encrypted with a named KMS key.
func (o *Objects) mayDecrypt(ctx context.Context, ask *Ask, row *metapb.ObjectRow) error {
	if row.GetSeal().GetMaster() == "" {
		return nil
	}
	_, err := o.keysOrNone().Master(ctx, ask, "", row.Seal.Master, true)
	return err
}

// decryptionKeys returns a function that provides the ciphers to decrypt an object's data. It
// returns nil if the object is not encrypted.
func (o *Objects) decryptionKeys(s *metapb.Seal, customer []byte) payload.Keys {
	if s == nil {
		return nil
	}
	return func(ctx context.Context, c *metapb.Cipher) (*sse.Cipher, error) {
		k := sse.Key{Secret: customer, Context: s.Context}
		if len(c.Key) > 0 {
			var err error
			if k.Secret, err = o.keysOrNone().ByID(ctx, c.Key); err != nil {
				return nil, err
			}
		} else if len(customer) == 0 {
			return nil, errs.E("objects.open", errs.InvalidRequest, needsCustomerKey)
		}
		return k.Open(c)
	}
}

func (o *Objects) keysOrNone() Keys {
	if o.keys == nil {
		return noKeys{}
	}
	return o.keys
}

// noKeys implements Keys for a gateway without Options.Keys. All its lookups fail.
type noKeys struct{}

var errNoKeys = errs.E("objects.keys", errs.Locked, "this gateway has no keys to decrypt objects")

func (noKeys) Master(context.Context, *Ask, string, string, bool) (string, error) {
	return "", errNoKeys
}

func (noKeys) Check(context.Context, *Ask, string, string, bool) (string, error) {
	return "", errNoKeys
}
func (noKeys) Newest(context.Context, string) (sse.Key, error) { return sse.Key{}, errNoKeys }
func (noKeys) ByID(context.Context, []byte) ([]byte, error)    { return nil, errNoKeys }
func (noKeys) Forget()                                         {}

// etagOf returns the ETag of a whole body: its MD5, or random bytes with SSE-KMS and SSE-C, where
// the MD5 would reveal information about the plaintext.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/API/API_Object.html
func etagOf(s *metapb.Seal, sums *digest.Sums) (etag [16]byte) {
	if object.HidesMD5(s) {
		rand.Read(etag[:]) // never fails
		return etag
	}
	return sums.MD5
}

// reencrypt reads back the prepared write w, which was encrypted with was, and writes it again
// encrypted with now. Either may be nil for no encryption. It always aborts w.
func (o *Objects) reencrypt(ctx context.Context, w *payload.Write, to destination, was, now *writeCipher, want digest.Set, inlineMax int) (*payload.Write, error) {
	defer w.Abort()
	written, err := w.Written(ctx)
	if err != nil {
		return nil, err
	}
	var r *payload.Reader
	opt := payload.ReadOptions{}
	if was != nil {
		opt.Keys = func(_ context.Context, c *metapb.Cipher) (*sse.Cipher, error) { return was.key.Open(c) }
	}
	switch {
	case written.GetInline() != nil:
		r, err = o.store.NewInlineReader(ctx, written.Inline, 0, w.Size(), opt)
	default:
		r, err = o.store.NewReader(ctx, payload.OneSlice(written.GetRun(), 0, w.Size()), w.Size(), opt)
	}
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return o.write(ctx, Body{Reader: r, Size: int64(w.Size()), to: to}, want, inlineMax, now.encryptionKey())
}

// encryptionOf returns the default encryption in a bucket's documents, or nil if there is none.
func encryptionOf(set bucketconfig.Set) *bucketconfig.Encryption {
	if e, ok := set[bucketconfig.EncryptionName].(bucketconfig.Encryption); ok {
		return &e
	}
	return nil
}

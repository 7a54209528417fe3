package objects

import (
	"context"
	"crypto/rand"
	"errors"

	"minikv/gateway/documents"
	"minikv/gateway/payload"
	"minikv/gateway/s3"
	"minikv/gateway/seal"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Encryption is how an object is to be sealed. The zero value: as its bucket has it, or else the
// store.
type Encryption struct {
	Kind      uint32 // object.SealedBy...; 0: see above
	Master    string // of SealedByMaster: a key as the client names it; "": the store's own
	Context   string
	BucketKey bool
	Customer  []byte // of SealedByCustomer: the key
	// WithoutDefault is the Kind for an object whose bucket and store have no default encryption.
	WithoutDefault uint32

	HasBucketKey bool // the client chose BucketKey; else the bucket's default can turn it on
}

// Keys finds the keys that seal objects. Implemented by gateway/kms.
type Keys interface {
	// Master finds the key that a client names, and asks whether the asker may seal with it, or open.
	// It gives the key's ARN. owner has the bucket: where a service writes, names are those of its
	// keys.
	Master(ctx context.Context, ask *Ask, owner, name string, open bool) (arn string, err error)
	// Newest is the key that seals now, itself sealed by a master key; "": by the store's own.
	Newest(ctx context.Context, master string) (seal.Key, error)
	// ByID is the secret of such a key.
	ByID(ctx context.Context, id []byte) ([]byte, error)
	// Forget what is known: the store has lost a key.
	Forget()
}

// writeCipher is how one write is sealed. nil: it is not.
type writeCipher struct {
	seal *metapb.Seal
	key  seal.Key
}

func (s *writeCipher) row() *metapb.Seal {
	if s == nil {
		return nil
	}
	return s.seal
}

func (s *writeCipher) encryptionKey() *seal.Key {
	if s == nil {
		return nil
	}
	return &s.key
}

// errDefaultEncryptionChanged says that a bucket got another default encryption since the bytes of
// a write were sealed.
var errDefaultEncryptionChanged = errors.New("the default encryption of the bucket has changed")

// defaultEncryption is how a bucket has objects sealed of which their writers say nothing.
func (o *Objects) defaultEncryption(b bucketAccess) Encryption {
	switch e := b.encryption; {
	case e == nil:
		return o.encrypt
	case e.KMS:
		return Encryption{Kind: object.SealedByMaster, Master: e.Master}
	}
	return Encryption{Kind: object.SealedByStore}
}

// cipherForWrite finds the key for a write to the permit's bucket. If that gets another default
// meanwhile, the decision of the write fails with errDefaultEncryptionChanged.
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

// withDefault fills in what a request leaves open from the default encryption of its bucket.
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
	if err := o.raiseLevel(ctx, object.LevelSealed); err != nil {
		return nil, err
	}
	s := &writeCipher{seal: &metapb.Seal{Kind: want.Kind, Context: want.Context, BucketKey: want.BucketKey}}
	if want.Kind == object.SealedByCustomer {
		s.seal.Customer, s.key = seal.Mark(want.Customer), seal.Key{Secret: want.Customer}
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

// cipherForPart is how a part is sealed: like its upload. customer is the key that came with it.
func (o *Objects) cipherForPart(ctx context.Context, ask *Ask, up *metapb.Seal, customer []byte) (*writeCipher, error) {
	if err := checkCustomerKey(up, customer, partNeedsCustomerKey, errWrongPartKey); err != nil || up == nil {
		return nil, err
	}
	s := &writeCipher{seal: up, key: seal.Key{Secret: customer}}
	if up.Kind != object.SealedByCustomer {
		var err error
		if up.Master != "" {
			_, err = o.keysOrNone().Master(ctx, ask, "", up.Master, false)
		}
		if err == nil {
			s.key, err = o.keysOrNone().Newest(ctx, up.Master)
		}
		if err != nil {
			return nil, err
		}
	}
	s.key.Context = up.Context
	return s, nil
}

// Texts that clients get for a key that is missing or not wanted. Source: what S3 answers.
const (
	needsCustomerKey = "The object was stored using a form of Server Side Encryption. The correct parameters must be provided to retrieve the object."
	needsNoKey       = "The encryption parameters are not applicable to this object."

	partNeedsCustomerKey = "The multipart upload initiate requested encryption. Subsequent part requests must include the appropriate encryption parameters."
)

// A wrong customer key is 403 for a read, and 400 for a part of an upload, as on S3.
func errWrongKey() error {
	return &errs.Error{Op: "objects.Unlock", Kind: errs.AccessDenied, Msg: "wrong customer key", Cause: s3.NewError(s3.CodeAccessDenied,
		"Requests specifying Server Side Encryption with Customer provided keys must provide the correct secret key.")}
}

func errWrongPartKey() error {
	return errs.E("objects.Unlock", errs.InvalidRequest, "The provided encryption parameters did not match the ones used originally.")
}

// Unlock checks the key that came with a request to read the object; nil: none did.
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
	case sealed && !seal.Marked(s.Customer, customer):
		return wrong()
	}
	return nil
}

// mayDecrypt asks for the right to decrypt by the key that has a name and sealed the object.
func (o *Objects) mayDecrypt(ctx context.Context, ask *Ask, row *metapb.ObjectRow) error {
	if row.GetSeal().GetMaster() == "" {
		return nil
	}
	_, err := o.keysOrNone().Master(ctx, ask, "", row.Seal.Master, true)
	return err
}

// decryptionKeys finds the ciphers of what was sealed; nil: the seal is none.
func (o *Objects) decryptionKeys(s *metapb.Seal, customer []byte) payload.Keys {
	if s == nil {
		return nil
	}
	return func(ctx context.Context, c *metapb.Cipher) (*seal.Cipher, error) {
		k := seal.Key{Secret: customer, Context: s.Context}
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

// noKeys is for gateways that were given none.
type noKeys struct{}

var errNoKeys = errs.E("objects.keys", errs.Locked, "this gateway has no keys to decrypt objects")

func (noKeys) Master(context.Context, *Ask, string, string, bool) (string, error) {
	return "", errNoKeys
}
func (noKeys) Newest(context.Context, string) (seal.Key, error) { return seal.Key{}, errNoKeys }
func (noKeys) ByID(context.Context, []byte) ([]byte, error)     { return nil, errNoKeys }
func (noKeys) Forget()                                          {}

// etagOf is the ETag of a whole body: its MD5, but where that would tell of bytes that others may
// not know. Source: https://docs.aws.amazon.com/AmazonS3/latest/API/API_Object.html
func etagOf(s *metapb.Seal, sums *digest.Sums) (etag [16]byte) {
	if object.HidesMD5(s) {
		rand.Read(etag[:]) // never fails
		return etag
	}
	return sums.MD5
}

// reencrypt writes a body once more that was written, but otherwise sealed.
func (o *Objects) reencrypt(ctx context.Context, w *payload.Write, to destination, was, now *writeCipher, want digest.Set, inlineMax int) (*payload.Write, error) {
	defer w.Abort()
	written, err := w.Written(ctx)
	if err != nil {
		return nil, err
	}
	var r *payload.Reader
	opt := payload.ReadOptions{}
	if was != nil {
		opt.Keys = func(_ context.Context, c *metapb.Cipher) (*seal.Cipher, error) { return was.key.Open(c) }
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

// encryptionOf is the default that a bucket's documents have; nil: none.
func encryptionOf(set documents.Set) *documents.Encryption {
	if e, ok := set[documents.EncryptionName].(documents.Encryption); ok {
		return &e
	}
	return nil
}

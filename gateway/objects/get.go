package objects

import (
	"bytes"
	"context"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/iam"
	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Bounds of reading.
const (
	openTriesMax   = 4    // a version that vanishes between its row and its first byte
	firstPartsPage = 32   // part rows that come with the object's row
	partsPageMax   = 1000 // part rows of one query
)

// GetRequest names a version of an object and says what is likely to be read of it, so that one
// metadata read is enough.
type GetRequest struct {
	Bucket  object.Bucket // this and Key are the ask's
	Key     object.Key
	Version string // as the client wrote it; "": the current one
	// PartNumber asks for one part, 1 to 10,000. 0: none.
	PartNumber uint32
	// WantBody says that bytes will be read, from Offset on; with FromEnd, Offset counts back from
	// the end. Only a hint.
	WantBody bool
	// Customer is the key that came with the request; nil: none.
	Customer []byte
	Offset   uint64
	FromEnd  bool
	// ReadOptions say for whom the bytes are read.
	payload.ReadOptions
}

// Object is a version as one metadata read found it.
type Object struct {
	Bucket *metapb.BucketRow
	Row    *metapb.ObjectRow // nil: no such key or version. It may be a delete marker
	Size   uint64            // of the whole object, in bytes
	// Owner is the canonical id of the object's, once an ask was answered.
	Owner string
	// ACL is the object's, likewise; nil: private, or the bucket takes none.
	ACL        *iam.ACL
	TakesNoACL bool // see Permit.TakesNoACL
	// Part is the row of the part that PartNumber asked for. nil: no such part, or a body that
	// is not made of parts.
	Part *metapb.PartRow

	objects *Objects
	key     string            // without a request
	request *GetRequest       // nil: made by OfRow
	inline  *metapb.InlineRow // nil: not asked for, or the bytes are elsewhere
	parts   []*metapb.PartRow // the first page, from about the wanted offset on
	more    bool              // parts follow after the page
}

// Stat reads a version's row, linearizably and in one metadata read. A missing key is not an error
// here: Row is nil. errs.NoSuchBucket, *Denied.
func (o *Objects) Stat(ctx context.Context, ask Ask, req GetRequest) (*Object, error) {
	req.Bucket, req.Key = ask.Bucket, ask.Key
	obj, err := o.stat(ctx, req)
	if err == nil {
		err = o.authorizeRead(ctx, &ask, obj)
	}
	if err != nil {
		return nil, err
	}
	return obj, nil
}

func (o *Objects) stat(ctx context.Context, req GetRequest) (*Object, error) {
	const op = "objects.Stat"
	q := &metapb.GetObjectQuery{Bucket: string(req.Bucket), Key: string(req.Key), Version: req.Version}
	switch {
	case req.PartNumber > 0:
		q.WantParts, q.PartNumber, q.PartsLimit = true, req.PartNumber, 1
	case req.WantBody:
		q.WantInline = true
		q.WantParts, q.Offset, q.OffsetFromEnd, q.PartsLimit = true, req.Offset, req.FromEnd, firstPartsPage
	}
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_GetObject{GetObject: q}})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	g := a.GetGetObject()
	if g.GetBucket() == nil {
		return nil, errs.E(op, errs.NoSuchBucket, "%s", req.Bucket)
	}
	obj := &Object{Bucket: g.Bucket, Row: g.Row, Size: g.Row.GetSize(), objects: o, request: &req, inline: g.Inline, parts: g.Parts, more: g.MoreParts}
	if req.PartNumber > 0 && len(g.Parts) > 0 && g.Parts[0].Number == req.PartNumber {
		obj.Part = g.Parts[0]
	}
	return obj, nil
}

// Open reads a version: its row, by which the ask is answered; then choose looks at it (conditions,
// range) and says which n bytes from off are wanted, and then the first bytes, verified. Should the
// version vanish in between, it starts over, a few times; choose is then called again. choose's
// error is returned as it is, with the object. n = 0 gives an empty Reader. Close the Reader.
func (o *Objects) Open(ctx context.Context, ask Ask, req GetRequest, choose func(*Object) (off, n uint64, err error)) (*Object, *payload.Reader, error) {
	if err := ask.requireAction(iam.GetObject); err != nil {
		return nil, nil, err
	}
	req.Bucket, req.Key = ask.Bucket, ask.Key
	return o.read(ctx, req, func(obj *Object) (off, n uint64, err error) {
		if err := o.authorizeRead(ctx, &ask, obj); err != nil {
			return 0, 0, err
		}
		if err := o.mayDecrypt(ctx, &ask, obj.Row); err != nil {
			return 0, 0, err
		}
		return choose(obj)
	})
}

func (o *Objects) read(ctx context.Context, req GetRequest, decide func(*Object) (off, n uint64, err error)) (*Object, *payload.Reader, error) {
	leave := o.readers.enter()
	obj, r, err := o.open(ctx, req, decide)
	if r == nil {
		leave()
	} else {
		r.OnClose(leave)
	}
	return obj, r, err
}

func (o *Objects) open(ctx context.Context, req GetRequest, decide func(*Object) (off, n uint64, err error)) (*Object, *payload.Reader, error) {
	for try := 1; ; try++ {
		obj, err := o.stat(ctx, req)
		if err != nil {
			return nil, nil, err
		}
		off, n, err := decide(obj)
		if err != nil {
			return obj, nil, err
		}
		r, err := obj.openRange(ctx, off, n)
		switch {
		case err == nil:
			return obj, r, nil
		case !errs.Is(err, errs.SourceChanged):
			return obj, nil, err
		case try == openTriesMax:
			return obj, nil, errs.WrapKind("objects.Open", errs.Unavailable, err)
		}
	}
}

// OpenRow reads the whole body of a row from a listing or a batch, if the asker may do that with
// its key.
func (o *Objects) OpenRow(ctx context.Context, ask Ask, bucket *metapb.BucketRow, e ListEntry) (*payload.Reader, error) {
	if err := o.MayRead(ctx, ask, bucket, e); err != nil {
		return nil, err
	}
	obj := o.objectFromEntry(bucket, e)
	return obj.openRange(ctx, 0, obj.Size)
}

// MayRead returns the refusal that OpenRow would, without reading the body.
func (o *Objects) MayRead(ctx context.Context, ask Ask, bucket *metapb.BucketRow, e ListEntry) error {
	if e.hiddenTags != nil {
		e.Row = proto.CloneOf(e.Row)
		e.Row.Tags = *e.hiddenTags
	}
	ask.Action, ask.Key, ask.object = iam.GetObject, object.Key(e.Key), objectAccessOf(e.Row)
	if err := o.authorizeOnRow(ctx, &ask, bucket); err != nil {
		return err
	}
	if err := o.mayDecrypt(ctx, &ask, e.Row); err != nil {
		return err
	}
	return checkCustomerKey(e.Row.GetSeal(), nil, needsCustomerKey, errWrongKey)
}

func (o *Objects) objectFromEntry(bucket *metapb.BucketRow, e ListEntry) *Object {
	return &Object{Bucket: bucket, Row: e.Row, Size: e.Row.GetSize(), key: e.Key, objects: o, inline: e.Inline, more: true}
}

// Allows answers a further ask about the object.
func (obj *Object) Allows(ctx context.Context, ask Ask) bool {
	ask.object = objectAccessOf(obj.Row)
	return obj.objects.authorizeOnRow(ctx, &ask, obj.Bucket) == nil
}

// PartRange is where part number of the object lies. An object that is not made of parts is its own
// part 1. Other numbers are errs.InvalidPartNumber. Only for the PartNumber that was asked for.
func (obj *Object) PartRange(number uint32) (off, n uint64, err error) {
	switch {
	case obj.Part != nil && obj.Part.Number == number:
		return obj.Part.Offset, obj.Part.Size, nil
	case obj.Row.GetParts() == 0 && number == 1:
		return 0, obj.Size, nil
	}
	return 0, 0, errs.E("objects.PartRange", errs.InvalidPartNumber, "the object has no part %d", number)
}

// openRange reads n bytes from off on; they must lie within the object, else errs.InvalidRange.
// The first bytes are read and verified before it returns. errs.SourceChanged: the version is
// gone, stat again (Open does). Whoever calls it has asked for the right to read, which the
// object does not know.
func (obj *Object) openRange(ctx context.Context, off, n uint64) (*payload.Reader, error) {
	const op = "objects.openRange"
	if off > obj.Size || n > obj.Size-off {
		return nil, errs.E(op, errs.InvalidRange, "bytes %d to %d of an object of %d", off, off+n, obj.Size)
	}
	var slices payload.Slices
	switch {
	case object.AtOrigin(obj.Row):
		return obj.originRange(ctx, off, n)
	case object.RunOf(obj.Row) != nil:
		slices = payload.OneSlice(object.RunOf(obj.Row), off, n)
	case n > 0:
		slices = obj.partSlices(off)
	}
	var opt payload.ReadOptions
	var customer []byte
	if obj.request != nil {
		opt, customer = obj.request.ReadOptions, obj.request.Customer
	}
	opt.Keys = obj.objects.decryptionKeys(obj.Row.GetSeal(), customer)
	var r *payload.Reader
	var err error
	if obj.Row.GetInline() {
		r, err = obj.inlineRange(ctx, off, n, opt)
	} else {
		r, err = obj.objects.store.NewReader(ctx, slices, n, opt)
	}
	if err == nil {
		return r, nil
	}
	if !errs.Is(err, errs.BlobMissing) {
		return nil, errs.Wrap(op, err)
	}
	gone, serr := obj.replaced(ctx)
	switch {
	case serr != nil:
		return nil, errs.Wrap(op, serr)
	case gone:
		return nil, errs.WrapKind(op, errs.SourceChanged, err)
	}
	return nil, errs.WrapKind(op, errs.Unavailable, err)
}

// replaced says whether the key has another version now than this one.
func (obj *Object) replaced(ctx context.Context) (bool, error) {
	if obj.request == nil {
		return true, nil
	}
	now, err := obj.objects.stat(ctx, *obj.request)
	if errs.Is(err, errs.NoSuchBucket) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	return !bytes.Equal(now.Row.GetVersion(), obj.Row.GetVersion()), nil
}

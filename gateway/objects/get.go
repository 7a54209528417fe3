package objects

import (
	"bytes"
	"context"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// These constants limit retries and page sizes.
const (
	openTriesMax   = 4    // attempts if an object keeps changing after its row was read
	firstPartsPage = 32   // part rows that are read together with the object's row
	partsPageMax   = 1000 // part rows in one query
)

// GetRequest names an object version and hints at what will be read of it, so that one metadata
// read is enough.
type GetRequest struct {
	Bucket  object.Bucket // Stat and Open set Bucket and Key from the Ask
	Key     object.Key
	Version string // the version ID as the client sent it; "" for the current version
	// PartNumber selects one part by its position, from 1 to 10,000, whichever numbers the upload has
	// used. Zero selects none.
	PartNumber uint32
	// WantBody hints that data will be read, starting at Offset. If FromEnd is set, Offset counts back
	// from the end. Length is the number of bytes, or 0 if that is unknown.
	WantBody bool
	// Customer is the request's SSE-C key, or nil.
	Customer []byte
	Offset   uint64
	FromEnd  bool
	Length   uint64
	// ReadOptions names the account that the read's memory is charged to, and how to interrupt a
	// stalled client.
	payload.ReadOptions
}

// Object is an object version as one metadata read returned it.
type Object struct {
	Bucket *metapb.BucketRow
	Row    *metapb.ObjectRow // nil if there is no such key or version; may be a delete marker
	Size   uint64            // the size of the whole object, in bytes
	// Owner is the canonical ID of the object's owner. Stat and Open set it.
	Owner string
	// ACL is the object's effective ACL, which Stat and Open set. It is nil if the object is private
	// or the bucket ignores the ACL.
	ACL        *iam.ACL
	TakesNoACL bool // see Permit.TakesNoACL
	// Part is the row of the part that GetRequest.PartNumber selected. It is nil if there is no such
	// part or the object has no parts.
	Part *metapb.PartRow

	objects *Objects
	key     string            // set only if request is nil
	request *GetRequest       // nil if the Object comes from objectFromEntry
	inline  *metapb.InlineRow // nil if the data was not requested or is not inline
	parts   []*metapb.PartRow // the first page of parts, from about the requested offset
	more    bool              // more parts follow that page

	unfinished bool // Row is nil because the import of the key is unfinished
}

// Stat reads the row of an object version in one linearizable metadata read, and authorizes ask
// against it. A missing key is not an error; the result then has a nil Row. Stat returns
// errs.NoSuchBucket if there is no such bucket, and a *Denied if the request is refused.
func (o *Objects) Stat(ctx context.Context, ask Ask, req GetRequest) (*Object, error) {
	req.Bucket, req.Key = ask.Bucket, ask.Key
	obj, err := o.stat(ctx, req)
	if err != nil {
		return nil, err
	}
	if err := o.authorizeRead(ctx, &ask, obj); err != nil {
		return nil, err
	}
	return obj, nil
}

func (o *Objects) stat(ctx context.Context, req GetRequest) (*Object, error) {
	for try := 1; ; try++ {
		obj, err := o.statOnce(ctx, req)
		if !errs.Is(err, errs.BlobMissing) { // the version was removed while its part was looked for
			return obj, err
		}
		if try == openTriesMax {
			return nil, errs.WrapKind("objects.Stat", errs.Unavailable, err)
		}
	}
}

func (o *Objects) statOnce(ctx context.Context, req GetRequest) (*Object, error) {
	const op = "objects.Stat"
	q := &metapb.GetObjectQuery{Bucket: string(req.Bucket), Key: string(req.Key), Version: req.Version}
	switch {
	case req.PartNumber > 0:
		q.WantParts, q.PartsLimit = true, 1
		q.PartNumber = req.PartNumber
	case req.WantBody:
		q.WantInline = true
		q.WantParts, q.PartsLimit = true, partsFor(req.Length)
		q.Offset, q.OffsetFromEnd = req.Offset, req.FromEnd
	}
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_GetObject{GetObject: q}})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	g := a.GetGetObject()
	if g.GetBucket() == nil {
		return nil, errs.E(op, errs.NoSuchBucket, "%s", req.Bucket)
	}
	obj := &Object{
		Bucket: g.Bucket, Row: g.Row, Size: g.Row.GetSize(), objects: o, request: &req,
		inline: g.Inline, parts: g.Parts, more: g.MoreParts, unfinished: g.Unfinished,
	}
	if req.PartNumber == 0 || req.PartNumber > g.Row.GetParts() {
		return obj, nil
	}
	if err := obj.selectPart(ctx, req.PartNumber); err != nil {
		return nil, err
	}
	return obj, nil
}

// partsFor returns how many part rows to read with the object's row, for a range of a length that
// may be 0 if it is unknown.
func partsFor(length uint64) uint32 {
	if length == 0 {
		return firstPartsPage
	}
	return uint32(min(length/object.PartBytesMin+2, firstPartsPage))
}

// Open reads the row of an object version, authorizes ask against it, and returns a Reader for its
// data, which the caller must close. The callback choose evaluates the request's conditions and
// range, and returns the offset and length to read; a length of 0 gives an empty Reader. An error
// from choose is returned unchanged, with the object.
//
// The first bytes are read and verified before Open returns. If the version is deleted before that,
// Open starts over a few times, and calls choose again.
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
	read := o.readers.enter()
	obj, r, err := o.open(ctx, req, decide)
	if r == nil {
		read.leave()
	} else {
		read.limitTo(obj)
		r.OnClose(read.leave)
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

// OpenRow returns a Reader for the whole body of an entry from a listing or a batch, if the caller
// may read that key.
func (o *Objects) OpenRow(ctx context.Context, ask Ask, bucket *metapb.BucketRow, e ListEntry) (*payload.Reader, error) {
	if err := o.MayRead(ctx, ask, bucket, e); err != nil {
		return nil, err
	}
	obj := o.objectFromEntry(bucket, e)
	return obj.openRange(ctx, 0, obj.Size)
}

// MayRead returns the authorization error that OpenRow would return, without reading the body.
func (o *Objects) MayRead(ctx context.Context, ask Ask, bucket *metapb.BucketRow, e ListEntry) error {
	if e.hiddenTags != nil {
		e.Row = proto.CloneOf(e.Row)
		e.Row.Tags = *e.hiddenTags
	}
	ask.Action = iam.GetObject
	ask.Key = object.Key(e.Key)
	ask.object = objectAccessOf(e.Row)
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

// Allows reports whether an additional authorization request on the object is allowed.
func (obj *Object) Allows(ctx context.Context, ask Ask) bool {
	ask.object = objectAccessOf(obj.Row)
	return obj.objects.authorizeOnRow(ctx, &ask, obj.Bucket) == nil
}

// PartRange returns the offset and length of a part, which must be the one that
// GetRequest.PartNumber selected. An object without parts counts as its own part 1. For any other
// number, PartRange returns errs.InvalidPartNumber.
func (obj *Object) PartRange(number uint32) (off, n uint64, err error) {
	switch {
	case obj.Part != nil:
		return obj.Part.Offset, obj.Part.Size, nil
	case obj.Row.GetParts() == 0 && number == 1:
		return 0, obj.Size, nil
	}
	return 0, 0, errs.E("objects.PartRange", errs.InvalidPartNumber, "the object has no part %d", number)
}

// openRange returns a Reader for n bytes at offset off, after it has read and verified the first
// bytes. It does no authorization. It returns errs.InvalidRange if the range is not within the
// object, and errs.SourceChanged if the version is gone, in which case the caller should read the
// row again.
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

// replaced reports whether the version has been overwritten or deleted since it was read. An object
// from a listing or a batch is assumed to have been.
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

package meta

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"strings"

	"github.com/minio/sha256-simd"

	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// completeUpload publishes the parts that the client lists as one object. Their rows stay where
// they are. The parts that the client left out move to a new body ID, and are released through the
// deletion queue. A refusal leaves the upload open.
func (t *txn) completeUpload(op *metapb.CompleteUpload, res *metapb.Result) error {
	request := completeRequestDigest(op.Parts)
	b, up, upKey, err := t.upload(op.Upload)
	if isRefusal(err, errs.NoSuchUpload) {
		return t.repeatCompletion(op, request, res)
	}
	if err != nil {
		return err
	}
	if err := checkCompleteParts(op.Parts); err != nil {
		return err
	}
	c := completion{t: t, op: op, up: up, row: &metapb.ObjectRow{
		Version: t.version(), ModifiedMs: t.modifiedMs(), Owner: up.Owner, Attributes: up.Attributes, Tags: up.Tags,
		BodyId: up.Id, Parts: uint32(len(op.Parts)), Acl: up.Acl, Lock: up.Lock, Seal: up.Seal,
	}}
	if err := c.computeDigests(); err != nil {
		return err
	}
	old, err := t.currentFor(b, up.Key, op.Conditions)
	if err != nil {
		return err
	}
	if err := checkWrite(op.Conditions, old); err != nil {
		return err
	}
	if err := t.checkUploadConditions(b, up.Key, up.Conditions); err != nil {
		return err
	}
	if err := t.checkOriginWrite(b, up.Key); err != nil {
		return err
	}
	if err := c.checkEncrypted(); err != nil {
		return err
	}
	if err := c.store(); err != nil {
		return err
	}
	t.remove(upKey)
	t.stats.uploads--
	if err := t.countPartBytes(b, -int64(up.GetBytes())); err != nil {
		return err
	}
	if err := t.publish(b, up.Key, c.row, old); err != nil {
		return err
	}
	put := putResult(b, c.row)
	res.Value = &metapb.Result_Put{Put: put}
	if up.Imported { // an import finds out from the key whether it has succeeded
		return nil
	}
	t.put(expiryKey(t.now(), up.Id), []byte{})
	return t.store(completedKey(up.Id), &metapb.CompletedRow{
		BucketId: b.Id, Key: up.Key, Request: request, CompletedMs: t.now(), Result: put,
	})
}

// repeatCompletion returns the stored result of an upload that was already completed with the same
// list of parts (I8). Otherwise it refuses with errs.NoSuchUpload.
func (t *txn) repeatCompletion(op *metapb.CompleteUpload, request []byte, res *metapb.Result) error {
	b, err := t.bucket(op.Upload.Bucket)
	if err != nil {
		return err
	}
	row := new(metapb.CompletedRow)
	found, err := t.load(completedKey(op.Upload.UploadId), row)
	if err != nil {
		return err
	}
	if !found || !bytes.Equal(row.BucketId, b.Id) || row.Key != op.Upload.Key || !bytes.Equal(row.Request, request) {
		return noSuchUpload()
	}
	res.Value = &metapb.Result_Put{Put: row.Result}
	return nil
}

// completeRequestDigest returns a digest of the part numbers and ETags, by which a repeated request
// is recognized.
func completeRequestDigest(parts []*metapb.CompletePart) []byte {
	h := sha256.New()
	var buf []byte
	for _, p := range parts {
		buf = binary.BigEndian.AppendUint32(buf[:0], p.Number)
		buf = binary.BigEndian.AppendUint32(buf, uint32(len(p.Etag)))
		h.Write(append(buf, p.Etag...))
	}
	return h.Sum(nil)
}

func checkCompleteParts(parts []*metapb.CompletePart) error {
	if len(parts) == 0 || len(parts) > object.PartsMax {
		return refuse(errs.MalformedBody, "an upload completes with 1 to %d parts", object.PartsMax)
	}
	for i := 1; i < len(parts); i++ {
		if parts[i].Number <= parts[i-1].Number {
			return refuse(errs.InvalidPartOrder, "the parts are not in ascending order")
		}
	}
	return nil
}

// completion holds the state of a CompleteUpload command while it is applied.
type completion struct {
	t      *txn
	op     *metapb.CompleteUpload
	up     *metapb.UploadRow
	row    *metapb.ObjectRow
	parts  []*metapb.PartRow // in order, with offsets, without slices
	stored [][]byte          // the encoded rows of parts
	unused []change          // rows of the parts that the client left out
}

// loadParts reads the upload's parts in one scan, checks them against the client's list, and
// computes their offsets and the object's size.
func (c *completion) loadParts() error {
	want := c.op.Parts
	var short *metapb.PartRow
	slices := 0
	err := scanTable(c.t.b, tableKey(tableParts, c.up.Id), func(k, v []byte) (bool, error) {
		number := binary.BigEndian.Uint32(k[len(k)-numberLen:])
		p := new(metapb.PartRow)
		n, err := decodePartHead(v, p)
		if err != nil {
			return false, err
		}
		if slices += n; slices > uploadSlicesMax && c.t.follows(enforcesLimits) {
			return false, refuse(errs.LimitExceeded, "the parts of the upload were copied from more than %d pieces: copy them again", uploadSlicesMax)
		}
		// Both lists are sorted by number, so the client has left this part out.
		if len(want) == 0 || number < want[0].Number {
			c.unused = append(c.unused, change{bytes.Clone(k), bytes.Clone(v)})
			return true, nil
		}
		if number != want[0].Number || !samePart(want[0], p) {
			return false, invalidPart(want[0].Number)
		}
		// Only the last part may be short. The refusal waits, as an invalid part takes precedence.
		if p.Size < object.PartBytesMin && len(want) > 1 && short == nil {
			short = p
		}
		p.Offset = c.row.Size
		c.row.Size += p.Size
		c.parts = append(c.parts, p)
		c.stored = append(c.stored, bytes.Clone(v))
		want = want[1:]
		return true, nil
	})
	switch {
	case err != nil:
		return err
	case len(want) > 0:
		return invalidPart(want[0].Number)
	case short != nil && !c.up.Imported && !c.t.c.Replica.GetVersion().GetShortParts():
		return refuse(errs.EntityTooSmall, "%s", object.RefusedPart{Number: short.Number, Short: true, Size: short.Size})
	case c.op.ObjectSize != nil && *c.op.ObjectSize != c.row.Size:
		return refuse(errs.InvalidRequest, "the object has %d bytes, x-amz-mp-object-size says %d", c.row.Size, *c.op.ObjectSize)
	}
	return nil
}

// invalidPart returns the refusal for a listed part that does not exist, or that has another ETag
// or checksum.
func invalidPart(number uint32) error {
	return refuse(errs.InvalidPart, "%s", object.RefusedPart{Number: number})
}

// samePart reports whether a part that the client lists matches the stored part. It compares the
// ETag as text, and the checksum if the client gave one.
func samePart(want *metapb.CompletePart, p *metapb.PartRow) bool {
	var buf [64]byte
	if !sameETag(want.Etag, appendETag(buf[:0], p.Etag, 0)) {
		return false
	}
	if want.Checksum.GetAlgorithm() == 0 {
		return true
	}
	have := partChecksum(p, want.Checksum.Algorithm)
	return have != nil && bytes.Equal(have.Value, want.Checksum.Value)
}

// computeDigests loads the parts, and sets the ETag and checksum of the whole object. It refuses
// with errs.BadDigest if the client gave another checksum.
func (c *completion) computeDigests() error {
	a, typ := digest.Algorithm(c.up.ChecksumAlgorithm), digest.Type(c.up.ChecksumType)
	if a == digest.None {
		a, typ = digest.CRC64NVME, digest.FullObject
	}
	if err := c.checkChecksumKinds(a, typ); err != nil {
		return err
	}
	if err := c.loadParts(); err != nil {
		return err
	}
	h := md5.New()
	for _, p := range c.parts {
		h.Write(p.Etag)
	}
	c.row.Etag, c.row.EtagParts = h.Sum(nil), uint32(len(c.parts))
	sum, ok, err := c.joinChecksums(a, typ)
	if err != nil {
		return err
	}
	if ok {
		c.row.Checksum = checksumRow(sum)
	}
	given := c.op.Checksum
	if given.GetAlgorithm() == 0 {
		return nil
	}
	if !ok || !bytes.Equal(given.Value, sum.Bytes()) || (given.Parts != 0 && given.Parts != sum.Parts) {
		return refuse(errs.BadDigest, "the %s of the object is not the one given", a)
	}
	return nil
}

// checkChecksumKinds refuses checksums whose algorithm or type differs from the upload's, and a
// request for a COMPOSITE checksum that lacks the checksum of a part. If the upload has no
// algorithm, the client may list each part with any checksum that was stored for it.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/API/API_CompleteMultipartUpload.html
func (c *completion) checkChecksumKinds(a digest.Algorithm, typ digest.Type) error {
	if g := c.op.ChecksumType; g != 0 && digest.Type(g) != typ {
		return refuse(errs.BadDigest, "%s", object.RefuseChecksumType(typ.String()))
	}
	if g := c.op.Checksum.GetAlgorithm(); g != 0 && g != uint32(a) {
		return refuse(errs.InvalidRequest, "the upload's checksum algorithm is %s", a)
	}
	if c.up.ChecksumAlgorithm == 0 {
		return nil
	}
	for _, p := range c.op.Parts {
		g := p.Checksum.GetAlgorithm()
		if g == 0 && typ == digest.Composite {
			return refuse(errs.InvalidRequest, "The upload was created using a %s checksum. The complete request must include the "+
				"checksum for each part. It was missing for part %d in the request.", strings.ToLower(a.String()), p.Number)
		}
		if g != 0 && g != uint32(a) {
			return refuse(errs.InvalidRequest, "part %d has a checksum of another algorithm than the upload's, %s", p.Number, a)
		}
	}
	return nil
}

// joinChecksums computes the checksum of the whole object from those of its parts. It returns false
// if a part has no such checksum, which is possible if the upload did not ask for one.
func (c *completion) joinChecksums(a digest.Algorithm, typ digest.Type) (digest.Checksum, bool, error) {
	j, err := digest.NewJoiner(a, typ)
	if err != nil {
		return digest.Checksum{}, false, refuse(errs.InvalidRequest, "%s", errs.Message(err))
	}
	for _, p := range c.parts {
		sum := partChecksum(p, uint32(a))
		if sum == nil {
			return digest.Checksum{}, false, nil
		}
		d, err := rowDigest(sum)
		if err != nil {
			return d, false, err
		}
		if err := j.Add(d, p.Size); err != nil {
			return d, false, refuse(errs.InvalidRequest, "%s", errs.Message(err))
		}
	}
	return j.Checksum(), true, nil
}

// store writes the rows of the body and its parts. It moves the parts that the client left out to a
// new body ID, which it queues for deletion.
func (c *completion) store() error {
	t := c.t
	for i, p := range c.parts {
		// Offset and Completed are the last fields of a PartRow and are unset in an open upload, so they
		// can be appended to the encoded row.
		row, err := marshal.MarshalAppend(c.stored[i], &metapb.PartRow{Offset: p.Offset, Completed: true})
		if err != nil {
			return err
		}
		t.put(partKey(c.up.Id, p.Number), row)
	}
	body := &metapb.BodyRow{References: 1, Parts: uint32(len(c.parts)), Size: c.row.Size}
	if err := t.store(bodyKey(c.up.Id), body); err != nil || len(c.unused) == 0 {
		return err
	}
	dead := t.newID(1)
	for _, u := range c.unused {
		t.remove(u.key)
		t.put(append(tableKey(tableParts, dead), u.key[len(u.key)-numberLen:]...), u.value)
	}
	return t.enqueue(&metapb.QueueRow{BodyId: dead})
}

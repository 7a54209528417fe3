package s3api

import (
	"net/http"
	"strings"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/object"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

func (c *call) createUpload() error {
	sums, err := s3.ParseChecksums(c.op, c.Headers)
	if err != nil {
		return err
	}
	conditions, err := c.conditions()
	if err != nil {
		return err
	}
	o, err := c.newObject()
	if err != nil {
		return err
	}
	upload, err := c.s.objects.CreateUpload(c.HTTP.Context(), objects.CreateUploadRequest{
		Encryption: o.encryption,
		Permit:     o.permit, Attributes: o.attributes, Tags: o.tags, ACL: o.acl, Lock: o.lock,
		Checksum: sums.Algorithm, ChecksumType: sums.Type, Conditions: conditions,
	})
	if err != nil {
		return err
	}
	c.setAbortHeaders(o.permit.Bucket(), upload)
	c.setEncryptionHeaders(upload.Seal)
	if sums.Algorithm != digest.None {
		c.Set(s3.HeaderChecksumAlgorithm, sums.Algorithm.String())
		c.Set(s3.HeaderChecksumType, digest.Type(upload.ChecksumType).String())
	}
	c.SendXML(func(dst []byte) []byte {
		return s3.AppendInitiate(dst, string(c.bucket), string(c.key), uploadIDText(upload.Id))
	})
	return nil
}

// partTarget parses the part number and the upload ID of UploadPart or UploadPartCopy.
func (c *call) partTarget() (number uint32, id objects.UploadID, err error) {
	if number, err = s3.ParsePartNumber(c.query); err != nil {
		return 0, id, err
	}
	if number == 0 {
		return 0, id, s3.InvalidArgument("partNumber", "", "Part number must be an integer between 1 and 10000, inclusive")
	}
	id, err = parseUploadID(c.query.Get("uploadId"))
	if err != nil {
		err = c.authorizeBeforeError(err)
	}
	return number, id, err
}

func (c *call) uploadPart() error {
	body, err := c.OpenBody(c.op, object.PartBytesMax)
	if err != nil {
		return err
	}
	number, id, err := c.partTarget()
	if err != nil {
		return err
	}
	if err := s3.CheckWholePart(c.HTTP.Header, number); err != nil {
		return err
	}
	permit, err := c.allow()
	if err != nil {
		return err
	}
	customer, err := c.customerKey()
	if err != nil {
		return err
	}
	repeated, err := c.conditions()
	if err != nil {
		return err
	}
	lock, err := s3.ParseLockHeaders(c.Headers)
	if err != nil {
		return err
	}
	res, err := c.s.objects.PutPart(c.HTTP.Context(), objects.PutPartRequest{
		UploadTarget: objects.UploadTarget{Permit: permit, ID: id, Repeated: repeated, RepeatedLock: lockPB(lock)},
		Number:       number, Customer: customer, Body: body.ObjectBody(&c.Call),
	})
	if err != nil {
		return err
	}
	c.setEncryptionHeaders(res.Upload.Seal)
	c.Set("ETag", digest.ETagOf(res.ETag[:], 0).Quoted())
	sum := partChecksum(res.Checksums, res.Upload)
	if body.Sums.Algorithm != digest.None {
		sum = pickChecksum(res.Checksums, body.Sums.Algorithm)
	}
	if !sum.IsZero() {
		c.Set(sum.Algorithm.Header(), sum.String())
	}
	c.SendEmpty(http.StatusOK)
	return nil
}

// partChecksum returns a part's checksum for the upload's algorithm. It returns zero if the upload
// named no algorithm. The CRC64NVME of such parts is computed only to derive the object's checksum.
func partChecksum(sums []*metapb.Checksum, upload *metapb.UploadRow) digest.Checksum {
	return pickChecksum(sums, digest.Algorithm(upload.GetChecksumAlgorithm()))
}

func (c *call) completeUpload() error {
	conditions, err := c.conditions()
	if err != nil {
		return err
	}
	id, err := parseUploadID(c.query.Get("uploadId"))
	if err != nil {
		return c.authorizeBeforeError(err)
	}
	permit, err := c.allow()
	if err != nil {
		return err
	}
	body, err := c.OpenBody(c.op, object.PartBytesMax)
	if err != nil {
		return err
	}
	sums := body.Sums // The checksum headers cover the object, not this XML body.
	body.Sums = s3.Checksums{MD5: sums.MD5, HasMD5: sums.HasMD5}
	text, err := body.ReadAll(&c.Call, s3.CompleteBodyMax)
	if err != nil {
		return err
	}
	parts, err := s3.ParseComplete(text)
	if err != nil {
		return c.completeError(err, nil)
	}
	lock, err := s3.ParseLockHeaders(c.Headers)
	if err != nil {
		return err
	}
	res, err := c.s.objects.CompleteUpload(c.HTTP.Context(), objects.CompleteRequest{
		UploadTarget: objects.UploadTarget{Permit: permit, ID: id, RepeatedLock: lockPB(lock)},
		Parts:        completeParts(parts), Conditions: conditions,
		Checksum: objects.ProtoChecksum(sums.Value), ObjectSize: sums.ObjectSize, ChecksumType: sums.Type,
	})
	if err != nil {
		return c.completeError(err, parts)
	}
	c.setHeadersWithStoredTags(&permit, res)
	c.setEncryptionHeaders(res.Seal)
	etag := digest.ETagOf(res.Etag, res.EtagParts)
	c.repeatETag(etag)
	var checksum digest.Checksum
	if c.parsesChecksums() {
		checksum = objects.DigestChecksum(res.Checksum)
	}
	c.SendXML(func(dst []byte) []byte {
		return s3.AppendComplete(dst, c.location(), string(c.bucket), string(c.key), etag, checksum)
	})
	return nil
}

func completeParts(parts []s3.CompletePart) []*metapb.CompletePart {
	out := make([]*metapb.CompletePart, len(parts))
	for i := range parts {
		out[i] = &metapb.CompletePart{Number: parts[i].Number, Etag: parts[i].ETag.String(), Checksum: objects.ProtoChecksum(parts[i].Checksum)}
	}
	return out
}

// location returns the URL of the request's object.
func (c *call) location() string {
	scheme := "http"
	// X-Forwarded-Proto need not come from a trusted proxy, because only the sender receives the
	// resulting URL.
	if c.HTTP.TLS != nil || strings.EqualFold(c.HTTP.Header.Get("X-Forwarded-Proto"), "https") {
		scheme = "https"
	}
	path := string(c.key)
	if !c.target.VirtualHost {
		path = string(c.bucket) + "/" + path
	}
	return scheme + "://" + strings.ToLower(c.target.Host) + "/" + sigv4.EncodePath(path)
}

func (c *call) abortUpload() error {
	id, err := parseUploadID(c.query.Get("uploadId"))
	if err != nil {
		return c.authorizeBeforeError(err)
	}
	permit, err := c.s.objects.AllowAbort(c.HTTP.Context(), c.ask(), id)
	if err != nil {
		return err
	}
	repeated, err := c.conditions()
	if err != nil {
		return err
	}
	if err := c.s.objects.AbortUpload(c.HTTP.Context(), objects.UploadTarget{Permit: permit, ID: id, Repeated: repeated}); err != nil {
		return err
	}
	c.SendEmpty(http.StatusNoContent)
	return nil
}

func (c *call) listParts() error {
	p, err := s3.ParseParts(c.query)
	if err != nil {
		return err
	}
	id, err := parseUploadID(p.UploadID)
	if err != nil {
		return c.authorizeBeforeError(err)
	}
	// Ten parts take less memory than one object with a long key, so this covers a larger page too.
	if err := c.HoldListing(p.MaxParts); err != nil {
		return err
	}
	p.MaxParts = c.partsPerPage(p.MaxParts)
	ans, err := c.readParts(id, p.Marker, max(p.MaxParts, 1))
	if err != nil {
		return err
	}
	res := s3.PartsResult{
		Bucket: string(c.bucket), Key: string(c.key), Params: &p, OwnerID: ans.Upload.GetOwner(), OwnerName: c.s.ownerName(ans.Upload.GetOwner()),
		ChecksumAlgorithm: digest.Algorithm(ans.Upload.GetChecksumAlgorithm()), ChecksumType: digest.Type(ans.Upload.GetChecksumType()),
		StorageClass: ans.Upload.GetAttributes().GetStorageClass(),
		Truncated:    ans.Truncated && p.MaxParts > 0,
	}
	res.InitiatorID, res.InitiatorName = c.s.initiator(ans.Upload)
	for _, row := range ans.Parts[:min(len(ans.Parts), p.MaxParts)] {
		res.Parts = append(res.Parts, s3.Part{Number: row.Number, ModifiedMS: row.ModifiedMs, ETag: digest.ETagOf(row.Etag, 0), Size: row.Size,
			Checksum: partChecksum(row.Checksums, ans.Upload)})
	}
	c.setAbortHeaders(ans.Bucket, ans.Upload)
	c.SendXML(func(dst []byte) []byte { return s3.AppendParts(dst, &res) })
	return nil
}

// readParts reads up to limit parts that follow the part number after. More than s3.PageMax take
// several queries.
func (c *call) readParts(id objects.UploadID, after uint32, limit int) (*metapb.ListPartsAnswer, error) {
	var parts []*metapb.PartRow
	for {
		q := &metapb.ListPartsQuery{UploadId: id[:], After: after, Limit: uint32(limit - len(parts))}
		ans, err := c.s.objects.ListParts(c.HTTP.Context(), c.ask(), q)
		if err != nil {
			return nil, err
		}
		parts = append(parts, ans.Parts...)
		if !ans.Truncated || len(parts) >= limit {
			ans.Parts = parts
			return ans, nil
		}
		after = parts[len(parts)-1].Number
	}
}

// initiator names the account, user or session that started an upload.
func (s *Server) initiator(u *metapb.UploadRow) (id, name string) {
	if by := u.GetStartedBy(); by != nil {
		return by.Id, by.Name
	}
	return u.GetInitiator(), s.ownerName(u.GetInitiator())
}

func (c *call) listUploads() error {
	p, err := s3.ParseUploads(c.query)
	if err != nil {
		return err
	}
	res := s3.UploadsResult{Bucket: string(c.bucket), Params: &p}
	marker, err := uploadIDMarker(&p)
	if err != nil {
		return err
	}
	if err := c.HoldListing(p.MaxUploads); err != nil {
		return err
	}
	ans, err := c.s.objects.ListUploads(c.HTTP.Context(), c.ask(), &metapb.ListUploadsQuery{
		Prefix: p.Prefix, Delimiter: p.Delimiter, KeyMarker: p.KeyMarker, UploadIdMarker: marker,
		Limit: uint32(max(p.MaxUploads, 1)),
	})
	if err != nil {
		return err
	}
	c.s.fillUploads(&res, ans)
	c.SendXML(func(dst []byte) []byte { return s3.AppendUploads(dst, &res) })
	return nil
}

// uploadIDMarker returns the upload ID after which the listing of the marker key continues. It
// returns nil unless the request has both key-marker and upload-id-marker.
func uploadIDMarker(p *s3.UploadsParams) ([]byte, error) {
	if p.KeyMarker == "" || p.UploadIDMarker == "" {
		return nil, nil
	}
	id, err := parseUploadID(p.UploadIDMarker)
	if err != nil {
		return nil, s3.InvalidArgument("upload-id-marker", p.UploadIDMarker, "Invalid uploadId marker")
	}
	return id[:], nil
}

func (s *Server) fillUploads(res *s3.UploadsResult, ans *metapb.ListUploadsAnswer) {
	if res.Params.MaxUploads == 0 {
		return
	}
	for _, e := range ans.Entries {
		u := e.Upload
		if u == nil {
			res.Prefixes = append(res.Prefixes, e.CommonPrefix)
			if ans.Truncated { // On the last page, the markers identify the last upload instead.
				res.NextKey, res.NextUploadID = e.CommonPrefix, ""
			}
			continue
		}
		res.NextKey, res.NextUploadID = u.Key, uploadIDText(u.Id)
		initiatorID, initiatorName := s.initiator(u)
		res.Uploads = append(res.Uploads, s3.Upload{
			Key: u.Key, UploadID: uploadIDText(u.Id), InitiatedMS: u.InitiatedMs, OwnerID: u.Owner, OwnerName: s.ownerName(u.Owner),
			InitiatorID: initiatorID, InitiatorName: initiatorName,
			ChecksumAlgorithm: digest.Algorithm(u.ChecksumAlgorithm), ChecksumType: digest.Type(u.ChecksumType),
			StorageClass: u.GetAttributes().GetStorageClass(),
		})
	}
	res.Truncated = ans.Truncated
}

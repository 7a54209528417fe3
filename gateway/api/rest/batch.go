package rest

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/gateway/server/authzlog"
	"minikv/internal/digest"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// batchOp is one operation in the JSON body of a batch request.
type batchOp struct {
	Op          string  `json:"op"` // put, get, delete or move
	Key         string  `json:"key"`
	From        string  `json:"from"` // the source key of a move
	Value       *string `json:"value"`
	ValueBase64 *string `json:"value_base64"`
	ContentType string  `json:"content_type"`
	IfMatch     *string `json:"if_match"`      // an ETag, or *
	IfNoneMatch *string `json:"if_none_match"` // an ETag, or *
	IfRevision  *string `json:"if_revision"`
	TTL         *string `json:"ttl"`     // the time to live of a put
	Version     *string `json:"version"` // the version ID for a get or delete
}

// batch serves POST /batch, which applies a list of operations atomically (I5).
func batch(c *call) error {
	if _, err := c.params(bucketParam); err != nil {
		return err
	}
	if err := c.authenticate(); err != nil {
		return err
	}
	for name := range c.HTTP.Header {
		if strings.HasPrefix(name, "If-") {
			return badRequest("A batch takes no %s header. Give its operations if_revision, if_match or if_none_match.", name)
		}
	}
	if err := checkJSONType(c.HTTP.Header.Get("Content-Type")); err != nil {
		return err
	}
	if c.size > c.s.memory.batchBodyMax {
		return c.s.batchTooLarge()
	}
	text, held, err := c.readBatchBody()
	if held != nil {
		defer held.Release()
	}
	if errors.As(err, new(*http.MaxBytesError)) {
		return c.s.batchTooLarge()
	}
	if err != nil {
		return err
	}
	release, err := c.s.batchMemory(c.ctx(), int64(len(text)))
	if err != nil {
		return err
	}
	var reserved reservations
	defer reserved.release()
	reserved.add(release)
	in, err := parseBatch(text)
	if err != nil {
		return err
	}
	ops, err := batchOps(in)
	if err != nil {
		return err
	}
	for i := range ops {
		if err := c.checkRevisionLevel(ops[i].Conditions); err != nil {
			return err
		}
	}
	if err := c.resolveBatch(ops); err != nil {
		return err
	}
	releaseRows, err := c.s.rowMemory(c.ctx(), ops)
	if err != nil {
		return err
	}
	reserved.add(releaseRows)
	leave := c.s.cfg.Store.Reading() // keeps the values of the gets readable
	defer leave()
	c.Trail.Names = true
	c.Trail.Grow(len(ops))
	for i := range ops {
		c.Trail.Done(authzlog.Key{Name: ops[i].Key, Version: ops[i].Version, Source: ops[i].From})
	}
	res, err := c.s.cfg.Store.Batch(c.ctx(), c.ask("", ""), ops)
	if err != nil {
		return err
	}
	c.noteBatch(ops, res)
	values := uint64(0)
	for _, r := range res.GetResults() {
		values += min(r.GetRow().GetSize(), c.s.memory.batchGetBytesMax)
	}
	releaseResponse, err := c.s.responseMemory(c.ctx(), values, c.s.memory.batchGetBytesMax)
	if err != nil {
		return err
	}
	reserved.add(releaseResponse)
	out, err := c.encodeResults(ops, res)
	if err != nil {
		return err
	}
	leave() // the values are in memory, and the client may be slow
	reserved.buffer = out
	c.sendValues(out, &reserved)
	return nil
}

// batchTooLarge returns the error for a batch whose body exceeds its limit.
func (s *Server) batchTooLarge() error {
	limit := s.memory.batchBodyMax
	if limit == batchBodyMax {
		return &http.MaxBytesError{Limit: limit}
	}
	return newError(http.StatusRequestEntityTooLarge, "EntityTooLarge",
		fmt.Sprintf("The body has more than %d bytes, which is all that the server's memory limit allows. Send smaller batches.", limit))
}

// batchMemory reserves memory for the decoded values and the response of a batch whose body has
// size bytes, and waits if none is free. It is called after the body has been read, so that a slow
// client cannot hold the reservation.
func (s *Server) batchMemory(ctx context.Context, size int64) (release func(), err error) {
	return s.memory.batches.acquire(ctx, "rest.batch", 3*max(size, batchFreeBytes))
}

// rowMemory reserves memory for the object rows that a batch gets or moves, and waits if none is
// free. The size of the body does not bound that memory, because a short operation can name an
// object with long headers.
func (s *Server) rowMemory(ctx context.Context, ops []objects.BatchOp) (release func(), err error) {
	rows := int64(0)
	for i := range ops {
		if ops[i].Get || ops[i].From != "" {
			rows++
		}
	}
	return s.memory.rows.acquire(ctx, "rest.batch", rows*rowBytesMax)
}

// responseMemory reserves memory for a response whose values total the given number of bytes, of
// which at most limit are sent. It waits if none is free.
func (s *Server) responseMemory(ctx context.Context, values, limit uint64) (release func(), err error) {
	return s.memory.responses.acquire(ctx, "rest.answer", int64(responseCopies*min(values, limit)))
}

// batchOps validates the operations of a batch and converts them for package objects. An error
// carries the index of the invalid operation.
func batchOps(in []batchOp) ([]objects.BatchOp, error) {
	out := make([]objects.BatchOp, len(in))
	var previous *metapb.Attributes
	for i := range in {
		if err := in[i].convert(&out[i], previous); err != nil {
			e := errorOf(err)
			e.Op = new(i)
			return nil, e
		}
		if put := out[i].Put; put != nil {
			previous = put.Attributes
		}
	}
	return out, nil
}

// convert validates the operation and fills in out. previous has the attributes of the batch's
// previous put, or is nil.
func (in *batchOp) convert(out *objects.BatchOp, previous *metapb.Attributes) error {
	key, err := object.ParseKey(in.Key)
	if err != nil {
		return keyError(in.Key, err)
	}
	out.Key = key
	emptyCondition := isEmpty(in.IfMatch) || isEmpty(in.IfNoneMatch) || isEmpty(in.IfRevision)
	if emptyCondition || isEmpty(in.Version) || isEmpty(in.TTL) {
		return badRequest("A condition, a version or a ttl cannot be empty or null. Give a value, or leave the field out.")
	}
	if out.Conditions, err = in.conditions(); err != nil {
		return err
	}
	if in.IfRevision != nil {
		if out.Conditions, err = withRevision(out.Conditions, *in.IfRevision); err != nil {
			return err
		}
	}
	// A field of another operation is refused, not ignored. An unknown operation is reported below.
	getOrDelete := in.Op == "get" || in.Op == "delete"
	hasContent := in.Value != nil || in.ValueBase64 != nil || in.ContentType != "" || in.TTL != nil
	if (getOrDelete || in.Op == "move") && hasContent {
		return badRequest("Only a put has a value, a content_type or a ttl.")
	}
	if (getOrDelete || in.Op == "put") && in.From != "" {
		return badRequest("Only a move has from.")
	}
	if in.Version != nil {
		if !getOrDelete {
			return badRequest("Only a get or a delete has a version.")
		}
		if err := object.CheckVersionID(*in.Version); err != nil {
			return err
		}
		out.Version = *in.Version
	}
	switch in.Op {
	case "move":
		if out.From, err = object.ParseKey(in.From); err != nil {
			return keyError(in.From, err)
		}
	case "put":
		out.Put, err = in.put(previous)
		return err
	case "get":
		out.Get = true
	case "delete":
		out.Delete = true
	default:
		return badRequest("op: %q is not allowed; allowed: put, get, delete, move.", in.Op)
	}
	return nil
}

func (in *batchOp) put(previous *metapb.Attributes) (*objects.BatchPut, error) {
	value, err := in.value()
	if err != nil {
		return nil, err
	}
	attributes, err := in.attributes(previous)
	if err != nil {
		return nil, err
	}
	put := &objects.BatchPut{Value: value, Attributes: attributes}
	if in.TTL != nil {
		put.TTL, err = parseTTL(*in.TTL)
	}
	return put, err
}

func isEmpty(field *string) bool { return field != nil && *field == "" }

// attributes returns the attributes of a put. It returns previous if they are equal, because they
// take more memory than a small value.
func (in *batchOp) attributes(previous *metapb.Attributes) (*metapb.Attributes, error) {
	contentType := cmp.Or(in.ContentType, s3.DefaultContentType)
	if contentType == previous.GetContentType() {
		return previous, nil
	}
	if strings.ContainsFunc(contentType, func(r rune) bool { return r < ' ' || r > '~' }) || len(contentType) > 1024 {
		return nil, badRequest("content_type has characters that a header cannot hold.")
	}
	return &metapb.Attributes{ContentType: contentType}, nil
}

func (in *batchOp) value() ([]byte, error) {
	switch {
	case (in.Value != nil) == (in.ValueBase64 != nil):
		return nil, badRequest("A put has either value or value_base64.")
	case in.Value != nil:
		return []byte(*in.Value), nil
	}
	b, err := base64.StdEncoding.DecodeString(*in.ValueBase64)
	if err != nil {
		return nil, badRequest("value_base64 is not base64.")
	}
	return b, nil
}

func (in *batchOp) conditions() (*metapb.Conditions, error) {
	if in.IfMatch == nil && in.IfNoneMatch == nil {
		return nil, nil
	}
	match, noneMatch := *cmp.Or(in.IfMatch, new("")), *cmp.Or(in.IfNoneMatch, new(""))
	cond := &metapb.Conditions{IfMatchAny: match == "*", IfNoneMatchAny: noneMatch == "*"}
	for _, x := range []struct {
		text string
		any  bool
		tags *[]string
	}{{match, cond.IfMatchAny, &cond.IfMatch}, {noneMatch, cond.IfNoneMatchAny, &cond.IfNoneMatch}} {
		if x.text == "" || x.any {
			continue
		}
		e, ok := digest.ParseETag(x.text)
		if !ok {
			return nil, badRequest("%q is neither an ETag nor *.", x.text)
		}
		*x.tags = []string{e.String()}
	}
	return cond, nil
}

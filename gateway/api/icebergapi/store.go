package icebergapi

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strconv"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// pageKeys is the size of a page of keys, as in S3.
const pageKeys = 1000

// ask returns the authorization request that every access to the bucket uses (C1).
func (c *call) ask(action iam.Action) objects.Ask {
	c.Terms.Pays = c.HTTP.Header.Get("X-Amz-Request-Payer") == "requester"
	return objects.Ask{
		Who: c.Account, Action: action, Bucket: c.bucket,
		Facts: c.ConditionKey, Accounts: c.Port.Directory, Terms: &c.Terms, Heard: c.used.hear,
	}
}

// scanAsk is like ask, but keeps no decisions for the logs; a refusal that ends the request is
// still logged. It is for trial runs, and for the keys of a listing, whose number has no limit.
func (c *call) scanAsk() objects.Ask {
	ask := c.ask("")
	ask.Heard = nil
	return ask
}

// stored is the state of a key at the time of a read. Its Row is nil if it had no object.
type stored struct {
	objects.ListEntry
	bucket *metapb.BucketRow
}

func (s stored) size() int64 { return int64(s.Row.GetSize()) }

func totalSize(all []stored) (size int64) {
	for _, s := range all {
		size += s.size()
	}
	return size
}

func (s stored) same(other stored) bool { return bytes.Equal(s.Row.GetEtag(), other.Row.GetEtag()) }

// unchanged returns the condition that the key still has this state.
func (s stored) unchanged() *metapb.Conditions {
	if s.Row == nil {
		return &metapb.Conditions{IfNoneMatchAny: true}
	}
	return &metapb.Conditions{IfMatch: []string{digest.ETagOf(s.Row.Etag, s.Row.EtagParts).String()}}
}

// check, replace and remove return operations that fail their batch if the key has changed.
func (s stored) check() objects.BatchOp {
	return objects.BatchOp{Key: object.Key(s.Key), Conditions: s.unchanged(), Get: true}
}

func (s stored) replace(value []byte) objects.BatchOp {
	op := put(s.Key, value)
	op.Put.Attributes.ContentType = "application/json"
	op.Conditions = s.unchanged()
	return op
}

func (s stored) remove() objects.BatchOp {
	return objects.BatchOp{Key: object.Key(s.Key), Conditions: s.unchanged(), Delete: true}
}

func put(key string, value []byte) objects.BatchOp {
	attributes := &metapb.Attributes{ContentType: "text/plain"}
	return objects.BatchOp{Key: object.Key(key), Put: &objects.BatchPut{Value: value, Attributes: attributes}}
}

// absent returns the state of a key without an object.
func absent(key string) stored { return stored{ListEntry: objects.ListEntry{Key: key}} }

// lookUp returns the states that the keys had at one moment.
func (c *call) lookUp(ask objects.Ask, keys ...string) ([]stored, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	ops := make([]objects.BatchOp, len(keys))
	for i, key := range keys {
		ops[i] = objects.BatchOp{Key: object.Key(key), Get: true}
	}
	res, err := c.Port.Objects.Batch(c.ctx(), ask, ops)
	if err != nil {
		return nil, err
	}
	found := make([]stored, len(keys))
	for i, key := range keys {
		found[i] = stored{res.Entry(i, key), res.Bucket}
	}
	return found, nil
}

func (c *call) lookUpOne(key string) (stored, error) {
	found, err := c.lookUp(c.ask(""), key)
	if err != nil {
		return stored{}, err
	}
	return found[0], nil
}

// read returns the data of an object, which counts as damaged if it has more than limit bytes.
func (c *call) read(s stored, limit int64) ([]byte, error) {
	if s.size() <= limit {
		return c.readHead(s, limit)
	}
	if _, err := c.readHead(s, 0); err != nil { // only a caller who may read the object learns its size
		return nil, err
	}
	return nil, &damagedError{s.Key, fmt.Sprintf("it has more than %d bytes", limit)}
}

// readHead returns up to limit bytes from the beginning of an object.
func (c *call) readHead(s stored, limit int64) ([]byte, error) {
	r, err := c.Port.Objects.OpenRow(c.ctx(), c.scanAsk(), s.bucket, s.ListEntry)
	switch {
	case errs.Is(err, errs.SourceChanged):
		return nil, errChanged
	case errs.Is(err, errs.InvalidRequest) && s.Row.GetSeal().GetKind() == object.SealedByCustomer:
		return nil, &damagedError{s.Key, "it is encrypted with a customer's key (SSE-C)"}
	case err != nil:
		return nil, err
	}
	defer r.Close()
	data := make([]byte, min(s.size(), limit))
	_, err = io.ReadFull(r, data)
	return data, err
}

// revealAbsence returns answer, which says that a key has no object, if S3 would tell the caller
// so. That needs s3:ListBucket.
func (c *call) revealAbsence(key string, answer error) error {
	ask := c.ask(iam.GetObject)
	ask.Key = object.Key(key)
	if _, err := c.Port.Objects.Stat(c.ctx(), ask, objects.GetRequest{}); err != nil {
		return err
	}
	return answer
}

// write applies the operations atomically (C2). It returns errChanged only if the store has refused
// the batch because of a condition (C3).
func (c *call) write(ops ...objects.BatchOp) error {
	_, err := c.Port.Objects.Batch(c.ctx(), c.ask(""), ops)
	switch {
	case !errors.As(err, new(*objects.BatchError)): // applied, or never proposed
		return err
	case !objects.Refused(err):
		return errors.Join(newError(http.StatusInternalServerError, "CommitStateUnknownException",
			"The store did not confirm the change, which may still take effect. Keep its files, and check before you repeat it."), err)
	case errs.Is(err, errs.Precondition), errs.Is(err, errs.NoSuchKey):
		return errChanged
	}
	return err
}

// pages lists the keys and common prefixes that q selects. An error is its last element.
func (c *call) pages(q *metapb.ListObjectsQuery) iter.Seq2[[]stored, error] {
	q.Limit = cmp.Or(q.Limit, pageKeys)
	facts := map[string][]string{"s3:prefix": {q.Prefix}, "s3:max-keys": {strconv.Itoa(pageKeys)}}
	if q.Delimiter != "" {
		facts["s3:delimiter"] = []string{q.Delimiter}
	}
	ask := c.ask(iam.ListBucket)
	ask.Facts = func(key string) []string {
		if values, ok := facts[key]; ok {
			return values
		}
		return c.ConditionKey(key)
	}
	ask.Heard = func(a objects.Ask, d iam.Decision) {
		if a.Action == iam.ListBucket {
			c.used.hear(a, d)
		}
	}
	return func(yield func([]stored, error) bool) {
		for {
			page, err := c.Port.Objects.List(c.ctx(), ask, q)
			if err != nil {
				yield(nil, err)
				return
			}
			found := make([]stored, len(page.Entries))
			for i, e := range page.Entries {
				found[i] = stored{e, page.Bucket}
				q.After = e.Key
			}
			if !yield(found, nil) || !page.Truncated {
				return
			}
		}
	}
}

// objectsIn lists the small objects that lie directly in a directory, after the given name.
func (c *call) objectsIn(directory, after string) iter.Seq2[stored, error] {
	q := &metapb.ListObjectsQuery{Prefix: directory, Delimiter: "/", After: directory + after, WantInline: true}
	return func(yield func(stored, error) bool) {
		for page, err := range c.pages(q) {
			if err != nil {
				yield(stored{}, err)
			}
			for _, s := range page {
				if s.Row != nil && !yield(s, nil) {
					return
				}
			}
		}
	}
}

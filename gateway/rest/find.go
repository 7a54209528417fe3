package rest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/internal/bulk"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const (
	// findStep is how long one request searches, so that clients can show progress and stop.
	findStep = 500 * time.Millisecond
	// listPage is the size of the listings behind find and zip, and their s3:max-keys.
	listPage = 1000
	// bulkBodyMax has room for a selection of several thousand long keys.
	bulkBodyMax = 4 << 20
)

// bulkRequest authenticates a request that names its bucket in a JSON body, and decodes that into
// q. bucket is a field of q.
func (c *call) bulkRequest(q any, bucket *string) (*objects.Objects, error) {
	if err := c.identify(); err != nil {
		return nil, err
	}
	store := c.s.objects.Load()
	if store == nil {
		return nil, newError(http.StatusServiceUnavailable, "ServiceUnavailable", "The store is not ready, or this node has no gateway role.")
	}
	body, err := io.ReadAll(http.MaxBytesReader(c.w, io.NopCloser(c.body), bulkBodyMax))
	if err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(q); err != nil || d.More() {
		return nil, badRequest("The body must be one JSON object with known fields: %v.", cmp.Or(err, errors.New("more follows")))
	}
	if *bucket == "" {
		return nil, badRequest("bucket is required.")
	}
	if c.bucket, err = object.ParseBucket(*bucket); err != nil {
		return nil, newError(http.StatusBadRequest, "InvalidBucketName", "")
	}
	return store, c.LimitRate()
}

// askList is the question that ListObjectsV2 would ask for a page of the query.
func (c *call) askList(q *metapb.ListObjectsQuery) objects.Ask {
	ask := c.ask(iam.ListBucket, "")
	others := ask.Facts
	ask.Facts = func(name string) []string {
		switch {
		case name == "s3:prefix":
			return []string{q.Prefix}
		case name == "s3:max-keys":
			return []string{strconv.Itoa(listPage)}
		case name == "s3:delimiter" && q.Delimiter != "":
			return []string{q.Delimiter}
		}
		return others(name)
	}
	return ask
}

// describeDenial names the action and the resource of a denied request, since it may have many.
func describeDenial(err error, action iam.Action, bucket object.Bucket, key string) error {
	if !errs.Is(err, errs.AccessDenied) {
		return err
	}
	message := fmt.Sprintf("Access denied: %s is not allowed on %q.", action, string(bucket)+"/"+key)
	return errors.Join(newError(http.StatusForbidden, "AccessDenied", message), err)
}

// find does one step of a search.
func find(c *call) error {
	var q bulk.FindRequest
	store, err := c.bulkRequest(&q, &q.Bucket)
	if err != nil {
		return err
	}
	search, err := bulk.NewSearch(q)
	if err != nil {
		return badRequest("%s.", err)
	}
	query := &metapb.ListObjectsQuery{Prefix: q.Prefix, Limit: listPage}
	if q.Shallow {
		query.Delimiter = "/"
	}
	ask := c.askList(query)
	for end := time.Now().Add(findStep); ; {
		query.After = search.After
		page, err := store.ListNames(c.ctx(), ask, query)
		if err != nil {
			return describeDenial(err, iam.ListBucket, c.bucket, q.Prefix)
		}
		for i := range page.Entries {
			e := &page.Entries[i]
			switch {
			case search.Full():
				return c.json(http.StatusOK, search.Response(true))
			case e.Prefix:
				search.After = e.Key
			default:
				search.Offer(bulk.FoundObject{Key: e.Key, Size: e.Size, Modified: time.UnixMilli(e.ModifiedMS).UTC()}, e.ETag.String)
			}
		}
		if !page.Truncated || time.Now().After(end) {
			return c.json(http.StatusOK, search.Response(page.Truncated))
		}
	}
}

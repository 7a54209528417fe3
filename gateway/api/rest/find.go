package rest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops/bulk"
	"minikv/proto/metapb"
)

const (
	// findStep is how long one request searches, so that clients can show progress and stop.
	findStep = 500 * time.Millisecond
	// listPage is the page size of the listings that find and zip run, and the s3:max-keys value with
	// which they are authorized.
	listPage = 1000
	// bulkBodyMax is the size limit of a find or zip request body. It has room for several thousand
	// long keys.
	bulkBodyMax = 4 << 20
)

// bulkRequest authenticates a find or zip request, decodes its JSON body into q and applies the
// rate limits. bucket must point to the field of q that names the bucket.
func (c *call) bulkRequest(q any, bucket *string) (*objects.Objects, error) {
	if err := c.identify(); err != nil {
		return nil, err
	}
	store := c.s.objects.Load()
	if store == nil {
		return nil, newError(http.StatusServiceUnavailable, "ServiceUnavailable", "The store is not ready, or this node has no gateway role.")
	}
	body, err := c.readJSON(bulkBodyMax, payload.ListingBytes(listPage))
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
	if _, _, alias := object.CutAlias(*bucket); alias {
		c.bucket = object.Bucket(*bucket)
	} else if c.bucket, err = object.ParseBucket(*bucket); err != nil {
		return nil, newError(http.StatusBadRequest, "InvalidBucketName", "")
	}
	return store, c.LimitRate()
}

// askList returns the authorization request that ListObjectsV2 would make for one page of the
// query.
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

// describeDenial adds the action and the resource to an access denied error, because a find or zip
// request may involve many. It returns other errors unchanged.
func describeDenial(err error, action iam.Action, bucket object.Bucket, key string) error {
	if !errs.Is(err, errs.AccessDenied) {
		return err
	}
	message := fmt.Sprintf("Access denied: %s is not allowed on %q.", action, string(bucket)+"/"+key)
	return errors.Join(newError(http.StatusForbidden, "AccessDenied", message), err)
}

// find serves one step of a search for objects. It scans keys for about findStep, and responds with
// the matches and the position to continue from.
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

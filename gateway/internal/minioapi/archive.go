package minioapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"

	"minikv/gateway/internal/request"
	"minikv/gateway/internal/s3port"
	"minikv/gateway/minioadmin"
	"minikv/gateway/s3"
	"minikv/internal/object"
	"minikv/sigv4"
)

// archiveBytesMax is the longest zip that is taken.
const archiveBytesMax = 32 << 20

// archiveSemaphore lets a process work on one archive at a time. The budget for bodies covers only
// the zip file, whose contents may take much more memory.
var archiveSemaphore = make(chan struct{}, 1)

// transferCall is a call of MinIO's admin API that takes or gives a zip: `mc admin cluster`. Only
// the store's root may do it: there are secrets in it.
type transferCall struct {
	method string // "": GET and PUT
	do     func(c *call, query url.Values, body []byte) error
	small  bool // it has no archive and no secret, and authorizes its caller itself
}

var transferCalls = map[string]transferCall{
	"export-iam":             {http.MethodGet, (*call).exportIAM, false},
	"import-iam":             {http.MethodPut, (*call).importIAM, false},
	"import-iam-v2":          {http.MethodPut, (*call).importIAM, false},
	"export-bucket-metadata": {http.MethodGet, (*call).exportBuckets, false},
	"import-bucket-metadata": {http.MethodPut, (*call).importBuckets, false},
	"minikv-sync-iam":        {http.MethodPut, (*call).syncIAM, false},
	"minikv-kms-key":         {http.MethodGet, (*call).describeKMSKey, true},
	"minikv-import-record":   {"", (*call).importRecord, true},
	"minikv-storage-rules":   {"", (*call).storageRules, true},
}

// serveTransferCall does such a call. The body is read once its sender is known.
func (c *call) serveTransferCall(name, query string, a transferCall) error {
	if err := c.RequireSignature(c.verifier, sigv4.ServiceS3); err != nil {
		return err
	}
	if err := c.LimitRate(); err != nil {
		return err
	}
	c.Operation = "MinIOAdmin:" + name
	limit := archiveBytesMax
	if a.small {
		limit = object.DocumentBytesMax
	}
	switch {
	case c.HTTP.Method != a.method && (a.method != "" || c.HTTP.Method != http.MethodGet && c.HTTP.Method != http.MethodPut):
		return s3.NewError(s3.CodeMethodNotAllowed, "")
	case !a.small && !c.Account.Operator():
		return s3.NewError(s3.CodeAccessDenied, "This operation requires root credentials.")
	}
	params, err := url.ParseQuery(query)
	if err != nil {
		return s3.NewError(s3.CodeInvalidArgument, "Cannot parse the query string.")
	}
	var body []byte
	if c.HTTP.Method == http.MethodPut {
		if c.Auth.Payload.Mode != sigv4.PayloadHash {
			return s3.NewError(s3.CodeXAmzContentSHA256Mismatch, "")
		}
		unread, err := c.OpenBody(nil, object.PartBytesMax)
		if err != nil {
			return err
		}
		if body, err = unread.ReadAll(&c.Call, limit); err != nil {
			return err
		}
	}
	if a.small {
		return a.do(c, params, body)
	}
	select {
	case archiveSemaphore <- struct{}{}:
		defer func() { <-archiveSemaphore }()
	case <-c.HTTP.Context().Done():
		return c.HTTP.Context().Err()
	}
	return a.do(c, params, body)
}

var zipType = []string{"application/zip"}

func (c *call) exportIAM(url.Values, []byte) error {
	all, err := c.Port.Identities.ExportMinIO(c.HTTP.Context(), c.IdentityAsk(c.conditionKey, nil))
	if err != nil {
		return request.IdentityError(err)
	}
	text, err := all.Archive()
	if err != nil {
		return err
	}
	c.SendAs(zipType, http.StatusOK, text)
	return nil
}

func (c *call) importIAM(query url.Values, body []byte) error {
	all, err := minioadmin.ReadIdentities(body)
	if err != nil {
		return s3.NewError(s3.CodeInvalidRequest, "Cannot read the body: "+err.Error()+".")
	}
	taken, err := c.Port.Identities.ImportMinIO(c.HTTP.Context(), c.IdentityAsk(c.conditionKey, nil), all, query.Get("root"))
	if err != nil {
		return request.IdentityError(err)
	}
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false) // which could make names six times as long
	if err := e.Encode(importedIAM(taken)); err != nil {
		return err
	}
	c.SendAs(s3port.JSON, http.StatusOK, text.Bytes())
	return nil
}

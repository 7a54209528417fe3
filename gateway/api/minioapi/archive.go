package minioapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"

	"minikv/gateway/s3"
	"minikv/gateway/server/request"
	"minikv/gateway/server/s3port"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/sigv4"
)

// archiveBytesMax is the size limit of an uploaded zip file.
const archiveBytesMax = 32 << 20

// archiveSemaphore limits a process to one archive at a time. The memory budget for request bodies
// covers only the zip file, whose contents may take much more memory.
var archiveSemaphore = make(chan struct{}, 1)

// transferCall describes an admin call that exports or imports configuration, for `mc admin
// cluster`, `minikv import` or `minikv export`. Unless small is set, the call sends or receives a
// zip archive, which may contain secrets, so only the store's root may make it.
type transferCall struct {
	method string // the required HTTP method; empty allows both GET and PUT
	do     func(c *call, query url.Values, body []byte) error
	// small marks a call that exchanges a short JSON document without secrets. Such a call is not
	// restricted to root, so do must authorize the caller.
	small bool
}

var transferCalls = map[string]transferCall{
	"export-iam":             {http.MethodGet, (*call).exportIAM, false},
	"import-iam":             {http.MethodPut, (*call).importIAM, false},
	"import-iam-v2":          {http.MethodPut, (*call).importIAM, false},
	"export-bucket-metadata": {http.MethodGet, (*call).exportBuckets, false},
	"import-bucket-metadata": {http.MethodPut, (*call).importBuckets, false},
	"minikv-sync-iam":        {http.MethodPut, (*call).syncIAM, false},
	"minikv-kms-key":         {"", (*call).kmsKey, true},
	"minikv-create-kms-key":  {http.MethodPut, (*call).createKMSKey, true},
	"minikv-import-record":   {"", (*call).importRecord, true},
	"minikv-storage-rules":   {"", (*call).storageRules, true},
	"minikv-leading-slashes": {"", (*call).leadingSlashes, true},
}

// serveTransferCall handles a call in transferCalls. It verifies the signature before it reads the
// body, which may be large.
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
	getOrPut := c.HTTP.Method == http.MethodGet || c.HTTP.Method == http.MethodPut
	methodAllowed := c.HTTP.Method == a.method || (a.method == "" && getOrPut)
	switch {
	case !methodAllowed:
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
		// The signature must cover the body through its hash.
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
	// Archives are handled one at a time, because the memory budget does not cover their contents.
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
	e.SetEscapeHTML(false) // HTML escaping could make names six times as long.
	if err := e.Encode(importedIAM(taken)); err != nil {
		return err
	}
	c.SendAs(s3port.JSON, http.StatusOK, text.Bytes())
	return nil
}

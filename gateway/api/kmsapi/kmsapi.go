// Package kmsapi refuses requests for the AWS KMS API, which minikv does not implement, with an
// error that KMS clients can parse. The error reveals nothing, so the request is not authenticated.
// [Protocol] connects the package to the S3 port.
package kmsapi

import (
	"encoding/json"
	"net/http"
	"strings"

	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
)

// Protocol is the entry for KMS requests in the S3 port's table of protocols.
var Protocol = s3port.Protocol{Matches: matches, New: func() s3port.Handler { return &call{} }}

func matches(_ *s3port.Port, r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasPrefix(r.Header.Get("X-Amz-Target"), "TrentService.")
}

type call struct{ s3port.Call }

// Handle implements request.Handler.
func (c *call) Handle() error {
	c.Operation = "AWSKMS"
	return &s3.Error{Code: "UnsupportedOperationException", Status: http.StatusBadRequest,
		Message: "minikv does not have the KMS API. Create a key with `minikv kms add NAME`, and give NAME or alias/NAME as the key id."}
}

// Fail implements request.Handler.
func (c *call) Fail(err error) { c.WriteError(err, s3.ErrorOf(err), errorFormat) }

var errorFormat = s3port.ErrorFormat{ContentType: []string{"application/x-amz-json-1.1"}, Append: appendError}

func appendError(dst []byte, e *s3.Error, _, _, _ string) []byte {
	// Marshaling a map of strings cannot fail.
	text, _ := json.Marshal(map[string]string{"__type": string(e.Code), "message": e.Message})
	return append(dst, text...)
}

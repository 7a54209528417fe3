package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/aws/smithy-go"

	"minikv/internal/s3client"
)

// Status is the HTTP status that came with an error, else 0.
func Status(err error) int { return s3client.Status(err) }

// isFatal says that an error would meet every other object too.
func isFatal(err error) bool {
	switch s3client.Code(err) {
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "RequestTimeTooSkewed", "InvalidToken", "ExpiredToken",
		"QuotaExceeded", "NoSuchBucket":
		return true
	}
	return Status(err) == http.StatusInsufficientStorage || errors.Is(err, context.Canceled)
}

// isRefusal reports that a server refuses this request for good, while it serves others.
func isRefusal(err error) bool {
	if errors.Is(err, errUnsupported) || errors.Is(err, errNoCredentials) {
		return !errors.Is(err, context.Canceled)
	}
	switch Status(err) {
	case http.StatusBadRequest, http.StatusForbidden, http.StatusMethodNotAllowed, http.StatusConflict, http.StatusNotImplemented:
		return !isFatal(err) && !s3client.Temporary(err)
	case http.StatusNotFound:
		return strings.Contains(strings.ToLower(s3client.Code(err)), "kms")
	}
	return false
}

// Plain is the text of an error without what only developers of the SDK understand.
func Plain(err error) string {
	text := err.Error()
	var op *smithy.OperationError
	if !errors.As(err, &op) {
		return text
	}
	short := op.Err.Error()
	var api smithy.APIError
	if errors.As(op, &api) {
		short = fmt.Sprintf("%s (%d %s)", cmp.Or(api.ErrorMessage(), http.StatusText(Status(op))), Status(op), api.ErrorCode()) // HEAD has no message
	} else if cause := errors.Unwrap(errors.Unwrap(op.Err)); cause != nil {
		short = cause.Error()
	}
	return strings.ReplaceAll(text, op.Error(), op.Operation()+": "+short)
}

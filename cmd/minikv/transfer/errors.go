package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/aws/smithy-go"

	"minikv/internal/client/s3client"
)

// Status returns the HTTP status code of an error, or 0 if it has none.
func Status(err error) int { return s3client.Status(err) }

// IsFatal reports whether an error would affect every other object too, so that the run should
// stop.
func IsFatal(err error) bool {
	switch s3client.Code(err) {
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "RequestTimeTooSkewed", "InvalidToken", "ExpiredToken",
		"QuotaExceeded", "NoSuchBucket":
		return true
	}
	return Status(err) == http.StatusInsufficientStorage || errors.Is(err, context.Canceled)
}

// isRefusal reports whether an error means that the server permanently refuses this particular
// request, while other requests can still succeed.
func isRefusal(err error) bool {
	if errors.Is(err, errUnsupported) || errors.Is(err, errNoCredentials) {
		return !errors.Is(err, context.Canceled)
	}
	switch Status(err) {
	case http.StatusBadRequest, http.StatusForbidden, http.StatusMethodNotAllowed, http.StatusConflict, http.StatusNotImplemented:
		return !IsFatal(err) && !s3client.Temporary(err)
	case http.StatusNotFound:
		return strings.Contains(strings.ToLower(s3client.Code(err)), "kms")
	}
	return false
}

// Plain returns the message of an error without the internal details that the AWS SDK adds.
func Plain(err error) string {
	text := err.Error()
	var op *smithy.OperationError
	if !errors.As(err, &op) {
		return text
	}
	short := op.Err.Error()
	var api smithy.APIError
	if errors.As(op, &api) {
		// The status text is the fallback, because a response to HEAD has no error message.
		short = fmt.Sprintf("%s (%d %s)", cmp.Or(api.ErrorMessage(), http.StatusText(Status(op))), Status(op), api.ErrorCode())
	} else if cause := errors.Unwrap(errors.Unwrap(op.Err)); cause != nil {
		short = cause.Error()
	}
	return strings.ReplaceAll(text, op.Error(), op.Operation()+": "+short)
}

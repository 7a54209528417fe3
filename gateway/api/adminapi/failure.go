package adminapi

import (
	"net/http"

	"minikv/internal/errs"
)

// responseByKind maps error kinds to the HTTP status and error code of the admin API. All other
// kinds get status 500.
var responseByKind = map[errs.Kind]struct {
	status int
	code   string
}{
	errs.Invalid:             {http.StatusBadRequest, "InvalidArgument"},
	errs.InvalidRequest:      {http.StatusBadRequest, "InvalidRequest"},
	errs.NoSuchKey:           {http.StatusNotFound, "NotFound"},
	errs.NoSuchBucket:        {http.StatusNotFound, "NoSuchBucket"},
	errs.AccessDenied:        {http.StatusForbidden, "AccessDenied"},
	errs.Precondition:        {http.StatusPreconditionFailed, "PreconditionFailed"},
	errs.Conflict:            {http.StatusConflict, "OperationAborted"},
	errs.Locked:              {http.StatusConflict, "OperationAborted"},
	errs.InvalidBucketState:  {http.StatusConflict, "InvalidBucketState"},
	errs.LimitExceeded:       {http.StatusRequestEntityTooLarge, "EntityTooLarge"},
	errs.Unsupported:         {http.StatusNotImplemented, "NotImplemented"},
	errs.NotLeader:           {http.StatusServiceUnavailable, "ServiceUnavailable"},
	errs.NotProposed:         {http.StatusServiceUnavailable, "ServiceUnavailable"},
	errs.Unavailable:         {http.StatusServiceUnavailable, "ServiceUnavailable"},
	errs.Canceled:            {http.StatusServiceUnavailable, "ServiceUnavailable"},
	errs.Timeout:             {http.StatusServiceUnavailable, "ServiceUnavailable"},
	errs.IndeterminateResult: {http.StatusServiceUnavailable, "IndeterminateResult"},
	errs.Outdated:            {http.StatusServiceUnavailable, "ServiceUnavailable"},
	errs.SlowDown:            {http.StatusServiceUnavailable, "SlowDown"},
	errs.StorageFull:         {http.StatusInsufficientStorage, "InsufficientStorage"},
}

// FailureOf returns the admin API's error response for err. The message includes internal details,
// because only authorized administrators see it.
func FailureOf(err error) Failure {
	a, ok := responseByKind[errs.KindOf(err)]
	if !ok {
		a.status, a.code = http.StatusInternalServerError, "InternalError"
	}
	return Failure{Status: a.status, Code: a.code, Message: failureMessage(err)}
}

// failureMessage returns the innermost message of err or, if there is none, the text of the whole
// error chain.
func failureMessage(err error) string {
	if m := errs.Message(err); m != errs.KindOf(err).String() {
		return m
	}
	return err.Error()
}

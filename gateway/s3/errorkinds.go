package s3

import (
	"errors"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/storage/space"
)

// kindCodes maps error kinds to S3 error codes. Kinds that are not listed become InternalError.
var kindCodes = map[errs.Kind]Code{
	errs.Invalid:             CodeInvalidArgument,
	errs.NoSuchBucket:        CodeNoSuchBucket,
	errs.NoSuchKey:           CodeNoSuchKey,
	errs.NoSuchVersion:       CodeNoSuchVersion,
	errs.NoSuchUpload:        CodeNoSuchUpload,
	errs.BucketExists:        CodeBucketAlreadyExists,
	errs.BucketOwned:         CodeBucketAlreadyOwnedByYou,
	errs.BucketNotEmpty:      CodeBucketNotEmpty,
	errs.Precondition:        CodePreconditionFailed,
	errs.NotModified:         CodeNotModified,
	errs.InvalidPart:         CodeInvalidPart,
	errs.InvalidPartOrder:    CodeInvalidPartOrder,
	errs.EntityTooSmall:      CodeEntityTooSmall,
	errs.EntityTooLarge:      CodeEntityTooLarge,
	errs.BadDigest:           CodeBadDigest,
	errs.InvalidRequest:      CodeInvalidRequest,
	errs.AccessDenied:        CodeAccessDenied,
	errs.DeleteMarker:        CodeMethodNotAllowed,
	errs.Unavailable:         CodeServiceUnavailable,
	errs.SlowDown:            CodeSlowDown,
	errs.StorageFull:         CodeInsufficientStorage,
	errs.Conflict:            CodeConditionalRequestConflict,
	errs.StaleShardEpoch:     CodeServiceUnavailable,
	errs.StaleEpoch:          CodeServiceUnavailable,
	errs.StaleBucket:         CodeNoSuchBucket,
	errs.StaleIAM:            CodeServiceUnavailable,
	errs.UnknownSession:      CodeServiceUnavailable,
	errs.NotLeader:           CodeServiceUnavailable,
	errs.NotProposed:         CodeServiceUnavailable,
	errs.BlobMissing:         CodeServiceUnavailable,
	errs.Unsupported:         CodeNotImplemented,
	errs.Canceled:            CodeRequestTimeout,
	errs.Timeout:             CodeServiceUnavailable,
	errs.InvalidBucketState:  CodeInvalidBucketState,
	errs.InvalidTag:          CodeInvalidTag,
	errs.MalformedBody:       CodeMalformedXML,
	errs.InvalidRange:        CodeInvalidRange,
	errs.InvalidPartNumber:   CodeInvalidPartNumber,
	errs.Aborted:             CodeServiceUnavailable,
	errs.LimitExceeded:       CodeInvalidRequest,
	errs.SourceChanged:       CodePreconditionFailed,
	errs.IndeterminateResult: CodeServiceUnavailable,
	errs.Outdated:            CodeServiceUnavailable,
	errs.QuotaExceeded:       CodeQuotaExceeded,
	errs.Locked:              CodeServiceUnavailable,
}

// clientKinds are the error kinds whose messages describe the request and may be shown to the
// client. Other kinds get the default message of their code, so that no internal details leak.
var clientKinds = map[errs.Kind]bool{
	errs.Invalid: true, errs.InvalidRequest: true, errs.InvalidTag: true, errs.MalformedBody: true, errs.LimitExceeded: true, errs.QuotaExceeded: true,
	errs.InvalidBucketState: true, errs.EntityTooLarge: true, errs.Unsupported: true,
	errs.Outdated: true, errs.Locked: true,
}

// ErrorOf converts err to an S3 error. It returns the *Error in err's chain if there is one, and
// otherwise derives the code from the error's kind. It returns nil if err is nil.
func ErrorOf(err error) *Error {
	if err == nil {
		return nil
	}
	var e *Error
	if errors.As(err, &e) {
		return e
	}
	kind := errs.KindOf(err)
	if kind == errs.NotProposed && space.IsFreeing(err) {
		kind = errs.SlowDown
	}
	code, ok := kindCodes[kind]
	if !ok {
		return NewError(CodeInternalError, "")
	}
	message := ""
	if why := object.RefusalOf(err); clientKinds[kind] || why.Lock || why.Unfinished {
		message = errs.Message(err)
	}
	if large, ok := errors.AsType[space.TooLarge](err); ok {
		message = "The upload was refused, because " + large.Error() + "."
	}
	if zone, ok := errors.AsType[*layout.FullZone](err); ok {
		message = "The write was refused, because " + zone.Error() + "."
	}
	if kind == errs.StorageFull && space.IsGrowingDelete(err) {
		message = "The request was refused, because " + space.DeletesGrow + "."
	}
	return NewError(code, message)
}

package rpc

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"minikv/internal/errs"
	"minikv/proto/rpcpb"
)

// codeOf maps error kinds to gRPC codes. The codes are for tools and proxies that do not know
// minikv; its own nodes read the kind from a status detail. A kind that is not listed gets
// codes.Internal.
var codeOf = map[errs.Kind]codes.Code{
	errs.Other:               codes.Internal,
	errs.Invalid:             codes.InvalidArgument,
	errs.NoSuchBucket:        codes.NotFound,
	errs.NoSuchKey:           codes.NotFound,
	errs.NoSuchVersion:       codes.NotFound,
	errs.NoSuchUpload:        codes.NotFound,
	errs.BucketExists:        codes.AlreadyExists,
	errs.BucketOwned:         codes.AlreadyExists,
	errs.BucketNotEmpty:      codes.FailedPrecondition,
	errs.Precondition:        codes.FailedPrecondition,
	errs.NotModified:         codes.FailedPrecondition,
	errs.InvalidPart:         codes.InvalidArgument,
	errs.InvalidPartOrder:    codes.InvalidArgument,
	errs.EntityTooSmall:      codes.InvalidArgument,
	errs.EntityTooLarge:      codes.InvalidArgument,
	errs.BadDigest:           codes.DataLoss,
	errs.InvalidRequest:      codes.InvalidArgument,
	errs.AccessDenied:        codes.PermissionDenied,
	errs.DeleteMarker:        codes.FailedPrecondition,
	errs.Unavailable:         codes.Unavailable,
	errs.SlowDown:            codes.ResourceExhausted,
	errs.StorageFull:         codes.ResourceExhausted,
	errs.Corrupt:             codes.DataLoss,
	errs.Conflict:            codes.Aborted,
	errs.StaleShardEpoch:     codes.FailedPrecondition,
	errs.StaleEpoch:          codes.FailedPrecondition,
	errs.StaleBucket:         codes.FailedPrecondition,
	errs.StaleIAM:            codes.FailedPrecondition,
	errs.UnknownSession:      codes.FailedPrecondition,
	errs.NotLeader:           codes.FailedPrecondition,
	errs.NotProposed:         codes.Unavailable,
	errs.BlobMissing:         codes.NotFound,
	errs.Unsupported:         codes.Unimplemented,
	errs.Canceled:            codes.Canceled,
	errs.Timeout:             codes.DeadlineExceeded,
	errs.InvalidBucketState:  codes.FailedPrecondition,
	errs.InvalidTag:          codes.InvalidArgument,
	errs.MalformedBody:       codes.InvalidArgument,
	errs.InvalidRange:        codes.OutOfRange,
	errs.InvalidPartNumber:   codes.OutOfRange,
	errs.Aborted:             codes.Aborted,
	errs.LimitExceeded:       codes.ResourceExhausted,
	errs.SourceChanged:       codes.Aborted,
	errs.IndeterminateResult: codes.Unknown,
	errs.Outdated:            codes.Unavailable,
	errs.QuotaExceeded:       codes.ResourceExhausted,
	errs.Locked:              codes.Unavailable,
}

// kindOf returns the error kind for a status that came from gRPC itself rather than from a handler.
func kindOf(c codes.Code) errs.Kind {
	switch c {
	case codes.Canceled:
		return errs.Canceled
	case codes.DeadlineExceeded:
		return errs.Timeout
	case codes.Unauthenticated, codes.PermissionDenied:
		return errs.AccessDenied
	case codes.Unimplemented:
		return errs.Unsupported
	case codes.ResourceExhausted:
		return errs.SlowDown
	case codes.Unavailable:
		return errs.Unavailable
	}
	return errs.Other
}

// causeMax is the maximum length of an error text in bytes. Status details are sent in gRPC
// trailers, whose size is limited.
const causeMax = 1024

// encode converts a handler's error into a gRPC status. The leader's address is included only with
// errs.NotLeader.
func encode(err error, leader string) error {
	if err == nil {
		return nil
	}
	kind := errs.KindOf(err)
	code, ok := codeOf[kind]
	if !ok {
		code = codes.Internal
	}
	f := &rpcpb.Failure{Kind: uint32(kind), Cause: clip(err.Error())}
	var e *errs.Error
	if errors.As(err, &e) {
		f.Op = clip(e.Op)
	}
	if m := errs.Message(err); m != kind.String() {
		f.Message = clip(m)
	}
	if kind == errs.NotLeader {
		f.Leader = leader
	}
	s := status.New(code, kind.String())
	if d, err := s.WithDetails(f); err == nil {
		s = d
	}
	return s.Err()
}

// clip truncates s to causeMax bytes and removes invalid UTF-8, which protobuf strings do not
// allow.
func clip(s string) string {
	if len(s) > causeMax {
		s = s[:causeMax]
	}
	return strings.ToValidUTF8(s, "")
}

// callStatus describes how a remote call ended.
type callStatus struct {
	kind errs.Kind
	ran  bool // the result came from a handler, not from the transport
	// leader is the leader's address that came with errs.NotLeader, if any.
	leader string
}

// maybeWrongNode reports whether the status suggests that an unexpected node responded at addr.
// That is the case if the node lacks the service, the volume or the incarnation, or if it is not
// the leader but names addr as the leader's address.
func (r callStatus) maybeWrongNode(addr string) bool {
	if !r.ran {
		return r.kind == errs.Unsupported
	}
	redirectsToItself := r.kind == errs.NotLeader && r.leader == addr
	return r.kind == errs.Conflict || r.kind == errs.Unavailable || redirectsToItself
}

// decode converts the error of a gRPC call into a callStatus and an error with an errs.Kind. If the
// transport failed after the caller's context ctx had ended, it returns the context's error.
func decode(ctx context.Context, method, peer string, err error) (callStatus, error) {
	if err == nil {
		return callStatus{ran: true}, nil
	}
	op := opOf(method)
	s, ok := status.FromError(err)
	if !ok {
		k := errs.KindOf(err)
		return callStatus{kind: k}, errs.Wrap(op, err)
	}
	for _, d := range s.Details() {
		f, ok := d.(*rpcpb.Failure)
		if !ok {
			continue
		}
		kind := errs.Kind(f.Kind)
		cause := &errs.Error{Op: f.Op, Kind: kind, Msg: f.Message}
		if f.Message == "" && f.Cause != "" {
			cause.Cause = errors.New(f.Cause)
		}
		return callStatus{kind: kind, ran: true, leader: f.Leader}, errs.WrapKind(op+" "+peer, kind, cause)
	}
	kind := kindOf(s.Code())
	if ctx.Err() != nil {
		return callStatus{kind: errs.KindOf(ctx.Err())}, errs.Wrap(op+" "+peer, ctx.Err())
	}
	return callStatus{kind: kind}, errs.E(op+" "+peer, kind, "%s", s.Message())
}

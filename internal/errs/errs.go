// Package errs defines minikv's structured errors. An Error has an operation, a Kind and a cause.
// Create errors with E, Wrap and WrapKind, and classify them with KindOf and Is.
//
// Kinds are stored in the Raft log (as recorded results) and sent over RPC by number, so a number
// is never reused. A table in gateway/s3 maps kinds to S3 error codes, and a table in
// internal/cluster/rpc maps them to gRPC codes.
package errs

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// Kind classifies an error. Its number is part of the wire and log format.
type Kind uint16

// The error kinds. Add new ones only at the end, because the numbers are persistent.
const (
	Other               Kind = 0 // an unclassified internal failure
	Invalid             Kind = 1 // malformed argument
	NoSuchBucket        Kind = 2
	NoSuchKey           Kind = 3
	NoSuchVersion       Kind = 4
	NoSuchUpload        Kind = 5
	BucketExists        Kind = 6 // another account owns a bucket of that name
	BucketOwned         Kind = 7 // the caller already owns a bucket of that name
	BucketNotEmpty      Kind = 8
	Precondition        Kind = 9  // a condition of the request is false
	NotModified         Kind = 10 // a conditional read found that the client's copy is current
	InvalidPart         Kind = 11
	InvalidPartOrder    Kind = 12
	EntityTooSmall      Kind = 13
	EntityTooLarge      Kind = 14
	BadDigest           Kind = 15 // the data does not match the digest that the caller sent
	InvalidRequest      Kind = 16 // well-formed but contradictory
	AccessDenied        Kind = 17
	DeleteMarker        Kind = 18 // the addressed version is a delete marker
	Unavailable         Kind = 19 // no quorum, no leader, or shutting down; the caller may retry
	SlowDown            Kind = 20 // a rate or memory limit is exceeded; the caller may retry later
	StorageFull         Kind = 21
	Corrupt             Kind = 22 // stored bytes failed their checksum
	Conflict            Kind = 23 // lost a race with another request
	StaleShardEpoch     Kind = 24 // the caller must refresh the shard table and retry
	StaleEpoch          Kind = 25 // the cluster epoch of the write is older than the horizon
	StaleBucket         Kind = 26 // the bucket was recreated since the request was authorized
	StaleIAM            Kind = 27 // permissions changed since the request was authorized
	UnknownSession      Kind = 28 // the gateway's session has expired or never existed
	NotLeader           Kind = 29 // the command was not proposed and must be sent to the leader
	NotProposed         Kind = 30 // the command certainly never entered the Raft log
	BlobMissing         Kind = 31 // no such blob on this volume
	Unsupported         Kind = 32 // requires a newer format, format level or feature
	Canceled            Kind = 33
	Timeout             Kind = 34
	InvalidBucketState  Kind = 35
	InvalidTag          Kind = 36
	MalformedBody       Kind = 37
	InvalidRange        Kind = 38
	InvalidPartNumber   Kind = 39
	Aborted             Kind = 40 // the blob was aborted or fenced, and cannot be committed
	LimitExceeded       Kind = 41 // a limit of this store, such as slices per part, is exceeded
	SourceChanged       Kind = 42 // the copy source is not the version that was read
	IndeterminateResult Kind = 43 // the write may or may not have taken effect (I3)
	Outdated            Kind = 44 // a node must be upgraded first; the message names the node
	QuotaExceeded       Kind = 45 // the quota of the bucket or account would be exceeded
	Locked              Kind = 46 // this node cannot decrypt the stored secrets
	kindEnd             Kind = 47
)

var kindNames = [kindEnd]string{
	"internal error", "invalid argument", "no such bucket", "no such key", "no such version", "no such upload",
	"bucket exists", "bucket already owned by you", "bucket not empty", "precondition failed", "not modified",
	"invalid part", "invalid part order", "entity too small", "entity too large", "bad digest", "invalid request",
	"access denied", "delete marker", "unavailable", "slow down", "storage full", "corrupt", "conflict",
	"stale shard epoch", "stale epoch", "stale bucket", "stale iam", "unknown session", "not leader", "not proposed",
	"blob missing", "unsupported", "canceled", "timeout", "invalid bucket state", "invalid tag", "malformed body",
	"invalid range", "invalid part number", "aborted", "limit exceeded", "source changed", "indeterminate result",
	"outdated node", "quota exceeded", "locked",
}

// String returns a short description of the kind.
func (k Kind) String() string {
	if k < kindEnd {
		return kindNames[k]
	}
	return fmt.Sprintf("kind %d", uint16(k))
}

// Error describes an operation that failed.
type Error struct {
	Op    string // the operation, such as "store.Prepare"
	Kind  Kind
	Msg   string // human-readable message; optional
	Cause error  // optional
}

func (e *Error) Error() string {
	var b strings.Builder
	if e.Op != "" {
		b.WriteString(e.Op)
		b.WriteString(": ")
	}
	if !e.causeShowsKind() && (e.Kind != Other || (e.Msg == "" && e.Cause == nil)) {
		b.WriteString(e.Kind.String())
		if e.Msg != "" || e.Cause != nil {
			b.WriteString(": ")
		}
	}
	b.WriteString(e.Msg)
	if e.Cause != nil {
		if e.Msg != "" {
			b.WriteString(": ")
		}
		b.WriteString(e.Cause.Error())
	}
	return b.String()
}

// causeShowsKind reports whether the text of the cause already names the same kind, so that Error
// need not repeat it.
func (e *Error) causeShowsKind() bool {
	cause, ok := e.Cause.(*Error)
	return ok && e.Msg == "" && cause.Kind == e.Kind
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// E returns an error of the given kind with a formatted message.
func E(op string, kind Kind, format string, args ...any) error {
	msg := format
	if len(args) > 0 {
		msg = fmt.Sprintf(format, args...)
	}
	return &Error{Op: op, Kind: kind, Msg: msg}
}

// Wrap adds the operation to err and keeps its kind. It returns nil if err is nil.
func Wrap(op string, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Op: op, Kind: KindOf(err), Cause: err}
}

// WrapKind adds the operation to err and sets its kind. It returns nil if err is nil.
func WrapKind(op string, kind Kind, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Op: op, Kind: kind, Cause: err}
}

// KindOf returns the first kind in err's chain that is not Other. If there is none, it returns
// Canceled or Timeout for a context error, and otherwise Other.
func KindOf(err error) Kind {
	for e := err; e != nil; {
		var x *Error
		if !errors.As(e, &x) {
			break
		}
		if x.Kind != Other {
			return x.Kind
		}
		e = x.Cause
	}
	switch {
	case errors.Is(err, context.Canceled):
		return Canceled
	case errors.Is(err, context.DeadlineExceeded):
		return Timeout
	}
	return Other
}

// Is reports whether err is not nil and has the given kind.
func Is(err error, kind Kind) bool { return err != nil && KindOf(err) == kind }

// Uncoded returns the connection error behind a codec's error. The codec of hashicorp/raft exposes
// it through Cause instead of Unwrap, so errors.Is cannot find it. Uncoded returns any other error
// unchanged.
func Uncoded(err error) error {
	var coded interface{ Cause() error }
	if errors.As(err, &coded) {
		if cause := coded.Cause(); cause != nil {
			return cause
		}
	}
	return err
}

// Plain returns the text of err without the function names and kinds in its chain, for display on
// the command line.
func Plain(err error) string {
	text, ops := err.Error(), []string{}
	Walk(err, func(e *Error) {
		rest := e.Msg
		if rest == "" && e.Cause != nil {
			rest = e.Cause.Error()
		}
		if rest != "" {
			text = strings.ReplaceAll(text, e.Kind.String()+": "+rest, rest)
		}
		if strings.Contains(e.Op, ".") {
			ops = append(ops, e.Op+": ")
		}
	})
	for _, op := range ops {
		text = strings.ReplaceAll(text, op, "")
	}
	return text
}

// Walk calls f for each error of type E in err's tree, outermost first.
func Walk[E any](err error, f func(E)) {
	if e, ok := err.(E); ok {
		f(e)
	}
	switch x := err.(type) {
	case interface{ Unwrap() error }:
		Walk(x.Unwrap(), f)
	case interface{ Unwrap() []error }:
		for _, e := range x.Unwrap() {
			Walk(e, f)
		}
	}
}

// Message returns the innermost Error.Msg in err's chain, or the description of err's kind if there
// is no message.
func Message(err error) string {
	msg := ""
	for e := err; e != nil; {
		var x *Error
		if !errors.As(e, &x) {
			break
		}
		if x.Msg != "" {
			msg = x.Msg
		}
		e = x.Cause
	}
	if msg == "" {
		msg = KindOf(err).String()
	}
	return msg
}

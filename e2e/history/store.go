package history

import (
	"context"
	"errors"
)

// A Store reports definite outcomes with errors that wrap one of these. Any other error means that
// the outcome is unknown.
var (
	ErrAbsent       = errors.New("no such key")
	ErrPrecondition = errors.New("a precondition is false")
	ErrRefused      = errors.New("surely nothing was done") // for example, the connection was refused
)

// Condition is the precondition of a write. The zero value is no precondition.
type Condition struct {
	When When
	ETag string // the ETag that IfMatch expects
}

// Object is an object as a read or a listing returned it.
type Object struct {
	Key  string
	ETag string // without quotes
	Body []byte // set by Get; in a batch, nil if the response omitted it
}

// Page is one page of a listing.
type Page struct {
	Objects []Object
	More    bool
}

// BatchOp is one operation of a batch: a Get, Put, Delete or Move.
type BatchOp struct {
	Kind Kind
	Key  string
	From string // the source key of a Move
	Body []byte
	Cond Condition
}

// BatchResult is the result of one operation of a batch.
type BatchResult struct {
	Found  Found  // set for Get and Delete
	Object Object // set for a Get that found its key
}

// Store is one client's view of an S3-like store. It must not retry requests. Its methods are
// called by one goroutine at a time.
type Store interface {
	Get(ctx context.Context, key string) (Object, error)
	Head(ctx context.Context, key string) (Object, error)
	Put(ctx context.Context, key string, body []byte, cond Condition) error
	Delete(ctx context.Context, key string, cond Condition) error
	Copy(ctx context.Context, from, to string) error
	Move(ctx context.Context, from, to string) error
	// List returns, from a single request, the first limit keys that begin with prefix and sort after
	// the key after.
	List(ctx context.Context, prefix, after string, limit int) (Page, error)
	// Batch applies all operations or none. It returns ErrPrecondition if a precondition fails, which
	// includes If-Match on an absent key.
	Batch(ctx context.Context, ops []BatchOp) ([]BatchResult, error)
}

func outcomeOf(err error) Outcome {
	switch {
	case err == nil:
		return Done
	case errors.Is(err, ErrAbsent):
		return Absent
	case errors.Is(err, ErrPrecondition):
		return Precondition
	case errors.Is(err, ErrRefused):
		return Refused
	}
	return Unknown
}

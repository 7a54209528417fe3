package rest

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"strings"

	"minikv/gateway/api/adminapi"
	"minikv/gateway/payload"
	"minikv/gateway/s3"
	"minikv/gateway/server/request"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// Admin sets the handler for admin operations under /admin/v1/, and returns s. A nil handler
// disables them. The operations are served immediately, even before Open.
func (s *Server) Admin(h *adminapi.Handler) *Server {
	s.admin.Store(h)
	return s
}

// operate authorizes an admin operation and passes it to the admin handler.
func operate(c *call) error {
	if err := c.authenticate(); err != nil {
		return err
	}
	name := strings.TrimPrefix(c.req.Path, adminapi.Prefix)
	// An unknown operation has the zero Spec, which requires root. Only root therefore gets the 404.
	spec, _ := ops.Find(name)
	var ctx context.Context
	var err error
	end := func() {}
	if spec.Stream {
		ctx, end, err = c.AuthorizeStream(c.s.cfg.Directory, spec)
	} else {
		ctx, err = c.AuthorizeAdmin(c.s.cfg.Directory, spec)
	}
	if errs.Is(err, errs.SlowDown) {
		return operateError(err)
	}
	if err != nil {
		return err
	}
	defer end()
	h := c.s.admin.Load()
	if h == nil {
		return newError(http.StatusNotFound, "NotFound", "There are no operations here.")
	}
	body, err := c.ReadWhole(c.body, ops.RequestMax, workBytes(spec))
	if err != nil {
		return operateError(err)
	}
	if err := request.CheckElements(body); err != nil {
		return err
	}
	return operateError(h.Serve(c.w, c.HTTP.WithContext(ctx), name, bytes.NewReader(body)))
}

// workBytes returns the memory to reserve for an operation, apart from its request. Operations on
// buckets read pages of keys or buckets, and every user can start them. The others, such as the
// status, must not wait behind those.
func workBytes(spec ops.Spec) int64 {
	if spec.PerBucket() && spec.Kind != ops.Job {
		return payload.ListingBytes(listPage)
	}
	return 0
}

// operateError converts the error of an admin operation to an error response. The message includes
// internal details, because only root and the users that root has authorized see it.
func operateError(err error) error {
	var own *adminapi.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &own):
		e := newError(own.Status, own.Code, own.Message)
		if own.Allow != "" {
			e.header = []s3.Field{{Name: "Allow", Value: own.Allow}}
		}
		return e
	case errs.KindOf(err) == errs.Other && isKnownError(err):
		return err
	}
	f := adminapi.FailureOf(err)
	return &opError{newError(f.Status, f.Code, f.Message), err}
}

// opError pairs the error response of an admin operation with its cause, which is logged.
type opError struct {
	response *Error
	cause    error
}

func (e *opError) Error() string { return e.cause.Error() }
func (e *opError) Unwrap() error { return e.response }

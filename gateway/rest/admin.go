package rest

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"minikv/gateway/admin"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// Admin sets who answers below /admin/v1/; nil: no one. Operations are answered from then
// on, before Open too.
func (s *Server) Admin(h *admin.Handler) *Server {
	s.admin.Store(h)
	return s
}

// operate authorizes an operation and hands it over.
func operate(c *call) error {
	if err := c.authenticate(); err != nil {
		return err
	}
	name := strings.TrimPrefix(c.req.Path, admin.Prefix)
	spec, _ := ops.Find(name) // an unknown one needs root, who gets 404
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
	return operateError(h.Serve(c.w, c.HTTP.WithContext(ctx), name, c.body))
}

// operateError makes a failure of an operation an answer: the message says all there is to say,
// since only root and those whom root has allowed see it.
func operateError(err error) error {
	var own *admin.Error
	switch {
	case err == nil || errs.KindOf(err) == errs.Other && !errors.As(err, &own) && isKnownError(err):
		return err
	case errors.As(err, &own):
		e := newError(own.Status, own.Code, own.Message)
		if own.Allow != "" {
			e.header = []s3.Field{{Name: "Allow", Value: own.Allow}}
		}
		return e
	}
	f := admin.FailureOf(err)
	return &opError{newError(f.Status, f.Code, f.Message), err}
}

// opError keeps what happened for the log.
type opError struct {
	response *Error
	cause    error
}

func (e *opError) Error() string { return e.cause.Error() }
func (e *opError) Unwrap() error { return e.response }

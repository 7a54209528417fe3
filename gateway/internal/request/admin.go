package request

import (
	"context"
	"errors"
	"net/http"
	"time"

	"minikv/gateway/callers"
	"minikv/gateway/iam"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// recheckEvery is how often the caller of a live stream is authorized again.
const recheckEvery = 5 * time.Second

// AuthorizeAdmin authorizes an admin operation of an authenticated request: for root, and for users
// of root's account whose policies allow its right. Without a right it is for root alone. The
// context that it returns limits the operation to what the caller may see.
func (r *Request) AuthorizeAdmin(accounts *iam.Directory, op ops.Spec) (context.Context, error) {
	ctx, action := r.HTTP.Context(), op.Right
	if err := r.Found.Renew(ctx); err != nil { // what follows need not read the metadata
		return nil, err
	}
	r.Publish()
	if op.PerBucket() { // the operation asks for each bucket
		ctx = r.WithRequester(ctx, action)
	}
	if r.Account.Operator() {
		return ctx, nil
	}
	if op.PerBucket() && r.Account.Owns() {
		return ops.WithViewer(ctx, r.Account.CanonicalID), nil
	}
	if root := accounts.Configured(r.Account.CanonicalID); action == "" || root == nil || !root.Root {
		return nil, s3.NewError(s3.CodeAccessDenied, "This request requires root credentials.")
	}
	d := r.decideAdmin(action)
	r.Trail.Identity(iam.Action(action), "*", d)
	if !d.Allowed {
		return nil, s3.Errorf(s3.CodeAccessDenied, "This request requires root credentials, or a policy that allows %s.", action)
	}
	return ops.WithViewer(ctx, r.Account.CanonicalID), nil
}

// WithRequester returns the context for work on buckets that needs the caller to have an action.
func (r *Request) WithRequester(ctx context.Context, action string) context.Context {
	return iam.WithRequester(ctx, &iam.Requester{Who: r.Account, Right: iam.Action(action), Facts: r.ConditionKey, Heard: r.Trail.Identity})
}

func (r *Request) decideAdmin(action string) iam.Decision {
	return iam.DecideIdentity(&iam.Request{Who: r.Account, Action: iam.Action(action), Name: "*", Facts: r.ConditionKey})
}

// AuthorizeStream is AuthorizeAdmin for a live stream. The context also ends at shutdown, and when
// the caller's credentials or permissions do. The caller must call end.
func (r *Request) AuthorizeStream(accounts *iam.Directory, op ops.Spec) (ctx context.Context, end func(), err error) {
	r.stream = true
	if ctx, err = r.AuthorizeAdmin(accounts, op); err != nil {
		return nil, nil, err
	}
	if r.pipeline.Monitor == nil {
		return nil, nil, s3.NewError(s3.CodeNotImplemented, "This server has no live streams.")
	}
	ctx, cancel, err := r.pipeline.Monitor.OpenStream(ctx)
	if err != nil {
		return nil, nil, err
	}
	done, watched := r.BeginStream(ctx), make(chan struct{})
	go func() {
		defer close(watched)
		for ctx.Err() == nil {
			select {
			case <-time.After(recheckEvery):
				if !r.stillAllowed(ctx, accounts, op.Right) {
					cancel(errs.E("stream", errs.AccessDenied, "the credentials have expired or no longer allow %s", op.Right))
				}
			case <-ctx.Done():
			}
		}
	}()
	return ctx, func() { done(); cancel(nil); <-watched }, nil
}

// BeginStream marks the request as a live stream. From a second after ctx has ended, its writes
// fail: a client that does not read must not keep it alive. The caller must call done.
func (r *Request) BeginStream(ctx context.Context) (done func()) {
	r.stream = true
	r.Publish()
	control := http.NewResponseController(r.Unwrap())
	ended, returned := make(chan struct{}), make(chan struct{})
	unhook := context.AfterFunc(ctx, func() {
		defer close(returned)
		for {
			select {
			case <-time.After(time.Second):
				_ = control.SetWriteDeadline(time.Unix(1, 0)) // not every writer has deadlines
			case <-ended:
				return
			}
		}
	})
	return func() {
		close(ended)
		if !unhook() {
			<-returned
		}
	}
}

// StillAuthenticated reports whether the credentials of a long request are still valid. It keeps
// the previous decision if the metadata cannot be read.
func (r *Request) StillAuthenticated(ctx context.Context, accounts *iam.Directory) bool {
	if f := r.Found; f != nil && !f.Stored() {
		secret, ok := accounts.Secret(f.AccessKey)
		return ok && secret == f.Secret
	}
	return !errors.Is(r.Found.Renew(ctx), callers.ErrGone)
}

// stillAllowed keeps the previous decision if the metadata cannot be read: streams are most needed
// while the cluster has no leader.
func (r *Request) stillAllowed(ctx context.Context, accounts *iam.Directory, action string) bool {
	if !r.StillAuthenticated(ctx, accounts) {
		return false
	}
	return r.Found != nil && !r.Found.Stored() || r.Account.Operator() || ops.Viewer(ctx) != "" && r.decideAdmin(action).Allowed
}

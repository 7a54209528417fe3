package request

import (
	"context"
	"errors"
	"net/http"
	"time"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// recheckEvery is how often the caller of a live stream is authorized again.
const recheckEvery = 5 * time.Second

// AuthorizeAdmin authorizes an admin operation for an authenticated request. It allows root, and
// users of root's account whose policies allow the action op.Right. If op.Right is empty, only root
// is allowed. A per-bucket operation is open to the callers of all accounts, because it authorizes
// each bucket itself. The returned context limits the operation to the resources that the caller
// may see.
func (r *Request) AuthorizeAdmin(accounts *iam.Directory, op ops.Spec) (context.Context, error) {
	ctx, action := r.HTTP.Context(), op.Right
	// Reload the caller's permissions, because the operation may never read the metadata and so would
	// not notice that they are stale.
	if err := r.Found.Renew(ctx); err != nil {
		return nil, err
	}
	r.Publish()
	if op.PerBucket() { // the operation authorizes each bucket itself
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

// WithRequester returns a context that carries the caller and action, so that an operation on
// several buckets can check that the caller may perform action on each.
func (r *Request) WithRequester(ctx context.Context, action string) context.Context {
	return iam.WithRequester(ctx, &iam.Requester{Who: r.Account, Right: iam.Action(action), Facts: r.ConditionKey, Heard: r.Trail.Identity})
}

func (r *Request) decideAdmin(action string) iam.Decision {
	return iam.DecideIdentity(&iam.Request{Who: r.Account, Action: iam.Action(action), Name: "*", Facts: r.ConditionKey})
}

// AuthorizeStream is like AuthorizeAdmin, for a live stream. The returned context is also canceled
// at shutdown, and when the caller's credentials expire or its permissions are revoked. The caller
// must call end.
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

// BeginStream marks the request as a live stream. Starting one second after ctx ends, writes to the
// response fail, so that a client that does not read cannot keep the request alive. The caller must
// call done.
func (r *Request) BeginStream(ctx context.Context) (done func()) {
	r.stream = true
	r.ReleaseMemory() // a stream would keep it for days
	r.Publish()
	control := http.NewResponseController(r.Unwrap())
	ended, returned := make(chan struct{}), make(chan struct{})
	unhook := context.AfterFunc(ctx, func() {
		defer close(returned)
		for {
			select {
			case <-time.After(time.Second):
				_ = control.SetWriteDeadline(time.Unix(1, 0)) // not every ResponseWriter supports deadlines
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

// StillAuthenticated reports whether the credentials of a long-running request are still valid. If
// the metadata cannot be read, it assumes that they are.
func (r *Request) StillAuthenticated(ctx context.Context, accounts *iam.Directory) bool {
	if f := r.Found; f != nil && !f.Stored() {
		secret, ok := accounts.Secret(f.AccessKey)
		return ok && secret == f.Secret
	}
	return !errors.Is(r.Found.Renew(ctx), credcache.ErrGone)
}

// stillAllowed reports whether the caller of a live stream may still perform action. If the
// metadata cannot be read, it uses the last known permissions, because streams are most needed
// while the cluster has no leader.
func (r *Request) stillAllowed(ctx context.Context, accounts *iam.Directory, action string) bool {
	if !r.StillAuthenticated(ctx, accounts) {
		return false
	}
	fromSettings := r.Found != nil && !r.Found.Stored()
	if fromSettings || r.Account.Operator() {
		return true
	}
	return ops.Viewer(ctx) != "" && r.decideAdmin(action).Allowed
}

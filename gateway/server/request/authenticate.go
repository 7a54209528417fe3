package request

import (
	"minikv/gateway/auth/credcache"
	"minikv/gateway/ratelimit"
	"minikv/gateway/s3"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/sigv4"
)

// Authenticate verifies the signature of a request to a service, and sets Auth, Found and Account.
// A request without credentials succeeds and leaves Account nil, so the protocol must decide what
// an anonymous client may do. On error, none of the fields is set.
func (r *Request) Authenticate(v *sigv4.Verifier, signed *sigv4.Request, service string) error {
	if r.Console {
		r.acceptConsoleUser(service)
		return nil
	}
	signed.AllowEmptyToken = true // Jenkins sends one beside a permanent key
	ctx, span := tracing.Start(r.HTTP.Context(), "authenticate")
	auth, found, err := r.pipeline.Callers.Verify(ctx, signed, func() (*sigv4.Result, error) {
		return v.Verify(signed, service)
	})
	span.End(err)
	if err != nil {
		r.claimed, _ = signed.Named()
		return err
	}
	if auth.Type != sigv4.Classify(signed) || !accepted(auth.Type, found != nil) {
		return s3.NewError(s3.CodeAccessDenied, "")
	}
	if err := r.pipeline.Admit(r, found); err != nil {
		return err
	}
	r.Auth = auth
	if found != nil {
		r.setCaller(found)
	} else if r.writes() {
		r.HTTP = r.HTTP.WithContext(object.WithActing(r.HTTP.Context(), r.actor()))
	}
	return nil
}

// accepted reports whether a verified request of type t may proceed. It lists the authentication
// types explicitly, so that a new type is refused until it is added here.
func accepted(t sigv4.AuthType, hasCaller bool) bool {
	switch t {
	case sigv4.AuthHeaderV4, sigv4.AuthPresignedV4, sigv4.AuthHeaderV2, sigv4.AuthPresignedV2:
		return hasCaller
	case sigv4.AuthAnonymous:
		return !hasCaller
	case sigv4.AuthPostForm: // a form upload may be signed or anonymous
		return true
	}
	return false
}

// AuthenticateSecret checks an access key and its secret from HTTP Basic authentication, and sets
// Found and Account if they match. It does the same work whether or not the key exists, so that
// timing does not reveal valid keys.
func (r *Request) AuthenticateSecret(accessKey, secret string) (ok bool, err error) {
	ctx, span := tracing.Start(r.HTTP.Context(), "authenticate")
	defer func() { span.End(err) }()
	all := r.pipeline.Callers
	found, err := all.Find(ctx, accessKey)
	if err == nil && !found.Holds(secret) { // the cached secret may be out of date
		found, err = all.Again(ctx, found)
	}
	if err != nil || !found.Holds(secret) {
		r.claimed = accessKey
		return false, err
	}
	if err := r.pipeline.Admit(r, found); err != nil {
		return false, err
	}
	r.setCaller(found)
	return true, nil
}

// AuthenticateBearer checks a bearer token, and sets Found and Account if it is valid.
func (r *Request) AuthenticateBearer(token string) (ok bool, err error) {
	ctx, span := tracing.Start(r.HTTP.Context(), "authenticate")
	found, err := r.pipeline.Callers.FindBearer(ctx, token)
	span.End(err)
	if err != nil || found == nil {
		return false, err
	}
	if err := r.pipeline.Admit(r, found); err != nil {
		return false, err
	}
	r.setCaller(found)
	return true, nil
}

// Admit refuses the default credentials of MinIO's images, unless the client is local.
func (p *Pipeline) Admit(r *Request, found *credcache.Found) error {
	if !p.Callers.IsLocalOnly(found) {
		return nil
	}
	if r.IsLocal() && !r.mayComeFromWebsite() {
		return nil
	}
	return s3.NewError(s3.CodeAccessDenied, "The default credentials work only from the server's own machine or container, "+
		"and not through a proxy, a domain name or a website. Set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD for the server.")
}

// setCaller records the authenticated caller in the request and in its context, so that later
// metadata operations run on the caller's behalf.
func (r *Request) setCaller(found *credcache.Found) {
	r.Found, r.Account = found, found.Account
	r.pipeline.Callers.NoteUse(found, r.Began())
	ctx, reads := found.Context(r.HTTP.Context()), !r.writes()
	if !reads {
		ctx = object.WithActing(ctx, r.actor())
	}
	// WithContext allocates, so it is skipped if nothing was added to the context.
	if found.Stored() || !reads {
		r.HTTP = r.HTTP.WithContext(ctx)
	}
}

// LimitRate refuses a request that exceeds the rate limit of its caller or bucket. Otherwise it
// subjects the request's bodies to their bandwidth limits.
func (r *Request) LimitRate() error {
	// Every protocol calls LimitRate once it knows the caller and the operation, so this is the place
	// to report them to the monitor.
	r.Publish()
	limits := r.pipeline.Rates
	if !limits.On() {
		return nil
	}
	client := r.facts()
	bucket, _ := r.handler.Names()
	pass, wait := limits.Enter(r.Account, client.Address(), object.BucketOf(bucket))
	if wait > 0 {
		return s3.NewError(s3.CodeSlowDown, "").WithHeader("Retry-After", ratelimit.RetryAfter(wait))
	}
	r.Pass = pass
	return nil
}

package request

import (
	"context"
	"net/http"
	"strings"
	"time"

	"minikv/gateway/auth/credcache"
	"minikv/sigv4"
)

type consoleUserKey struct{}

// WithConsoleUser returns the context of a request that the console has authenticated. The pipeline
// treats it like a request that the user has signed.
func WithConsoleUser(ctx context.Context, user *credcache.Found) context.Context {
	return context.WithValue(ctx, consoleUserKey{}, user)
}

func consoleUser(ctx context.Context) *credcache.Found {
	user, _ := ctx.Value(consoleUserKey{}).(*credcache.Found)
	return user
}

// acceptConsoleUser authenticates the request as the console's user. It sets Auth as for a
// Signature Version 4 header with an unsigned payload, so that policies see the usual condition
// keys.
func (r *Request) acceptConsoleUser(service string) {
	user, now := consoleUser(r.HTTP.Context()), time.Now()
	r.Auth = &sigv4.Result{
		Identity: sigv4.Identity{
			Type: sigv4.AuthHeaderV4, AccessKey: user.AccessKey,
			Scope: sigv4.Scope{Date: now.UTC().Format("20060102"), Region: r.pipeline.Region, Service: service},
		},
		Payload: sigv4.Payload{Mode: sigv4.PayloadUnsigned, Line: sigv4.UnsignedPayload, DecodedLength: -1},
		Time:    now,
	}
	r.setCaller(user)
}

// IsNavigation reports whether a person has opened a URL without a query in a browser.
func IsNavigation(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.RawQuery == "" && strings.HasPrefix(r.Header.Get("Accept"), "text/html")
}

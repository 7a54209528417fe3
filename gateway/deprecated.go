package gateway

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"minikv/gateway/door"
)

// ConnContext is door.ConnContext.
//
// Deprecated: use package door.
func ConnContext(ctx context.Context, c net.Conn) context.Context { return door.ConnContext(ctx, c) }

// Guard is door.Guard.
//
// Deprecated: use package door.
func Guard(l net.Listener, config *tls.Config, idle time.Duration) net.Listener {
	return door.Guard(l, config, idle)
}

// RefusedHead reports whether r is the placeholder for a malformed request that Guard has refused,
// and returns the S3 error code and message.
//
// Deprecated: use door.Refused.
func RefusedHead(r *http.Request) (code, message string, refused bool) {
	if why := door.Refused(r); why != nil {
		return why.Code, why.Message, true
	}
	return "", "", false
}

// Underlying is door.Underlying.
//
// Deprecated: use package door.
func Underlying(c net.Conn) net.Conn { return door.Underlying(c) }

// Unsent is door.Unsent.
//
// Deprecated: use package door.
func Unsent(ctx context.Context) int64 { return door.Unsent(ctx) }

package minioapi

import (
	"net/http"
	"time"

	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/minio/minioadmin"
)

// startingHoldMax is how long a request waits for the end of the start. Many scripts take the
// liveness check for readiness and do not retry, and most takeovers end within this time.
const startingHoldMax = 2 * time.Second

// Starting returns the entry that takes all requests of the S3 port until started is closed. It
// passes the liveness check, and answers everything else with 503.
func Starting(started <-chan struct{}) s3port.Protocol {
	matches := func(p *s3port.Port, r *http.Request) bool {
		select {
		case <-started:
			return false
		default:
		}
		if IsHealth(p, r) {
			return true
		}
		select {
		case <-started:
			return false
		case <-time.After(startingHoldMax):
			return true
		}
	}
	return s3port.Protocol{Matches: matches, New: newStartingCall("The server is taking over MinIO's users and buckets. Try again.")}
}

// WaitingForCluster is the entry that takes all requests while a node waits for its cluster. It
// passes the liveness check, and answers everything else with 503.
var WaitingForCluster = s3port.Protocol{New: newStartingCall("The node is starting, and waits for its cluster. Try again, or see minikv status.")}

type startingCall struct {
	s3port.Call
	message string
}

func newStartingCall(message string) func() s3port.Handler {
	return func() s3port.Handler {
		c := &startingCall{message: message}
		c.Probe = true
		return c
	}
}

// Handle implements request.Handler.
func (c *startingCall) Handle() error {
	c.Operation, c.Quiet = "Starting", true
	asksReadiness := healthPaths[c.HTTP.URL.Path]
	if IsHealth(c.Port, c.HTTP) && !asksReadiness {
		c.SendEmpty(http.StatusOK)
		return nil
	}
	return &s3.Error{
		Status:  http.StatusServiceUnavailable,
		Code:    minioadmin.CodeStarting,
		Message: c.message,
		Header:  []s3.Field{{Name: "Retry-After", Value: "1"}},
	}
}

// Fail implements request.Handler.
func (c *startingCall) Fail(err error) { c.FailAs(err, s3port.S3Errors) }

// Package setupimport lets a gateway that starts on MinIO's data folder run the code of `minikv
// import`, which is an S3 client, before any client is served. The gateway calls a [Prepare]
// function with a [Store], whose requests never leave the process.
package setupimport

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"

	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
)

// Prepare imports the identities, buckets and settings of a folder that the store lacks.
type Prepare func(context.Context, *miniofolder.Deployment, Store) (*Result, error)

// Result is what a Prepare function has done.
type Result struct {
	Buckets int // including those that the store already had
}

// URL is the address to use in requests to a Store. Nothing connects to it.
const URL = "http://localhost"

// Store is the handler of an S3 port, with root's credentials and the progress of the takeover.
type Store struct {
	Handler              http.Handler
	AccessKey, SecretKey string

	// These report the steps that an interrupted start has finished.
	HasIdentities bool
	HasBucket     map[string]bool
	// These store the end of a step. The first gets all losses that belong to no bucket, and the
	// second may be called concurrently.
	FinishIdentities func(context.Context, ops.TakeoverLosses) error
	FinishBucket     func(ctx context.Context, bucket string, lost []ops.OriginLoss) error

	Log func(line string)

	// Update is set if the takeover is repeated, to bring in what MinIO has written since.
	Update *Update
}

// Update makes a Prepare function compare the identities again.
type Update struct {
	DryRun bool
	Report func(ops.OriginFinding) // gets each change or difference of the identities
}

// A dry run of an import of identities gives these reasons for the changes that it would make.
const (
	WouldMake   = "It is missing here."
	WouldUpdate = "The source has changed it since the import."
	WouldRemove = "The source has deleted it since the import."
)

// loopback is the address of both ends of a request. The default credentials work only from there.
var loopback = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}

// RoundTrip implements http.RoundTripper. It keeps the request and the response in memory.
func (s Store) RoundTrip(sent *http.Request) (*http.Response, error) {
	var wire bytes.Buffer
	if err := sent.Write(&wire); err != nil {
		return nil, err
	}
	received, err := http.ReadRequest(bufio.NewReader(&wire))
	if err != nil {
		return nil, err
	}
	received.RemoteAddr = loopback.String()
	ctx := context.WithValue(sent.Context(), http.LocalAddrContextKey, loopback)
	w := &response{header: http.Header{}, status: http.StatusOK}
	s.Handler.ServeHTTP(w, received.WithContext(ctx))
	header := http.Header{}
	for name, values := range w.header {
		header[http.CanonicalHeaderKey(name)] = values
	}
	return &http.Response{StatusCode: w.status, Header: header, ContentLength: int64(w.Len()), Body: io.NopCloser(w), Request: sent}, nil
}

// response implements http.ResponseWriter.
type response struct {
	bytes.Buffer
	header http.Header
	status int
}

func (r *response) Header() http.Header    { return r.header }
func (r *response) WriteHeader(status int) { r.status = status }

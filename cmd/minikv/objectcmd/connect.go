package objectcmd

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/transfer"
	"minikv/internal/client/s3client"
	"minikv/internal/config"
	"minikv/internal/ops"
)

// Connect connects to a store. cfg.URL is the address of its S3 API or of its REST API. Without
// credentials, it uses the well-known ones if the server runs with --dev.
func Connect(ctx context.Context, cfg s3client.Config) (*Store, error) {
	var isREST atomic.Bool
	watched := cfg
	watched.HTTP = func(r *http.Request) (*http.Response, error) {
		// The REST API recognizes an unsigned request as one for S3 only by a header of the SDKs.
		if r.Header.Get("Authorization") == "" {
			r.Header.Set("X-Amz-User-Agent", "minikv")
		}
		resp, err := cfg.HTTP(r)
		if err == nil && resp.Header.Get(ops.S3PortHeader) != "" {
			isREST.Store(true)
		}
		return resp, err
	}
	store, openErr := openAt(ctx, watched)
	// A health check may explain an error that is not in S3's format, such as that of a TLS port.
	isForeign := s3client.Status(openErr) != 0 && s3client.Code(openErr) == ""
	if !isREST.Load() && !isForeign {
		return store, openErr
	}
	node, err := AskNode(ctx, cfg.HTTP, cfg.URL)
	if err != nil {
		return nil, err
	}
	if !isREST.Load() {
		return nil, openErr
	}
	if cfg.URL, err = node.S3(ctx); err != nil {
		return nil, err
	}
	return openAt(ctx, cfg)
}

func openAt(ctx context.Context, cfg s3client.Config) (*Store, error) {
	if _, anonymous := cfg.Credentials.(aws.AnonymousCredentials); anonymous {
		cfg.Credentials = DevKeys(ctx, cfg.HTTP, cfg.URL).Provider()
	}
	opened, err := s3client.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return &Store{opened, cfg.HTTP}, nil
}

// isMinikv reports whether the server is known to be minikv.
func (s *Store) isMinikv(ctx context.Context) bool {
	h := checkHealth(ctx, s.send, strings.TrimSuffix(s.client.String(), "/")+s3HealthPath)
	return h.header.Get(ops.StoreHeader) != ""
}

// DevKeys returns the well-known credentials if the S3 API at endpoint is that of a local server
// with --dev, and otherwise none.
func DevKeys(ctx context.Context, send s3client.HTTP, endpoint string) transfer.Keys {
	if !client.Loopback(endpoint) {
		return transfer.Keys{}
	}
	h := checkHealth(ctx, send, strings.TrimSuffix(endpoint, "/")+s3HealthPath)
	if h.header.Get(ops.DevHeader) == "" {
		return transfer.Keys{}
	}
	return transfer.Keys{AccessKey: config.DevAccessKey, SecretKey: config.DevSecretKey}
}

package objects

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"

	"minikv/internal/ops"
	"minikv/internal/s3client"
)

// Connect connects to a store. cfg.URL is the address of its S3 API or of its REST API.
func Connect(ctx context.Context, cfg s3client.Config) (*Store, error) {
	var s3Port atomic.Value
	watched := cfg
	watched.HTTP = func(r *http.Request) (*http.Response, error) {
		resp, err := cfg.HTTP(r)
		if err == nil && resp.Header.Get(ops.S3PortHeader) != "" {
			s3Port.Store(resp.Header.Get(ops.S3PortHeader))
		}
		return resp, err
	}
	client, err := s3client.Open(ctx, watched)
	if port, isREST := s3Port.Load().(string); isREST {
		u, _ := s3client.ParseURL(cfg.URL) // Open has checked it
		cfg.URL = withPort(u, port)
		client, err = s3client.Open(ctx, cfg)
	}
	if err != nil {
		return nil, err
	}
	return &Store{client}, nil
}

// FindS3 returns the URL of the S3 API of the node whose REST API is at endpoint. It asks the node,
// because the default port may belong to another store on the same machine.
func FindS3(ctx context.Context, send s3client.HTTP, endpoint string) (string, error) {
	u, err := s3client.ParseURL(endpoint)
	if err != nil {
		return "", err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String()+"/health/live", nil)
	if err != nil {
		return "", err
	}
	resp, err := send(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if port := resp.Header.Get(ops.S3PortHeader); port != "" {
		return withPort(u, port), nil
	}
	return "", usagef("%s answers %s and names no S3 port; set MINIKV_S3_ENDPOINT or --endpoint to the URL of the S3 API", u, resp.Status)
}

func withPort(u *url.URL, port string) string {
	return u.Scheme + "://" + net.JoinHostPort(u.Hostname(), port)
}

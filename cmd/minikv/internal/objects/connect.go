package objects

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"

	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/s3client"
)

const (
	restHealthPath = "/health/live"
	s3HealthPath   = "/minio/health/live"

	endpointRemedy = "set MINIKV_S3_ENDPOINT or --endpoint to the URL of the S3 API"
)

// Connect connects to a store. cfg.URL is the address of its S3 API or of its REST API.
func Connect(ctx context.Context, cfg s3client.Config) (*Store, error) {
	var isREST atomic.Bool
	watched := cfg
	watched.HTTP = func(r *http.Request) (*http.Response, error) {
		resp, err := cfg.HTTP(r)
		if err == nil && resp.Header.Get(ops.S3PortHeader) != "" {
			isREST.Store(true)
		}
		return resp, err
	}
	client, err := s3client.Open(ctx, watched)
	if isREST.Load() {
		if cfg.URL, err = FindS3(ctx, cfg.HTTP, cfg.URL); err != nil {
			return nil, err
		}
		client, err = s3client.Open(ctx, cfg)
	}
	if err != nil {
		return nil, err
	}
	return &Store{client}, nil
}

// FindS3 returns the URL of the S3 API of the node whose REST API is at endpoint. It asks the node
// for the port, and checks it, because that port may belong to another store on the same machine.
func FindS3(ctx context.Context, send s3client.HTTP, endpoint string) (string, error) {
	u, err := s3client.ParseURL(endpoint)
	if err != nil {
		return "", err
	}
	rest, err := checkHealth(ctx, send, u.String()+restHealthPath)
	if err != nil {
		return "", err
	}
	port, store := rest.Header.Get(ops.S3PortHeader), rest.Header.Get(ops.StoreHeader)
	switch {
	case port == "":
		return "", usagef("%s answers %s and names no S3 port; %s", u, rest.Status, endpointRemedy)
	case store == "":
		return "", errs.E("", errs.Unavailable, "%s is starting and has not reached the store yet; see minikv status", u)
	}
	found := withPort(u, port)
	s3, err := checkHealth(ctx, send, found+s3HealthPath)
	if err != nil {
		return "", err
	}
	if s3.Header.Get(ops.StoreHeader) != store {
		return "", usagef("%s names the S3 port %s, but the server at %s is not the same store; %s", u, port, found, endpointRemedy)
	}
	return found, nil
}

func withPort(u *url.URL, port string) string {
	return u.Scheme + "://" + net.JoinHostPort(u.Hostname(), port)
}

// checkHealth sends a GET without credentials, and returns the response with its body closed.
func checkHealth(ctx context.Context, send s3client.HTTP, url string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := send(req)
	if err != nil {
		return nil, err
	}
	return resp, resp.Body.Close()
}

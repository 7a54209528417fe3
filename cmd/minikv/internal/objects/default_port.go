package objects

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/s3client"
)

// These are the default ports of a node (the settings s3 and rest).
const (
	S3Port   = "9000"
	restPort = "5000"
)

// probeTimeout limits the delay that a firewall in front of a port causes.
const probeTimeout = 5 * time.Second

// FindS3OrDefault is like FindS3, but falls back to S3Port, because older releases name no port,
// and a transfer does not need the REST API. It refuses that port if there is a sign that it
// belongs to another store, whose objects the transfer could overwrite or delete.
func FindS3OrDefault(ctx context.Context, send s3client.HTTP, endpoint string) (string, error) {
	u, err := s3client.ParseURL(endpoint)
	if err != nil {
		return "", err
	}
	node := healthHeader(ctx, send, u.String()+restHealthPath)
	port, store := node.Get(ops.S3PortHeader), node.Get(ops.StoreHeader)
	if port != "" && store != "" {
		named := healthHeader(ctx, send, withPort(u, port)+s3HealthPath)
		if named.Get(ops.StoreHeader) == store {
			return withPort(u, port), nil
		}
	}
	fallback := withPort(u, S3Port)
	if why := doubtAboutDefault(u, node, healthHeader(ctx, send, fallback+s3HealthPath)); why != "" {
		return "", errs.E("", errs.Unavailable, "cannot find the S3 API of %s: %s; %s", u, why, endpointRemedy)
	}
	return fallback, nil
}

// doubtAboutDefault returns why S3Port may not belong to the node at rest, or "". node and s3 are
// the results of healthHeader for the two ports.
func doubtAboutDefault(rest *url.URL, node, s3 http.Header) string {
	port := node.Get(ops.S3PortHeader)
	want, got := node.Get(ops.StoreHeader), s3.Get(ops.StoreHeader)
	switch {
	case want != "" && got == want:
		return ""
	case port != "" && port != S3Port:
		return "the node names port " + port + ", but its store does not answer there"
	case want != "" && got != "":
		return "port " + S3Port + " belongs to another store"
	case strings.HasPrefix(s3.Get("Server"), "MinIO"):
		return "port " + S3Port + " belongs to MinIO"
	case node == nil && rest.Port() != restPort: // whoever moves one port usually moves both
		return "the node does not answer"
	}
	return ""
}

// healthHeader returns the header of the response to a health check, or nil if the server does not
// answer, or a proxy answers in its place.
func healthHeader(ctx context.Context, send s3client.HTTP, url string) http.Header {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	resp, err := checkHealth(ctx, send, url)
	if err != nil || resp.StatusCode >= http.StatusInternalServerError {
		return nil
	}
	return resp.Header
}

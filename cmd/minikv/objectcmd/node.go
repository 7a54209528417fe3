package objectcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"minikv/cmd/minikv/client"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

const (
	restHealthPath = "/health/live"
	s3HealthPath   = "/minio/health/live"

	endpointRemedy = "set MINIKV_S3_ENDPOINT or --endpoint to the URL of the S3 API"
)

// probeTimeout limits the delay that a firewall in front of a port causes. It leaves time for a
// DNS query to be repeated.
const probeTimeout = 10 * time.Second

var errNeedsTLS = errors.New("the server requires TLS; write https:// in --endpoint, MINIKV_ENDPOINT or MINIKV_S3_ENDPOINT")

// Node holds what a node says about its S3 API.
type Node struct {
	send s3client.HTTP
	rest *url.URL

	health health
	// These are empty if the node does not name them, as older releases do not.
	port, publicURL, store string
}

// AskNode asks the node whose REST API is at endpoint. It fails only if that URL is wrong, because
// some commands work without an answer.
func AskNode(ctx context.Context, send s3client.HTTP, endpoint string) (*Node, error) {
	u, err := s3client.ParseURL(endpoint)
	if err != nil {
		return nil, err
	}
	h := checkHealth(ctx, send, u.String()+restHealthPath)
	if errors.Is(h.err, errNeedsTLS) {
		return nil, fmt.Errorf("%s: %w", u, h.err)
	}
	return &Node{
		send: send, rest: u, health: h,
		port: h.header.Get(ops.S3PortHeader), publicURL: h.header.Get(ops.S3URLHeader), store: h.header.Get(ops.StoreHeader),
	}, nil
}

// NamesS3 reports whether the node has named its S3 port.
func (n *Node) NamesS3() bool { return n.port != "" }

// S3 returns the URL of the node's S3 API: its port, or else its setting s3-url. It checks the
// address, because behind a port mapping that may belong to another store.
func (n *Node) S3(ctx context.Context) (string, error) {
	switch {
	case n.health.err != nil:
		return "", n.health.err
	case n.port == "":
		return "", usagef("%s answers %d %s and names no S3 port; %s", n.rest, n.health.status, http.StatusText(n.health.status), endpointRemedy)
	case n.store == "":
		return "", errs.E("", errs.Unavailable, "%s is starting and has not reached the store yet; see minikv status", n.rest)
	}
	direct := n.at(n.port)
	err := n.confirm(ctx, direct)
	if err == nil {
		return direct, nil
	}
	public, parseErr := s3client.ParseURL(n.publicURL)
	keepsTLS := parseErr == nil && (public.Scheme == "https" || n.rest.Scheme == "http")
	if keepsTLS && n.confirm(ctx, public.String()) == nil {
		return public.String(), nil
	}
	return "", err
}

// IsOtherStore reports whether the S3 API at a URL says that it belongs to another store.
func (n *Node) IsOtherStore(ctx context.Context, s3 string) bool {
	there := checkHealth(ctx, n.send, s3+s3HealthPath).header.Get(ops.StoreHeader)
	return n.store != "" && there != "" && there != n.store
}

// confirm returns nil if the node's store serves S3 at a URL.
func (n *Node) confirm(ctx context.Context, s3 string) error {
	h := checkHealth(ctx, n.send, s3+s3HealthPath)
	if h.err != nil {
		return h.err
	}
	if h.header.Get(ops.StoreHeader) != n.store {
		return usagef("%s names the S3 port %s, but the server at %s is not the same store; %s", n.rest, n.port, s3, endpointRemedy)
	}
	return nil
}

// at returns the URL of a port on the node's host.
func (n *Node) at(port string) string {
	return n.rest.Scheme + "://" + net.JoinHostPort(n.rest.Hostname(), port)
}

// health is the response to a health check, or the reason why there is none.
type health struct {
	status int
	header http.Header
	err    error
}

// isDown reports whether the server does not answer, or a proxy answers in its place.
func (h health) isDown() bool { return h.err != nil || h.status >= http.StatusInternalServerError }

// checkHealth sends a GET without credentials.
func checkHealth(ctx context.Context, send s3client.HTTP, url string) health {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return health{err: err}
	}
	resp, err := send(req)
	if err != nil {
		return health{err: err}
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10)) // after a read error, the header is enough
	if strings.TrimSpace(string(body)) == client.NeedsTLS {
		return health{err: errNeedsTLS}
	}
	return health{status: resp.StatusCode, header: resp.Header}
}

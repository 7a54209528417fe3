package minio

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"minikv/internal/pace"
)

const readyPollInterval = 20 * time.Millisecond

// announce says where the store is once it serves. Tests that start a container wait for these
// words of MinIO: "MinIO Object Storage Server" and "API: http://".
func (p *plan) announce(ctx context.Context) {
	for !p.isReady(ctx) {
		if pace.Sleep(ctx, readyPollInterval) != nil {
			return
		}
	}
	var text strings.Builder
	text.WriteString("minikv, running as a replacement for the MinIO Object Storage Server\n")
	fmt.Fprintln(&text, "API:", strings.Join(p.listenerURLs(p.settings["MINIKV_S3"]), "  "))
	if address := p.consoleAddress(); address != "" {
		fmt.Fprintln(&text, "WebUI:", strings.Join(p.listenerURLs(address), "  "))
	}
	fmt.Fprint(os.Stdout, text.String())
}

// isReady says whether the S3 port answers.
func (p *plan) isReady(ctx context.Context) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.localURL("/minio/health/ready"), nil)
	if err != nil {
		return false
	}
	a, err := p.client().Do(req)
	if err != nil {
		return false
	}
	defer a.Body.Close()
	_, _ = io.Copy(io.Discard, a.Body)
	return a.StatusCode == http.StatusOK
}

func (p *plan) scheme() string {
	if p.certs != "" {
		return "https"
	}
	return "http"
}

// listenerURLs are the URLs by which a listener is reached, the one of this machine last.
func (p *plan) listenerURLs(listener string) []string {
	host, port, _ := net.SplitHostPort(listener) // newPlan has checked it
	if ip := net.ParseIP(host); host != "" && (ip == nil || !ip.IsUnspecified()) {
		return []string{p.scheme() + "://" + listener}
	}
	var all []string
	own, _ := net.InterfaceAddrs() // else there is only loopback
	for _, a := range own {
		if n, ok := a.(*net.IPNet); ok && n.IP.To4() != nil && !n.IP.IsLoopback() {
			all = append(all, p.scheme()+"://"+net.JoinHostPort(n.IP.String(), port))
		}
	}
	return append(all, p.scheme()+"://"+net.JoinHostPort("127.0.0.1", port))
}

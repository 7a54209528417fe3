package minio

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"go.uber.org/zap"

	"minikv/internal/throttle"
	"minikv/internal/units"
)

const readyPollInterval = 20 * time.Millisecond

// announce waits until the server is ready, and then prints its URLs. Test suites that start a
// container wait for the phrases "MinIO Object Storage Server", "API: http://" and "Docs:" from
// MinIO's banner, so the text must contain them. MinIO has printed it to either stream, depending
// on its release.
func (p *plan) announce(ctx context.Context, log *zap.Logger) {
	for !p.isReady(ctx) {
		if throttle.Sleep(ctx, readyPollInterval) != nil {
			return
		}
	}
	var text strings.Builder
	text.WriteString("minikv, running as a replacement for the MinIO Object Storage Server\n")
	fmt.Fprintln(&text, "API:", strings.Join(p.listenerURLs(p.settings["MINIKV_S3"]), "  "))
	if address := p.consoleAddress(); address != "" {
		fmt.Fprintln(&text, "WebUI:", strings.Join(p.listenerURLs(address), "  "))
	}
	text.WriteString("Docs: docs/guides/migrate-from-minio.md in minikv's manual\n")
	fmt.Fprint(os.Stdout, text.String())
	switch {
	case isSameFile(os.Stdout, os.Stderr):
	case logFormat() == "json":
		log.Info(strings.TrimSpace(text.String()))
	default:
		fmt.Fprint(os.Stderr, text.String())
	}
}

func isSameFile(a, b *os.File) bool {
	infoA, errA := a.Stat()
	infoB, errB := b.Stat()
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// isReady reports whether the readiness check on the S3 port succeeds.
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

// acmeDomain returns the first name of the setting acme.domain, or "".
func (p *plan) acmeDomain() string {
	names := cmp.Or(p.vars["MINIKV_ACME_DOMAIN"], p.file["MINIKV_ACME_DOMAIN"])
	if units.IsOff(names) {
		return ""
	}
	first, _, _ := strings.Cut(names, ",")
	return strings.TrimSpace(first)
}

// listenerURLs returns the URLs at which a listen address can be reached. For a wildcard address,
// those are the machine's IPv4 addresses, with loopback last.
func (p *plan) listenerURLs(listener string) []string {
	host, port, _ := net.SplitHostPort(listener) // newPlan has validated the address.
	if name := p.acmeDomain(); name != "" {
		return []string{"https://" + net.JoinHostPort(name, port)}
	}
	if ip := net.ParseIP(host); host != "" && (ip == nil || !ip.IsUnspecified()) {
		return []string{p.scheme() + "://" + listener}
	}
	var all []string
	own, _ := net.InterfaceAddrs() // After an error, only loopback is listed.
	for _, a := range own {
		if n, ok := a.(*net.IPNet); ok && n.IP.To4() != nil && !n.IP.IsLoopback() {
			all = append(all, p.scheme()+"://"+net.JoinHostPort(n.IP.String(), port))
		}
	}
	return append(all, p.scheme()+"://"+net.JoinHostPort("127.0.0.1", port))
}

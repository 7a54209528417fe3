package mc

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/net/http/httpguts"
	"golang.org/x/time/rate"

	"minikv/cmd/minikv/objectcmd"
	"minikv/internal/client/httpclient"
)

// networkFlags holds the global flags that change how requests are sent.
type networkFlags struct {
	debug                      bool
	limitUpload, limitDownload string
	resolve, customHeaders     []string

	upload, download *rate.Limiter     // shared by all requests; nil if there is no limit
	addresses        map[string]string // from HOST or HOST:PORT to an IP address
	headers          http.Header
}

func (n *networkFlags) add(f *pflag.FlagSet) {
	f.BoolVar(&n.debug, "debug", isOn("MC_DEBUG"), "log each request to standard error")
	f.StringVar(&n.limitUpload, "limit-upload", "", "limit uploads to this many bytes a second, such as 10MiB")
	f.StringVar(&n.limitDownload, "limit-download", "", "limit downloads to this many bytes a second")
	f.StringSliceVar(&n.resolve, "resolve", nil, "connect to this IP address for a host (HOST[:PORT]=IP)")
	f.StringArrayVarP(&n.customHeaders, "custom-header", "H", nil, "add a header to each request (NAME:VALUE)")
}

func (n *networkFlags) parse() (err error) {
	if n.upload, err = objectcmd.ParseBandwidth(cmp.Or(n.limitUpload, os.Getenv("MC_LIMIT_UPLOAD"))); err != nil {
		return fmt.Errorf("--limit-upload: %w", err)
	}
	if n.download, err = objectcmd.ParseBandwidth(cmp.Or(n.limitDownload, os.Getenv("MC_LIMIT_DOWNLOAD"))); err != nil {
		return fmt.Errorf("--limit-download: %w", err)
	}
	if v := os.Getenv("MC_RESOLVE"); v != "" && len(n.resolve) == 0 {
		n.resolve = strings.Split(v, ",")
	}
	n.addresses, n.headers = map[string]string{}, http.Header{}
	for _, text := range n.resolve {
		host, ip, _ := strings.Cut(text, "=")
		if _, err := netip.ParseAddr(ip); err != nil {
			return fmt.Errorf("--resolve %s is not of the form HOST[:PORT]=IP", text)
		}
		n.addresses[host] = ip
	}
	for _, text := range n.customHeaders {
		name, value, ok := strings.Cut(text, ":")
		if !ok || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return fmt.Errorf("--custom-header %s is not of the form NAME:VALUE", text)
		}
		n.headers.Add(name, strings.TrimSpace(value))
	}
	return nil
}

// transport is an http.RoundTripper that applies the global flags for rate limits, custom headers
// and debug output.
type transport struct {
	*networkFlags
	next http.RoundTripper
	log  io.Writer
}

func (s *session) transport(a alias) http.RoundTripper {
	dialer := &net.Dialer{Timeout: 10 * time.Second, KeepAlive: 30 * time.Second}
	dial := func(ctx context.Context, kind, address string) (net.Conn, error) {
		if host, port, err := net.SplitHostPort(address); err == nil {
			address = net.JoinHostPort(cmp.Or(s.network.addresses[address], s.network.addresses[host], host), port)
		}
		return dialer.DialContext(ctx, kind, address)
	}
	trust := &tls.Config{InsecureSkipVerify: s.insecure || a.skipVerify, RootCAs: s.rootCAs(), MinVersion: tls.VersionTLS12}
	t := httpclient.NewTransport(httpclient.Options{
		Proxy: true, Dial: dial, TLS: trust, HTTP2: true, NoCompression: true,
		HandshakeTimeout: 10 * time.Second, ContinueTimeout: time.Second, IdleTimeout: 90 * time.Second,
		IdleMax: 100, IdlePerHostMax: 2 * parallel,
	})
	return &transport{&s.network, t, s.err}
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	// As in MinIO's mc, custom headers are not signed, because they are meant for proxies.
	for name, values := range t.headers {
		r.Header[name] = append(r.Header[name], values...)
	}
	if t.upload != nil && r.Body != nil && r.Body != http.NoBody {
		r.Body = objectcmd.LimitBody(r.Context(), r.Body, t.upload)
	}
	response, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if t.debug {
		fmt.Fprintf(t.log, "mc: <DEBUG> %s %s: %s\n", r.Method, r.URL.Redacted(), response.Status)
	}
	if t.download != nil {
		response.Body = objectcmd.LimitBody(r.Context(), response.Body, t.download)
	}
	return response, nil
}

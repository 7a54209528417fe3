//go:build e2e

// Package acme tests automatic certificates and the Caddy example against Pebble, the ACME test
// server, which validates the challenges. Every server here must get Pebble's directory, because
// the default is a public CA. Begin reading at pebble_test.go.
package acme

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/certs"
	"minikv/internal/testutil/testenv"
)

func TestMain(m *testing.M) { harness.Main(m) }

const (
	name = "s3.minikv.test"
	// patience exceeds the pause after an order that a test has interrupted.
	patience = 3 * time.Minute
)

// pebble is a CA on loopback, for which every name resolves to 127.0.0.1.
type pebble struct {
	t                          *testing.T
	dir, directory, management string
	dns, challenges            string
	roots                      *x509.CertPool // dir/ca.crt and the root of the latest start
	stop                       func()
}

func newPebble(t *testing.T, lifetime time.Duration) *pebble {
	t.Parallel()
	testenv.NeedAll(t, "pebble", "pebble-challtestsrv")
	address := harness.FreePort(t)
	p := &pebble{
		t: t, dir: t.TempDir(), directory: "https://" + address + "/dir",
		management: harness.FreePort(t), dns: harness.FreePort(t), challenges: harness.FreePort(t),
	}
	p.cert("ca")
	p.cert("node", "--host", "127.0.0.1", "pebble")
	config := fmt.Appendf(nil, `{"pebble": {"listenAddress": %q, "managementListenAddress": %q, "httpPort": %s, "tlsPort": %[3]s,
		"certificate": "pebble.crt", "privateKey": "pebble.key", "certificateValidityPeriod": %.0[4]f}}`,
		address, p.management, portOf(p.challenges), lifetime.Seconds())
	require.NoError(t, os.WriteFile(p.dir+"/pebble.json", config, 0o600))
	p.daemon(p.dns, "pebble-challtestsrv", "-dns01", p.dns, "-management", harness.FreePort(t),
		"-defaultIPv6=", "-http01=", "-https01=", "-tlsalpn01=")
	return p
}

func portOf(address string) string { return address[strings.LastIndex(address, ":")+1:] }

func (p *pebble) cert(args ...string) {
	r := harness.Command(p.t, nil, append(append([]string{"cert"}, args...), "--dir", p.dir)...)
	require.Zero(p.t, r.Code, r.Err)
}

// daemon starts a program, and waits until it listens at the address.
func (p *pebble) daemon(address, program string, args ...string) (stop func()) {
	var log bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir = p.dir
	cmd.Stdout, cmd.Stderr = &log, &log
	cmd.Env = []string{"HOME=" + p.dir, "PEBBLE_VA_NOSLEEP=1", "PEBBLE_AUTHZREUSE=0"}
	require.NoError(p.t, cmd.Start())
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if p.t.Failed() {
			p.t.Logf("log of %s:\n%s", program, &log)
		}
	})
	p.t.Cleanup(stop)
	harness.Eventually(p.t, patience, program, func() error {
		c, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return c.Close()
	})
	return stop
}

// start starts the CA, with a new root and without accounts.
func (p *pebble) start() {
	p.stop = p.daemon(p.management, "pebble", "-strict", "-config", "pebble.json", "-dnsserver", p.dns)
	var err error
	p.roots, err = certs.LoadPool(p.dir+"/ca.crt", certs.WithoutSystem)
	require.NoError(p.t, err)
	require.True(p.t, p.roots.AppendCertsFromPEM([]byte(p.get(http.StatusOK, "https://"+p.management+"/roots/0"))))
}

func (p *pebble) flags() []string {
	return []string{"--acme.directory", p.directory, "--acme.ca", p.dir + "/ca.crt", "--acme.address", p.challenges, "--acme.domain", name}
}

// client trusts the CA, and finds every name on loopback.
func (p *pebble) client() *http.Client {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, "127.0.0.1:"+portOf(address))
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial, TLSClientConfig: &tls.Config{RootCAs: p.roots}, DisableKeepAlives: true}}
}

// https makes an S3 client use the public name with the port of address.
func (p *pebble) https(address string) func(*s3.Options) {
	return func(o *s3.Options) {
		o.BaseEndpoint, o.HTTPClient = new("https://"+name+":"+portOf(address)), p.client()
	}
}

func (p *pebble) get(status int, url string) string {
	resp, err := p.client().Get(url)
	require.NoError(p.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(p.t, err)
	require.Equal(p.t, status, resp.StatusCode, "%s: %s", url, body)
	return string(body)
}

// awaitCertificate waits until a port has a valid certificate for host that differs from old.
func (p *pebble) awaitCertificate(address, host string, old *x509.Certificate) (leaf *x509.Certificate) {
	harness.Eventually(p.t, patience, "a certificate for "+host, func() error {
		c, err := tls.Dial("tcp", "127.0.0.1:"+portOf(address), &tls.Config{RootCAs: p.roots, ServerName: host})
		if err != nil {
			return err
		}
		defer c.Close()
		if leaf = c.ConnectionState().PeerCertificates[0]; leaf.Equal(old) {
			return fmt.Errorf("it is still %v", leaf.SerialNumber)
		}
		return nil
	})
	return leaf
}

func awaitStatus(t *testing.T, n *harness.Node, text string) (r harness.Ran) {
	harness.Eventually(t, patience, text, func() error {
		if r = n.CLI(t, "status"); !strings.Contains(r.Out, text) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	return r
}

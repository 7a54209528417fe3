package certs

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// reloaderRig issues certificates from one CA and writes them to the files of a Reloader.
type reloaderRig struct {
	t          *testing.T
	ca         *CA
	cert, key  string
	now        time.Time
	reported   []error
	r          *Reloader
	generation int
}

func newReloaderRig(t *testing.T) *reloaderRig {
	ca, err := NewCA("", time.Now(), 0)
	require.NoError(t, err)
	dir := t.TempDir()
	p := &reloaderRig{t: t, ca: ca, cert: filepath.Join(dir, "tls.crt"), key: filepath.Join(dir, "tls.key"), now: time.Now()}
	p.write(p.issue(0))
	p.r, err = OpenReloader(p.cert, p.key, func(_ *x509.Certificate, err error) { p.reported = append(p.reported, err) })
	require.NoError(t, err)
	p.r.now = func() time.Time { return p.now }
	return p
}

func (p *reloaderRig) issue(validity time.Duration) Pair {
	pair, err := p.ca.Issue(Request{Identity: Identity{Node: "n1", Roles: AllRoles}, Hosts: []string{"localhost"}, Validity: validity})
	require.NoError(p.t, err)
	return pair
}

// put writes a file with a distinct modification time, so that the change is visible on file
// systems with coarse timestamps.
func (p *reloaderRig) put(name string, b []byte) {
	require.NoError(p.t, os.WriteFile(name, b, 0o600))
	p.generation++
	at := time.Now().Add(time.Duration(p.generation) * time.Hour)
	require.NoError(p.t, os.Chtimes(name, at, at))
}

func (p *reloaderRig) write(pair Pair) {
	p.put(p.cert, pair.Cert)
	p.put(p.key, pair.Key)
}

// served returns the certificate that the Reloader presents in a TLS handshake.
func (p *reloaderRig) served() *x509.Certificate {
	p.t.Helper()
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	go func() { _ = tls.Server(a, &tls.Config{GetCertificate: p.r.GetCertificate}).Handshake() }()
	c := tls.Client(b, &tls.Config{InsecureSkipVerify: true})
	require.NoError(p.t, c.Handshake())
	return c.ConnectionState().PeerCertificates[0]
}

// A changed pair is used for the next handshake. An unusable pair is reported once, and the old one
// stays in use.
func TestReloaderLoadsChangedPairs(t *testing.T) {
	p := newReloaderRig(t)
	old := p.served()
	next := p.issue(0)
	p.put(p.cert, next.Cert) // the key does not match yet
	require.Equal(t, old.Raw, p.served().Raw, "not looked at again so soon")
	require.Empty(t, p.reported)
	for range 3 {
		p.now = p.now.Add(reloadEvery)
		require.Equal(t, old.Raw, p.served().Raw)
		require.Len(t, p.reported, 1, "told once")
		require.Error(t, p.reported[0])
	}
	p.put(p.key, next.Key)
	p.now = p.now.Add(reloadEvery)
	require.Equal(t, parse(t, next.Cert).Raw, p.served().Raw)
	require.Len(t, p.reported, 2)
	require.NoError(t, p.reported[1])

	for name, breakIt := range map[string]func(){
		"no certificate": func() { p.put(p.cert, []byte("nonsense")) },
		"removed":        func() { require.NoError(t, os.Remove(p.key)) },
		"empty":          func() { p.write(Pair{}) },
	} {
		breakIt()
		p.now = p.now.Add(reloadEvery)
		require.Equal(t, parse(t, next.Cert).Raw, p.served().Raw, name)
		require.Error(t, p.reported[len(p.reported)-1], name)
	}
	again := p.issue(0)
	p.write(again)
	p.now = p.now.Add(reloadEvery)
	require.Equal(t, parse(t, again.Cert).Raw, p.served().Raw, "it recovers")
}

// An editor may have saved the files with a byte-order mark.
func TestReloaderAcceptsByteOrderMark(t *testing.T) {
	p := newReloaderRig(t)
	next := p.issue(0)
	p.write(Pair{Cert: append([]byte("\ufeff"), next.Cert...), Key: append([]byte("\ufeff"), next.Key...)})
	p.now = p.now.Add(2 * reloadEvery)
	require.Equal(t, parse(t, next.Cert).Raw, p.served().Raw)
	require.NoError(t, p.reported[0])
}

// An expired certificate does not replace one that is still valid.
func TestReloaderKeepsTheValidPair(t *testing.T) {
	p := newReloaderRig(t)
	old := p.served()
	p.write(p.issue(time.Hour))
	p.now = p.now.Add(2 * time.Hour)
	require.Equal(t, old.Raw, p.served().Raw)
	require.ErrorContains(t, p.reported[0], "expired")
}

func TestOpenReloaderFailsWithoutFiles(t *testing.T) {
	dir := t.TempDir()
	_, err := OpenReloader(filepath.Join(dir, "a"), filepath.Join(dir, "b"), nil)
	require.Error(t, err)
}

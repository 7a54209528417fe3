package acme

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

const testName = "s3.minikv.test"

type memory struct {
	copies [][]byte
	err    error
}

func (s *memory) ReadACME() ([][]byte, error) { return s.copies, nil }

func (s *memory) WriteACME(content []byte) error {
	if s.err == nil {
		s.copies = [][]byte{content}
	}
	return s.err
}

// refusingCA returns the options for a CA that has a directory, and refuses all else.
func refusingCA(t *testing.T, status int, retryAfter string) Options {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Replay-Nonce", "nonce")
		if r.Method != http.MethodPost {
			fmt.Fprintf(w, `{"newNonce":%[1]q,"newAccount":%[1]q,"newOrder":%[1]q}`, "http://"+r.Host)
			return
		}
		w.Header().Set("Retry-After", retryAfter)
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	return Options{Domains: []string{testName}, Directory: server.URL, Storage: new(memory), Log: zap.NewNop()}
}

func issue(t *testing.T, name string, from, to time.Duration) (key, cert []byte) {
	signer, key, err := newKey()
	require.NoError(t, err)
	template := &x509.Certificate{DNSNames: []string{name}, NotBefore: time.Now().Add(from), NotAfter: time.Now().Add(to)}
	cert, err = x509.CreateCertificate(rand.Reader, template, template, signer.Public(), signer)
	require.NoError(t, err)
	return key, cert
}

func pauseOf(m *Manager) time.Duration { return m.next().Sub(m.state.Attempt.At) }

func TestBackoffOutlastsRestarts(t *testing.T) { // A2
	opt := refusingCA(t, http.StatusForbidden, "")
	for _, minutes := range []time.Duration{2, 4, 8, 16, 32, 64, 128, 256, 360} {
		m := Open(opt)
		m.renew(t.Context())
		require.Equal(t, minutes*time.Minute, pauseOf(m))
		require.Equal(t, min(minutes, 15)*time.Minute, pauseOf(Open(opt)))
	}
	opt.Domains = []string{"other.minikv.test"}
	require.Zero(t, Open(opt).next())
}

func TestRateLimitOutlastsRestarts(t *testing.T) {
	for header, want := range map[string]time.Duration{
		"86400": 24 * time.Hour, "": time.Hour, "1": 2 * time.Minute, "Fri, 01 Jan 2100 00:00:00 GMT": retryAfterMax,
	} {
		opt := refusingCA(t, http.StatusTooManyRequests, header)
		Open(opt).renew(t.Context())
		require.Equal(t, want, pauseOf(Open(opt)), header)
		require.Contains(t, Open(opt).Status().Failure, "429")
	}
}

func TestBadCertificateReplacesNothing(t *testing.T) { // A1
	opt := refusingCA(t, http.StatusForbidden, "")
	m := Open(opt)
	key, cert := issue(t, testName, 0, time.Hour)
	otherKey, otherCert := issue(t, testName, 0, time.Hour)
	require.NoError(t, m.install(encodePair(key, cert)))
	for fault, text := range map[string][]byte{
		"name":    encodePair(issue(t, "other.minikv.test", 0, time.Hour)),
		"expired": encodePair(issue(t, testName, -2*time.Hour, -time.Hour)),
		"due":     encodePair(issue(t, testName, -9*time.Hour, time.Hour)),
		"future":  encodePair(issue(t, testName, time.Hour, 2*time.Hour)),
		"key":     encodePair(key, otherCert),
		"chain":   encodePair(otherKey, otherCert, cert),
	} {
		require.Error(t, m.install(text), fault)
		require.Equal(t, cert, m.pair.Load().Leaf.Raw)
		require.Equal(t, cert, Open(opt).pair.Load().Leaf.Raw)
	}
}

func TestNewestIntactCopyIsUsed(t *testing.T) {
	opt, storage := refusingCA(t, http.StatusForbidden, ""), new(memory)
	opt.Storage = storage
	m := Open(opt)
	old := storage.copies[0]
	require.NoError(t, m.install(encodePair(issue(t, testName, 0, time.Hour))))
	damaged := bytes.Replace(old, []byte(`"revision":1`), []byte(`"revision":9`), 1)
	storage.copies = [][]byte{damaged, storage.copies[0], old, nil}
	require.False(t, Open(opt).Status().Failing(time.Now()))
}

func TestFullDiskDoesNotStopHTTPS(t *testing.T) {
	opt := refusingCA(t, http.StatusForbidden, "")
	opt.Storage = &memory{err: errors.New("full")}
	m := Open(opt)
	require.NoError(t, m.install(encodePair(issue(t, testName, 0, time.Hour))))
	m.publish()
	require.NotZero(t, m.Status().NotAfter)
	require.True(t, m.Status().Failing(time.Now()))
}

func FuzzDecode(f *testing.F) {
	seed, err := (&state{Revision: 1, Pair: "<pair>"}).encode()
	require.NoError(f, err)
	f.Add(seed)
	f.Fuzz(func(t *testing.T, content []byte) {
		storage := &memory{copies: [][]byte{content}}
		Open(Options{Storage: storage, Log: zap.NewNop()})
		_, err := decode(storage.copies[0])
		require.NoError(t, err)
	})
}

// Package acme obtains and renews a server's TLS certificate from a certificate authority (CA) by
// ACME (RFC 8555), with the http-01 challenge. golang.org/x/crypto/acme speaks the protocol.
//
// Begin reading at [Manager]. The package maintains these invariants:
//
//   - A1: A certificate stays in use until a verified one replaces it.
//   - A2: An order is recorded before it is placed, so that restarts and crashes cannot exceed the
//     CA's rate limits.
//   - A3: The challenge port serves only the responses to pending challenges.
package acme

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/internal/throttle"
)

var (
	// orderBackoff allows five failed orders in the first hour, which is Let's Encrypt's limit.
	orderBackoff = throttle.Backoff{First: 2 * time.Minute, Max: 6 * time.Hour}
	// outageBackoff applies while the CA's directory cannot be read, which uses up no limit.
	outageBackoff = throttle.Backoff{First: 2 * time.Second, Max: 10 * time.Minute}
)

const (
	// restartPauseMax is the part of orderBackoff that outlasts a restart. An operator who has removed
	// the cause need not wait for hours, and a restart loop places only four orders an hour.
	restartPauseMax = 15 * time.Minute
	// sleepMax limits a sleep, because timers ignore a suspended machine and a corrected clock.
	sleepMax = 10 * time.Minute
	// attemptTimeout ends an attempt whose order the CA leaves pending.
	attemptTimeout = 5 * time.Minute
)

// Options configures a Manager.
type Options struct {
	Domains   []string
	Directory string         // URL of the CA's directory
	Roots     *x509.CertPool // verifies the connection to the CA; nil for the system's CAs
	Address   string         // listen address of the challenge port
	Storage   Storage
	Log       *zap.Logger
}

// subject identifies the certificate that the options ask for.
func (o *Options) subject() string {
	return strings.Join(slices.Sorted(slices.Values(o.Domains)), ", ") + " from " + o.Directory
}

// Manager keeps one certificate current while Run and ServeChallenges run.
type Manager struct {
	opt       Options
	pair      atomic.Pointer[tls.Certificate] // nil before the first certificate
	status    atomic.Pointer[Status]
	responses sync.Map // from the path of a pending challenge to its response

	// After Open, only Run uses these fields.
	state   state
	retryAt time.Time
	outages int // consecutive failures to read the directory
	unsaved error
}

// Status is the state of a Manager.
type Status struct {
	Subject  string    // the configured names and CA
	NotAfter time.Time // when the certificate in use expires; zero if there is none
	Next     time.Time // when the next attempt to get a certificate begins
	Failure  string    // why the last attempt failed; empty after a success
	Unsaved  error     // why the state could not be stored
}

// Failing reports whether a certificate is missing, or could not be renewed or stored.
func (s *Status) Failing(now time.Time) bool {
	return s.Failure != "" || s.Unsaved != nil || now.After(s.NotAfter)
}

// Open loads the stored certificate, if there is one. It does not contact the CA.
func Open(opt Options) *Manager {
	m := &Manager{opt: opt}
	m.load()
	settings := opt.subject() + " at " + opt.Address
	clockWentBack := m.state.Attempt.At.After(time.Now())
	if m.state.Attempt.Settings != settings || clockWentBack {
		m.state.Attempt = attempt{Settings: settings}
	}
	m.retryAt = m.state.Attempt.At.Add(m.state.Attempt.Pause)
	m.save() // This also repairs damaged copies, and gives new disks theirs.
	m.publish()
	return m
}

// GetCertificate implements the function of that name in tls.Config. It never contacts the CA.
func (m *Manager) GetCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	if pair := m.pair.Load(); pair != nil {
		return pair, nil
	}
	return nil, errors.New("the CA has not issued a certificate yet; see minikv status")
}

// Status returns the current state, which must not be modified.
func (m *Manager) Status() *Status { return m.status.Load() }

// Run gets a certificate whenever one is due, until ctx is canceled.
func (m *Manager) Run(ctx context.Context) {
	for {
		if m.unsaved != nil {
			m.save()
		}
		if !time.Now().Before(m.next()) {
			m.renew(ctx)
		}
		m.publish()
		if throttle.Sleep(ctx, min(time.Until(m.next()), sleepMax)) != nil {
			return
		}
	}
}

// next returns the time of the next attempt.
func (m *Manager) next() time.Time {
	pair := m.pair.Load()
	if pair == nil || m.state.Subject != m.opt.subject() {
		return m.retryAt
	}
	if due := renewalTime(pair.Leaf); due.After(m.retryAt) {
		return due
	}
	return m.retryAt
}

// renew makes one attempt to get a certificate.
func (m *Manager) renew(running context.Context) {
	ctx, cancel := context.WithTimeout(running, attemptTimeout)
	defer cancel()
	client := m.newClient()
	if _, err := client.Discover(ctx); err != nil {
		m.outages++
		m.fail(running, err, outageBackoff.After(m.outages))
		return
	}
	m.outages = 0
	m.state.Attempt.Orders++
	pause := orderBackoff.After(m.state.Attempt.Orders)
	m.postpone(errors.New("the server stopped during the order"), pause) // A2
	text, err := m.order(ctx, client)
	if err != nil {
		m.fail(running, err, pause)
		return
	}
	if err := m.install(text); err != nil {
		m.fail(running, err, pause)
	}
}

// install verifies a new certificate, stores it and begins to use it (A1).
func (m *Manager) install(text []byte) error {
	pair, err := verify(text, m.opt.Domains, time.Now())
	if err != nil {
		return err
	}
	m.state.Subject, m.state.Pair = m.opt.subject(), string(text)
	m.state.Attempt = attempt{Settings: m.state.Attempt.Settings}
	m.retryAt = time.Time{}
	m.save()
	m.pair.Store(pair)
	m.opt.Log.Info("got a certificate", zap.Strings("domains", m.opt.Domains),
		zap.Time("not_after", pair.Leaf.NotAfter), zap.Time("renewal", m.next()))
	return nil
}

func (m *Manager) fail(running context.Context, err error, pause time.Duration) {
	if running.Err() != nil {
		return
	}
	m.postpone(err, pause)
	m.opt.Log.Error("cannot get a certificate", zap.Error(err), zap.Time("next_attempt", m.retryAt))
}

// postpone records a failure, and delays the next attempt by pause, or as long as the CA demands.
func (m *Manager) postpone(cause error, pause time.Duration) {
	a := &m.state.Attempt
	a.At = time.Now()
	a.Failure = oneLine(cause)
	a.Pause = max(min(pause, restartPauseMax), retryAfter(cause))
	m.retryAt = a.At.Add(max(pause, a.Pause))
	m.save()
}

func (m *Manager) publish() {
	s := &Status{Subject: m.opt.subject(), Next: m.next(), Failure: m.state.Attempt.Failure, Unsaved: m.unsaved}
	if pair := m.pair.Load(); pair != nil {
		s.NotAfter = pair.Leaf.NotAfter
	}
	m.status.Store(s)
}

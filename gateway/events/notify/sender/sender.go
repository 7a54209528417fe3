// Package sender delivers messages to one notification target: a webhook, an SQS queue, or a NATS,
// Kafka or AMQP broker.
//
// [Sender.Send] returns nil only after the target has acknowledged the [Message]. It neither
// buffers nor retries. The caller does both, so that it controls the order. Package egress checks
// the address of every connection, including those to the additional brokers that a cluster
// advertises.
//
// Begin reading at [Sender.Send]. Each protocol implements the interface connection in its own
// file.
package sender

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"
	"unicode"

	"minikv/internal/certs"
	"minikv/internal/client/egress"
	"minikv/internal/config/notifyconfig"
	"minikv/internal/errs"
)

const (
	connectTimeout = 10 * time.Second // includes the TLS handshake and authentication
	sendTimeout    = 30 * time.Second
	errorBytesMax  = 512 // limits error texts, which may quote the target at any length
	// secretBytesMin is the length of the shortest secret that is hidden in errors. Hiding shorter
	// strings would only garble the messages.
	secretBytesMin = 4
	clientName     = "minikv"
)

// Message is one event.
type Message struct {
	// ID is the same for every attempt, so that targets can drop duplicates.
	ID          string
	Bucket, Key string
	Event       string
	Body        []byte // JSON
}

// connection is an open client of one protocol. It is safe for concurrent use.
type connection interface {
	send(ctx context.Context, m *Message) error
	broken() bool // reports whether the connection must be replaced
	close()       // also ends sends that are blocked
}

// dialer opens a network connection after package egress has checked the address.
type dialer func(ctx context.Context, network, address string) (net.Conn, error)

// protocols maps each target type to the function that opens a connection. The function's ctx ends
// when connecting takes too long, or when the connection must be closed.
var protocols = map[string]func(ctx context.Context, t *notifyconfig.Target, dial dialer) (connection, error){
	notifyconfig.Webhook: openWebhook,
	notifyconfig.SQS:     openSQS,
	notifyconfig.NATS:    openNATS,
	notifyconfig.Kafka:   openKafka,
	notifyconfig.AMQP:    openAMQP,
}

// Sender sends messages to one target. It connects when it has its first message, and reconnects
// after a failure. It is safe for concurrent use.
type Sender struct {
	notifyconfig.Target
	guard   *egress.Client
	running sync.WaitGroup

	mu      sync.Mutex
	current *session // nil before the first message
	closed  bool
}

// session is one attempt to connect and, if that succeeds, the lifetime of the resulting
// connection.
type session struct {
	ctx   context.Context
	end   context.CancelFunc
	ready chan struct{} // closed once conn or err is set
	conn  connection
	err   error
}

// New returns a Sender for t. opt lists the private networks that all targets may be in. A target
// that MinIO's variables define may also have other private addresses.
func New(t notifyconfig.Target, opt egress.Options) *Sender {
	opt.Private = t.FromMinIO
	return &Sender{Target: t, guard: egress.New(opt)}
}

// Send delivers a message and waits for the target's acknowledgment. The returned error contains
// none of the target's secrets.
func (s *Sender) Send(ctx context.Context, m *Message) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	err := s.send(ctx, m)
	switch {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		err = errors.New("the target did not acknowledge the message in time")
	}
	return errs.E("notify.Send", errs.Unavailable, "%s", s.redact(err))
}

func (s *Sender) send(ctx context.Context, m *Message) error {
	session := s.session()
	if session == nil {
		return errors.New("the target's settings have changed")
	}
	select {
	case <-session.ready:
	case <-ctx.Done():
		return ctx.Err()
	}
	if session.err != nil {
		return session.err
	}
	// If ctx ends before the target responds, the session is closed. The connection may be dead, and
	// not every client can cancel a write.
	defer context.AfterFunc(ctx, session.end)()
	return session.conn.send(ctx, m)
}

// session returns the current session, or starts one. It returns nil after Close.
func (s *Sender) session() *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	if c := s.current; c != nil {
		select {
		case <-c.ready:
			if c.err == nil && c.ctx.Err() == nil && !c.conn.broken() {
				return c
			}
			c.end()
		default:
			return c
		}
	}
	c := &session{ready: make(chan struct{})}
	c.ctx, c.end = context.WithCancel(context.Background())
	s.current = c
	s.running.Go(func() {
		defer c.end()
		timeout := time.AfterFunc(connectTimeout, c.end)
		c.conn, c.err = protocols[s.Type](c.ctx, &s.Target, s.guard.Dial)
		if !timeout.Stop() && c.err != nil {
			c.err = fmt.Errorf("the target did not answer within %v", connectTimeout)
		}
		close(c.ready)
		if c.err == nil {
			<-c.ctx.Done()
			c.conn.close()
		}
	})
	return c
}

// Close closes the connection. Sends to a broker that are in progress fail.
func (s *Sender) Close() {
	s.mu.Lock()
	s.closed = true
	if s.current != nil {
		s.current.end()
	}
	s.mu.Unlock()
	s.running.Wait()
}

// redact returns an error's text as one short line without the target's secrets, which a target may
// echo in its responses.
func (s *Sender) redact(err error) string {
	text := err.Error()
	for _, secret := range s.Secrets() {
		if len(secret) >= secretBytesMin {
			text = strings.ReplaceAll(text, secret, "(hidden)")
		}
	}
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text[:min(len(text), errorBytesMax)], ""))
}

// boundTo returns a dial function for clients that take no context. Its connections are closed when
// ctx ends.
func (dial dialer) boundTo(ctx context.Context) func(network, address string) (net.Conn, error) {
	return func(network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err == nil {
			context.AfterFunc(ctx, func() { _ = conn.Close() }) // the client may already have closed conn
		}
		return conn, err
	}
}

// tlsConfig builds the target's TLS configuration. It reads the files on every call, so that a new
// connection uses renewed certificates.
func tlsConfig(t *notifyconfig.Target) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: t.SkipVerify}
	if t.CertFile != "" {
		pair, err := certs.LoadPair(t.CertFile, t.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("cannot load the client certificate: %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	var err error
	c.RootCAs, err = certs.SystemPoolWith(t.CAFile)
	return c, err
}

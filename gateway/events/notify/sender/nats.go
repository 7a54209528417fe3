package sender

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"minikv/internal/config/notifyconfig"
)

// natsConnection publishes to a NATS subject. With JetStream, the server acknowledges that it has
// stored a message. Without JetStream, a flush shows only that the server has read the message.
type natsConnection struct {
	subject string
	conn    *nats.Conn
	stream  jetstream.JetStream // nil without JetStream
}

// natsDialer dials for the NATS client. It records the last dial error, because the client replaces
// that error with "no servers available".
type natsDialer struct {
	dial func(network, address string) (net.Conn, error)
	err  error
	used bool // true once a dial has succeeded
}

func (d *natsDialer) Dial(network, address string) (conn net.Conn, _ error) {
	conn, d.err = d.dial(network, address)
	d.used = d.used || d.err == nil
	return conn, d.err
}

func openNATS(ctx context.Context, t *notifyconfig.Target, dial dialer) (connection, error) {
	tlsc, err := tlsConfig(t)
	if err != nil {
		return nil, err
	}
	d := &natsDialer{dial: dial.boundTo(ctx)}
	options := []nats.Option{
		nats.Name(clientName), nats.SetCustomDialer(d), nats.SkipHostLookup(), nats.NoReconnect(), nats.Timeout(connectTimeout / 2),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}), // the default handler prints to standard error
		func(o *nats.Options) error {
			o.User, o.Password = t.Username, t.Password
			o.Token = t.Token
			o.TLSHandshakeFirst = t.TLSHandshakeFirst
			return nil
		},
	}
	if t.PingInterval > 0 {
		options = append(options, nats.PingInterval(t.PingInterval))
	}
	if t.CredentialsFile != "" {
		options = append(options, nats.UserCredentials(t.CredentialsFile))
	}
	if t.NKeySeedFile != "" {
		seed, err := nats.NkeyOptionFromSeed(t.NKeySeedFile)
		// err is not returned, because it shows the path, and a user may have put the seed itself there.
		if err != nil {
			return nil, errors.New("cannot load the NKey seed: the setting must be the path of a readable file with a user's seed")
		}
		options = append(options, seed)
	}
	connect := func(more ...nats.Option) (*nats.Conn, error) {
		conn, err := nats.Connect(strings.Join(t.Servers, ","), append(more, options...)...)
		if err != nil && d.err != nil {
			err = d.err
		}
		return conn, err
	}
	// The NATS client requires TLS whenever it has a TLS configuration, and a server that demands TLS
	// needs that configuration. So the first attempt uses TLS, and a plaintext connection takes a
	// second attempt.
	c := &natsConnection{subject: t.Subject}
	if c.conn, err = connect(nats.Secure(tlsc)); err != nil && d.used && !errors.Is(err, nats.ErrTLS) && !asksForTLS(t) {
		secure := err
		// If the server turns out to require TLS, the error of the first attempt is the relevant one.
		if c.conn, err = connect(); errors.Is(err, nats.ErrTLS) {
			err = secure
		}
	}
	if errors.Is(err, nats.ErrSecureConnWanted) {
		return nil, errors.New("the target's settings ask for TLS, and the server does not offer it")
	}
	if err != nil {
		return nil, err
	}
	if t.JetStream {
		if c.stream, err = jetstream.New(c.conn); err != nil {
			c.conn.Close()
			return nil, err
		}
	}
	return c, nil
}

func asksForTLS(t *notifyconfig.Target) bool {
	secure := func(server string) bool {
		return strings.HasPrefix(server, "tls://") || strings.HasPrefix(server, "wss://")
	}
	return t.TLS || t.TLSHandshakeFirst || t.CertFile != "" || slices.ContainsFunc(t.Servers, secure)
}

// broken reports whether the connection is closed or the server has sent an asynchronous error,
// such as a permission violation.
func (c *natsConnection) broken() bool { return c.conn.IsClosed() || c.conn.LastError() != nil }
func (c *natsConnection) close()       { c.conn.Close() }

func (c *natsConnection) send(ctx context.Context, m *Message) error {
	if c.stream == nil {
		err := c.publishAndFlush(ctx, m.Body)
		if refused := c.conn.LastError(); refused != nil {
			return refused
		}
		return err
	}
	_, err := c.stream.Publish(ctx, c.subject, m.Body, jetstream.WithMsgID(m.ID))
	if errors.Is(err, jetstream.ErrNoStreamResponse) {
		return fmt.Errorf("no JetStream stream stores the subject %s; create one, or turn JetStream off for this target", c.subject)
	}
	if refused := c.conn.LastError(); err != nil && refused != nil {
		return refused
	}
	return err
}

func (c *natsConnection) publishAndFlush(ctx context.Context, body []byte) error {
	if err := c.conn.Publish(c.subject, body); err != nil {
		return err
	}
	return c.conn.FlushWithContext(ctx)
}

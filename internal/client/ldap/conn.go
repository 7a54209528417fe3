package ldap

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	goldap "github.com/go-ldap/ldap/v3"

	"minikv/internal/certs"
)

// timeout limits connecting, and each request to the directory.
const timeout = 10 * time.Second

// The decoder would otherwise accept a response that claims to have 2 GiB.
func init() { ber.MaxPacketLengthBytes = 4 << 20 }

// Conn is a connection to the directory, bound as the account that searches. It is not safe for
// concurrent use.
type Conn struct {
	cfg    *Config
	socket net.Conn
	client *goldap.Conn
	stop   func() bool // stops watching the context

	referral    string          // see Referral
	groupsFound map[string]bool // the DNs that searches for users' groups have returned
}

// Connect opens a connection, which is closed when ctx ends. Its errors, like those of Conn, are
// meant for the operator: they name hosts and DNs.
func (c *Config) Connect(ctx context.Context) (*Conn, error) {
	if err := c.validate(); err != nil {
		return nil, permanentError{err}
	}
	host, port := c.hostAndPort()
	roots, err := certs.SystemPoolWith(c.CA)
	if err != nil {
		return nil, permanentf("ldap.ca: %w", err)
	}
	dial := c.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	dialing, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	socket, err := dial(dialing, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, fmt.Errorf("cannot connect to the LDAP server: %w", err)
	}
	conn := &Conn{cfg: c, socket: socket, stop: context.AfterFunc(ctx, func() { _ = socket.Close() })}
	conn.groupsFound = map[string]bool{}
	tlsConfig := &tls.Config{ServerName: host, RootCAs: roots, InsecureSkipVerify: c.SkipVerify, MinVersion: tls.VersionTLS12}
	if err := conn.start(tlsConfig); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func (c *Conn) start(secure *tls.Config) (err error) {
	defer c.limitTime()()
	stream := c.socket
	if c.cfg.TLS != StartTLS && c.cfg.TLS != NoTLS {
		encrypted := tls.Client(stream, secure)
		stream, err = encrypted, encrypted.Handshake()
	}
	c.client = goldap.NewConn(stream, stream != c.socket)
	c.client.Start()
	if c.cfg.TLS == StartTLS {
		err = c.client.StartTLS(secure)
	}
	if err != nil {
		return tlsError(c.cfg.Address, err)
	}
	if c.cfg.BindDN == "" {
		return nil
	}
	// The server decides whether a DN without a password may search (RFC 4513, section 5.1.2).
	bind := &goldap.SimpleBindRequest{Username: c.cfg.BindDN, Password: c.cfg.BindPassword, AllowEmptyPassword: true}
	if _, err := c.client.SimpleBind(bind); err != nil {
		return fmt.Errorf("cannot bind to the LDAP server %s with ldap.bind-dn and ldap.bind-password: %w", c.cfg.Address, err)
	}
	return nil
}

// limitTime sets a deadline on the socket, and returns the function that removes it. The library's
// own timeout covers neither writes nor the TLS handshake.
func (c *Conn) limitTime() (remove func()) {
	// SetDeadline fails only on a closed socket, and the request then fails too.
	_ = c.socket.SetDeadline(time.Now().Add(timeout))
	return func() { _ = c.socket.SetDeadline(time.Time{}) }
}

// Close closes the connection.
func (c *Conn) Close() {
	c.stop()
	// Closing the socket first keeps the library from waiting for a server that does not read.
	_ = c.socket.Close()
	_ = c.client.Close()
}

// CheckPassword reports whether the directory accepts a user's password. It replaces the bound
// account, so it must be the connection's last request.
func (c *Conn) CheckPassword(dn, password string) (bool, error) {
	if password == "" { // servers take a bind without a password for an anonymous one, and accept it
		return false, nil
	}
	defer c.limitTime()()
	err := c.client.Bind(dn, password)
	// Servers use the last three codes for accounts that are locked or have no password.
	if err == nil || goldap.IsErrorAnyOf(err, goldap.LDAPResultInvalidCredentials, goldap.LDAPResultNoSuchObject,
		goldap.LDAPResultInappropriateAuthentication, goldap.LDAPResultConstraintViolation, goldap.LDAPResultUnwillingToPerform) {
		return err == nil, nil
	}
	return false, fmt.Errorf("cannot check the password of %s: %w", dn, err)
}

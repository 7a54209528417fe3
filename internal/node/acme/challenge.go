package acme

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"go.uber.org/zap"
	"golang.org/x/crypto/acme"
)

// The challenge port is open to everybody, and the CA sends only small requests.
const (
	challengeTimeout        = 5 * time.Second
	challengeHeaderBytesMax = 8 << 10
)

// authorize proves to the CA that this server controls one name, unless the CA remembers that.
func (m *Manager) authorize(ctx context.Context, client *acme.Client, url string) error {
	authorization, err := client.GetAuthorization(ctx, url)
	if err != nil || authorization.Status == acme.StatusValid {
		return err
	}
	name := authorization.Identifier.Value
	i := slices.IndexFunc(authorization.Challenges, func(c *acme.Challenge) bool { return c.Type == "http-01" })
	if i < 0 {
		return fmt.Errorf("the CA offers no http-01 challenge for %s", name)
	}
	challenge := authorization.Challenges[i]
	response, err := client.HTTP01ChallengeResponse(challenge.Token)
	if err != nil {
		return err
	}
	path := client.HTTP01ChallengePath(challenge.Token)
	m.responses.Store(path, response)
	defer m.responses.Delete(path)
	if _, err := client.Accept(ctx, challenge); err != nil {
		return fmt.Errorf("starting the challenge for %s: %w", name, err)
	}
	if _, err := client.WaitAuthorization(ctx, url); err != nil {
		return fmt.Errorf("port 80 of %s must lead to acme.address (%s), so check DNS and firewalls: %w", name, m.opt.Address, err)
	}
	return nil
}

// ServeChallenges answers the CA's requests on l until ctx is canceled, and then closes l.
func (m *Manager) ServeChallenges(ctx context.Context, l net.Listener) {
	server := &http.Server{
		Handler: http.HandlerFunc(m.respond), ErrorLog: zap.NewStdLog(m.opt.Log), DisableGeneralOptionsHandler: true,
		ReadTimeout: challengeTimeout, WriteTimeout: challengeTimeout, MaxHeaderBytes: challengeHeaderBytesMax,
	}
	server.SetKeepAlivesEnabled(false)
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		m.opt.Log.Error("the challenge port has failed; restart the server", zap.Error(err))
	}
}

// respond implements A3. It does not redirect to HTTPS, which would hide from the user of an S3
// client that requests travel in the clear first.
func (m *Manager) respond(w http.ResponseWriter, r *http.Request) {
	response, pending := m.responses.Load(r.URL.Path)
	if !pending || r.Method != http.MethodGet {
		http.Error(w, "This port serves only ACME challenges.", http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	fmt.Fprint(w, response)
}

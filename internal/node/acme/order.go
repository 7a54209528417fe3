package acme

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"
	"golang.org/x/crypto/acme"
)

// order gets a certificate for a new key, and returns the key and the chain as PEM.
func (m *Manager) order(ctx context.Context, client *acme.Client) ([]byte, error) {
	if err := m.register(ctx, client); err != nil {
		return nil, fmt.Errorf("registering the account: %w", err)
	}
	order, err := client.AuthorizeOrder(ctx, acme.DomainIDs(m.opt.Domains...))
	if err != nil {
		return nil, fmt.Errorf("placing the order: %w", err)
	}
	for _, url := range order.AuthzURLs {
		if err := m.authorize(ctx, client, url); err != nil {
			return nil, err
		}
	}
	if _, err := client.WaitOrder(ctx, order.URI); err != nil {
		return nil, fmt.Errorf("waiting for the order: %w", err)
	}
	return m.finalize(ctx, client, order)
}

// register finds the account of the stored key, or creates one.
func (m *Manager) register(ctx context.Context, client *acme.Client) (err error) {
	if m.state.AccountKey == nil {
		if _, m.state.AccountKey, err = newKey(); err != nil {
			return err
		}
		m.save()
	}
	if client.Key, err = x509.ParseECPrivateKey(m.state.AccountKey); err != nil {
		return err
	}
	_, err = client.Register(ctx, &acme.Account{}, func(terms string) bool {
		m.opt.Log.Info("accepting the CA's terms of service, because acme.domain is set", zap.String("terms", terms))
		return true
	})
	if errors.Is(err, acme.ErrAccountAlreadyExists) {
		return nil
	}
	return err
}

func (m *Manager) finalize(ctx context.Context, client *acme.Client, order *acme.Order) ([]byte, error) {
	key, der, err := newKey()
	if err != nil {
		return nil, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: m.opt.Domains}, key)
	if err != nil {
		return nil, err
	}
	chain, _, err := client.CreateCertFromOrder(ctx, order, request, true)
	if err != nil {
		return nil, fmt.Errorf("finalizing the order: %w", err)
	}
	return encodePair(der, chain...), nil
}

func newKey() (key *ecdsa.PrivateKey, der []byte, err error) {
	if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return nil, nil, err
	}
	der, err = x509.MarshalECPrivateKey(key)
	return key, der, err
}

func encodePair(key []byte, chain ...[]byte) []byte {
	text := pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: key})
	for _, der := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return text
}

// clockSkewMax is how far the CA's clock may be ahead of this machine's.
const clockSkewMax = 5 * time.Minute

// renewalTime leaves a third of a certificate's lifetime for failed renewals.
func renewalTime(leaf *x509.Certificate) time.Time {
	return leaf.NotAfter.Add(-leaf.NotAfter.Sub(leaf.NotBefore) / 3)
}

// verify checks that a new certificate fits its key, its chain and the names. It also refuses one
// that is already due for renewal, which would cause orders without a pause.
func verify(text []byte, domains []string, now time.Time) (*tls.Certificate, error) {
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, fmt.Errorf("the new certificate is unusable: %w", err)
	}
	leaf := pair.Leaf
	if leaf.NotBefore.After(now.Add(clockSkewMax)) || now.After(renewalTime(leaf)) {
		return nil, fmt.Errorf("the new certificate is valid from %v to %v: check this machine's clock", leaf.NotBefore, leaf.NotAfter)
	}
	if err := verifyChain(&pair, domains); err != nil {
		return nil, fmt.Errorf("the new certificate is unusable: %w", err)
	}
	return &pair, nil
}

// verifyChain trusts the last certificate of the chain, because ACME does not reveal the CA's root.
func verifyChain(pair *tls.Certificate, domains []string) (err error) {
	opt := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: renewalTime(pair.Leaf)}
	var last *x509.Certificate
	for _, der := range pair.Certificate {
		if last, err = x509.ParseCertificate(der); err != nil {
			return err
		}
		opt.Intermediates.AddCert(last)
	}
	opt.Roots.AddCert(last)
	for _, opt.DNSName = range domains {
		if _, err := pair.Leaf.Verify(opt); err != nil {
			return err
		}
	}
	return nil
}

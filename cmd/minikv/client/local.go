package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"net/http"

	"minikv/internal/textenc"
)

// Open reports whether the server lets this client read its status. For a client without
// credentials, that is true only of a server that runs with --dev.
func (c *Client) Open(ctx context.Context) bool {
	resp, err := c.do(ctx, http.MethodGet, c.base.JoinPath("/admin/status"), nil, 0, nil)
	if err == nil {
		_ = resp.Body.Close() // only the status code matters
	}
	return err == nil
}

// pinCertificate makes t accept only the first certificate in a PEM file, regardless of the host
// names in that certificate.
func pinCertificate(t *tls.Config, file string) error {
	text, err := textenc.ReadFile(file)
	if err != nil {
		return fmt.Errorf("reading the server's certificate: %w", err)
	}
	leaf, _ := pem.Decode(text)
	if leaf == nil {
		return fmt.Errorf("%s contains no PEM certificate", file)
	}
	t.InsecureSkipVerify = true // VerifyConnection does the verification instead
	t.VerifyConnection = func(s tls.ConnectionState) error {
		if !bytes.Equal(s.PeerCertificates[0].Raw, leaf.Bytes) {
			return fmt.Errorf("the server's certificate is not the one in %s", file)
		}
		return nil
	}
	return nil
}

package s3port

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"net/http"

	"minikv/gateway/s3"
	"minikv/sigv4"
)

// shortBodyMax is the size limit, in bytes, of a body that is read before the request is
// authenticated.
const shortBodyMax = 64 << 10

// ReadShortBody reads a whole body of at most 64 KiB, for protocols whose signature cannot be
// verified without the body.
func (c *Call) ReadShortBody() ([]byte, error) {
	body, err := c.ReadWhole(c.Wire(), shortBodyMax, 0)
	if err == nil && len(body) > shortBodyMax {
		return nil, s3.NewError(s3.CodeMaxMessageLengthExceeded, "")
	}
	return body, err
}

// RequireSignedBody authenticates a request whose signature must cover the given body.
func (c *Call) RequireSignedBody(v *sigv4.Verifier, service string, body []byte) error {
	sum := sha256.Sum256(body)
	if err := c.requireSignature(v, service, hex.EncodeToString(sum[:])); err != nil {
		return err
	}
	if p := c.Auth.Payload; p.Mode != sigv4.PayloadHash || !bytes.Equal(p.SHA256[:], sum[:]) {
		return s3.NewError(s3.CodeXAmzContentSHA256Mismatch, "")
	}
	return nil
}

// RequireSignature authenticates a request before its body is read, using the payload hash in its
// header. It refuses anonymous requests.
func (c *Call) RequireSignature(v *sigv4.Verifier, service string) error {
	return c.requireSignature(v, service, "")
}

func (c *Call) requireSignature(v *sigv4.Verifier, service, bodySHA256 string) error {
	signed, err := c.Port.ParseSigned(c.HTTP)
	if err != nil {
		return err
	}
	signed.BodySHA256 = bodySHA256
	if err := c.Authenticate(v, signed, service); err != nil {
		return err
	}
	if c.Account == nil {
		return s3.NewError(s3.CodeInvalidAccessKeyId, "")
	}
	return nil
}

// ParseSigned returns the parts of a request that a signature covers.
func (p *Port) ParseSigned(r *http.Request) (*sigv4.Request, error) {
	return sigv4.ParseRequest(r.Method, r.RequestURI, p.Host(r), r.Header, r.ContentLength, r.TransferEncoding)
}

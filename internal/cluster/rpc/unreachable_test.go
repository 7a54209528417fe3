package rpc

import (
	"context"
	"crypto/x509"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
)

func TestWhySilent(t *testing.T) {
	expired := x509.CertificateInvalidError{Reason: x509.Expired, Detail: "it was yesterday"}
	for want, err := range map[string]error{
		"":          nil,
		"timed out": errs.Wrap("rpc.Status h:1", context.DeadlineExceeded),
		"connection refused": errs.E("rpc.Status h:1", errs.Unavailable, "%s",
			`connection error: desc = "transport: Error while dialing: dial tcp 127.0.0.1:1: connect: connection refused"`),
		"its certificate is refused: certificate has expired or is not yet valid: it was yesterday": errs.WrapKind("secure.verify", errs.AccessDenied, expired),
		"the disk hangs": errs.E("rpc.Status h:1", errs.Unavailable, "%s: the disk hangs", SilentText),
		"it refuses the certificate of this node: bad certificate": errs.E("rpc.Status h:1", errs.Unavailable, "%s",
			`connection error: desc = "transport: authentication handshake failed: remote error: tls: bad certificate"`),
		"it does not use minikv's RPC protocol: check that this is its rpc port, and that cluster-tls is set on both nodes or on neither": errs.E("rpc.Status h:1", errs.Unavailable,
			"%s: %s", SilentText, `connection error: desc = "transport: authentication handshake failed: secure.Client: unavailable: EOF"`),
		"it accepts connections but does not respond: it hangs, or this is not its rpc port, or it is still starting (see its log)": errs.E("rpc.Status h:1", errs.Unavailable, "%s",
			`connection error: desc = "transport: authentication handshake failed: secure.Client: unavailable: read tcp a:1->b:2: i/o timeout"`),
	} {
		require.Equal(t, want, WhySilent(err))
	}
}

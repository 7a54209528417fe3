package minioadmin

import (
	"bytes"
	"encoding/base64"
	"testing"

	"github.com/stretchr/testify/require"
)

// fromMC is an encrypted request body that was captured from `mc admin user add`.
const fromMC = "GOJS9xWrV8ZPVlYtkh1D/4wmbPIvIDdL1yB51K7DVOsAlGkILB5g8tQFx3Hnec/v2NU0ZtW5c7pE/dpu0phe1LOs2qpFGHulWqsLlLiFVxRPFcyUl3JNMRQe4Ps9bMODPhMNivXL7UU="

func TestOpen(t *testing.T) {
	sealed, err := base64.StdEncoding.DecodeString(fromMC)
	require.NoError(t, err)
	text, _, err := Open(t.Context(), "rootsecret123", nil, sealed)
	require.NoError(t, err)
	require.Equal(t, `{"secretKey":"alicesecret1","status":"enabled"}`, string(text))
	for _, bad := range [][]byte{nil, sealed[:headBytes], sealed[:len(sealed)-1], append(bytes.Clone(sealed), 0), []byte(`{"secretKey":"alicesecret1"}`)} {
		_, _, err := Open(t.Context(), "rootsecret123", nil, bad)
		require.ErrorIs(t, err, ErrSealed)
	}
	_, _, err = Open(t.Context(), "another", nil, sealed)
	require.ErrorIs(t, err, ErrSealed)
	sealed[saltBytes] = 9
	_, _, err = Open(t.Context(), "rootsecret123", nil, sealed)
	require.ErrorIs(t, err, ErrSealed)
}

func TestSeal(t *testing.T) {
	long := bytes.Repeat([]byte("0123456789"), 10_000)
	for cipher := range byte(len(ciphers)) { // Clients without hardware support for AES use ChaCha20.
		key, err := newKey(t.Context(), "secret", [saltBytes]byte{cipher}, cipher)
		require.NoError(t, err)
		for _, text := range [][]byte{{}, []byte("short"), long} {
			sealed, err := key.Seal(text)
			require.NoError(t, err)
			got, same, err := Open(t.Context(), "secret", key, sealed)
			require.NoError(t, err)
			require.Equal(t, string(text), string(got))
			require.Same(t, key, same)
		}
	}
}

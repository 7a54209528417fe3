package password

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// reference is the output of Debian's argon2 for the password "correct horse", with the arguments
// 0123456789abcdef -id -k 19456 -t 2 -p 1 -e.
const reference = "$argon2id$v=19$m=19456,t=2,p=1$MDEyMzQ1Njc4OWFiY2RlZg$rk2Mi3E4dgRMg0fHaYaptWVZRKqs//6b6k3/nntqGJk"

func TestHashes(t *testing.T) {
	h := NewHasher()
	first, err := h.Hash(t.Context(), "correct horse")
	require.NoError(t, err)
	second, err := h.Hash(t.Context(), "correct horse")
	require.NoError(t, err)
	require.NotEqual(t, first, second, "each hash has its own salt")
	for hash, want := range map[string]bool{first: true, reference: true, "": false, header: false, reference[:len(reference)-1]: false} {
		got, err := h.Matches(t.Context(), hash, "correct horse")
		require.NoError(t, err)
		require.Equal(t, want, got, hash)
	}
}

package argon

import (
	"encoding/base64"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCostIsLowOnlyOnRequest(t *testing.T) {
	// This is the output of Debian's argon2 with the arguments -id -k 19456 -t 2 -p 1.
	const reference = "rk2Mi3E4dgRMg0fHaYaptWVZRKqs//6b6k3/nntqGJk"
	derive := func(secret string) string {
		return base64.RawStdEncoding.EncodeToString(Key(secret, []byte("0123456789abcdef"), 2, 19456, 1, 32))
	}
	require.Equal(t, reference, derive("correct horse"))
	restore := LowerCostForTests()
	require.NotEqual(t, reference, derive("correct horse"))
	require.NotEqual(t, derive("wrong horse"), derive("correct horse"))
	restore()
	require.Equal(t, reference, derive("correct horse"))
}

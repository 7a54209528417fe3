package attempts

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFailuresExpire(t *testing.T) {
	var l Limiter
	now := time.Now()
	for range failuresMax {
		require.Zero(t, l.Reserve(now, Address("2001:db8::1")))
	}
	for range failuresMax {
		require.Equal(t, failureWindow-time.Second, l.Reserve(now.Add(time.Second), Name("ann"), Address("2001:db8::2")), "the same /64")
	}
	require.Zero(t, l.Reserve(now, Name("ann"), Address("2001:db8:1::1")), "refused attempts do not count against the name")
	require.Zero(t, l.Reserve(now.Add(failureWindow), Address("2001:db8::1")))
}

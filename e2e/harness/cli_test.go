package harness

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAskRepeatsNoChangeThatMayHaveTakenEffect(t *testing.T) {
	refused := Ran{Code: codeTryAgain, Err: "no leader (503 ServiceUnavailable)"}
	unknown := Ran{Code: codeTryAgain, Err: "lost leadership (503 IndeterminateResult)"}
	change := []string{"user", "add", "list"}
	require.True(t, shouldRepeat(change, refused))
	require.False(t, shouldRepeat(change, unknown))
	require.True(t, shouldRepeat([]string{"user", "list"}, unknown))
	require.True(t, shouldRepeat([]string{"verify"}, unknown))
	require.False(t, shouldRepeat([]string{"verify"}, Ran{Code: 1}))
}

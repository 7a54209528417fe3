package clusterops

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
)

func TestFormatRaiseByOlderLeaderFails(t *testing.T) {
	require.NoError(t, checkRaised(fmt.Appendf(nil, `{"from":9,"level":%d}`, meta.Level)))
	require.ErrorContains(t, checkRaised([]byte(`{"from":14,"level":14}`)), "older version")
}

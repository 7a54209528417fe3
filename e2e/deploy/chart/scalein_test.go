package chart

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestScaleInConfirmationAppliesOnce checks that the values scaleInFrom and scaleInTo confirm only
// one scale-in. Helm reuses values, and an old confirmation must not remove nodes that were added
// since.
func TestScaleInConfirmationAppliesOnce(t *testing.T) {
	five := install(t, "{replicas: 5}", nil)
	_, err := render("{replicas: 4, scaleInFrom: 6, scaleInTo: 4}", five)
	require.ErrorContains(t, err, "scaleInFrom=5,scaleInTo=4")

	for _, confirmed := range []string{"scaleInTo: 4}", "scaleInFrom: 5, scaleInTo: 4}"} {
		four := install(t, "{replicas: 4, "+confirmed, five)
		six := install(t, "{replicas: 6, "+confirmed, four)
		_, err = render("{replicas: 4, "+confirmed, install(t, "{replicas: 6, "+confirmed, six))
		require.ErrorContains(t, err, "node drain minikv-5")
		install(t, "{replicas: 4, scaleInFrom: 6, scaleInTo: 4}", six)
	}

	const both = "scaleInFrom: 5, scaleInTo: 4}"
	again := install(t, "{replicas: 5, "+both, install(t, "{replicas: 4, "+both, five))
	_, err = render("{replicas: 4, "+both, again)
	require.ErrorContains(t, err, "scaleInTo=0")
	install(t, "{replicas: 4, "+both, install(t, "{replicas: 5, scaleInFrom: 5, scaleInTo: 0}", again))
}

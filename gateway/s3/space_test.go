package s3

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/storage/space"
)

func TestWaitForTheCoordinatorsDiskEndsInSlowDown(t *testing.T) {
	waited := errs.E("coordinator.Propose", errs.NotProposed, space.CoordinatorIsFreeing)
	require.Equal(t, CodeSlowDown, ErrorOf(errs.WrapKind("metaclient.Do", errs.NotProposed, waited)).Code)
	require.Equal(t, CodeServiceUnavailable, ErrorOf(errs.E("metaclient.Do", errs.NotProposed, "closed")).Code)
}

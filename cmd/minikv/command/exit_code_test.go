package command

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/client"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

func TestPrecedenceOfExitCodes(t *testing.T) {
	ordered := []struct {
		err  error
		code int
	}{
		{benchError{usagef("wrapped"), ExitDenied}, ExitDenied},
		{repoError{io.EOF, ExitUnavailable}, ExitUnavailable},
		{objectError{fs.ErrNotExist}, ExitNotFound},
		{usageError{incompleteError("wrapped")}, ExitUsage},
		{damagedError(1), ExitDegraded},
		{differsError{}, ExitDegraded},
		{originLossError(""), ExitDegraded},
		{replicationError(""), ExitDegraded},
		{incompleteError(""), ExitDegraded},
		{leftOutError{}, ExitDegraded},
		{healthError{ops.Unavailable}, ExitUnavailable},
		{storeError{&client.Error{Status: 412}}, ExitPrecondition},
		{errs.E("", errs.StorageFull, "full"), ExitFull},
		{io.EOF, ExitError},
	}
	for i, first := range ordered {
		for _, later := range ordered[i:] {
			require.Equal(t, first.code, exitCode(errors.Join(first.err, later.err)), "%T, %T", first.err, later.err)
			require.Equal(t, first.code, exitCode(fmt.Errorf("%w: %w", later.err, first.err)), "%T, %T", later.err, first.err)
		}
	}
	require.Equal(t, ExitDegraded, exitCode(objectError{healthError{ops.Degraded}}))
	require.Equal(t, ExitUnavailable, exitCode(errors.Join(healthError{ops.Unavailable}, healthError{ops.Degraded})))
}

package command

import (
	"context"
	"fmt"
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// Ctrl-C also ends the program that writes to a pipe, so the data that has arrived is incomplete.
func TestInterruptedPipeIsNotACompleteInput(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	in, _, err := openInput(ctx, &env{}, fmt.Sprintf("/dev/fd/%d", r.Fd()))
	interrupt()
	require.NoError(t, err)
	defer in.Close()
	require.NoError(t, w.Close())
	_, err = io.ReadAll(in)
	require.ErrorIs(t, err, context.Canceled)
}

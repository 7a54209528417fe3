package throttle

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheFirstRetryIsReported(t *testing.T) {
	var causes []error
	ctx := WithRetryNotice(t.Context(), func(cause error) { causes = append(causes, cause) })
	NoteRetry(t.Context(), io.ErrClosedPipe)
	NoteRetry(WithRetryNotice(ctx, nil), io.ErrClosedPipe) // as in a server
	NoteRetry(ctx, io.EOF)
	NoteRetry(ctx, io.ErrUnexpectedEOF)
	require.Equal(t, []error{io.EOF}, causes)
}

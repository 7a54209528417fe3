package httpserver

import "context"

// Unsent returns the number of response bytes in the kernel's send queue for the connection of the
// request with context ctx. It returns 0 if the connection is not guarded, or on systems other than
// Linux.
func Unsent(ctx context.Context) int64 {
	if g := guardOf(ctx); g != nil {
		return queued(Underlying(g.Conn))
	}
	return 0
}

package object

import "context"

type readEndKey struct{}

// WithReadEnd returns a context for the read of a blob whose caller will go on reading up to the
// offset end. A volume that has to wait for its disk then reads all of that in one run.
func WithReadEnd(ctx context.Context, end int64) context.Context {
	return context.WithValue(ctx, readEndKey{}, end)
}

// ReadEnd returns the offset that WithReadEnd has set, or 0.
func ReadEnd(ctx context.Context) int64 {
	end, _ := ctx.Value(readEndKey{}).(int64)
	return end
}

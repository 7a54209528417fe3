package throttle

import (
	"context"
	"sync"
)

type retryNoticeKey struct{}

// WithRetryNotice returns a context whose first retry is reported to notify, so that a command does
// not seem to hang while it waits for a server. A nil notify hides the retries from the notice of
// the parent context.
func WithRetryNotice(ctx context.Context, notify func(cause error)) context.Context {
	var first sync.Once
	return context.WithValue(ctx, retryNoticeKey{}, func(cause error) {
		if notify != nil {
			first.Do(func() { notify(cause) })
		}
	})
}

// NoteRetry announces that an operation has failed with cause, and is about to be tried again.
func NoteRetry(ctx context.Context, cause error) {
	if note, ok := ctx.Value(retryNoticeKey{}).(func(error)); ok && ctx.Err() == nil {
		note(cause)
	}
}

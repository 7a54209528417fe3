package transfer

import (
	"context"
	"iter"
)

// prefetchMax is the number of listing entries that prefetch buffers, which is about two pages.
const prefetchMax = 2000

// prefetch reads a listing in a goroutine, ahead of its consumer, so that the source and the target
// are listed concurrently.
func prefetch(ctx context.Context, list func(context.Context) iter.Seq2[Entry, error]) iter.Seq2[Entry, error] {
	type item struct {
		e   Entry
		err error
	}
	return func(yield func(Entry, error) bool) {
		ctx, stop := context.WithCancel(ctx)
		items := make(chan item, prefetchMax)
		go func() {
			defer close(items)
			for e, err := range list(ctx) {
				select {
				case items <- item{e, err}:
				case <-ctx.Done():
					return
				}
			}
		}()
		defer func() {
			stop()
			for range items { // Drain the channel to wait for the goroutine.
			}
		}()
		for i := range items {
			if !yield(i.e, i.err) {
				return
			}
		}
		// A canceled listing must not look like a complete one.
		if err := ctx.Err(); err != nil {
			yield(Entry{}, err)
		}
	}
}

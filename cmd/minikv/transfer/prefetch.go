package transfer

import (
	"context"
	"iter"
)

// prefetchMax is how many entries of a list are read ahead: some two pages.
const prefetchMax = 2000

// prefetch reads a list while its beginning is used, so that the two sides are asked at the same
// time.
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
			for range items { // until the list has ended
			}
		}()
		for i := range items {
			if !yield(i.e, i.err) {
				return
			}
		}
		if err := ctx.Err(); err != nil { // a list that was cut off must not look like a short one
			yield(Entry{}, err)
		}
	}
}

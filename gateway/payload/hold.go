package payload

import "context"

// Held is a memory reservation for a request body that is read as a whole instead of being split
// into blobs, such as an XML document. It is charged to the upload budget, under the same fairness
// rules (P6). It is not safe for concurrent use.
type Held struct {
	holder *holder
	paid   grant
}

// Hold reserves n bytes for an account, but at most half of the budget's common part, so that the
// reservation can always succeed. A request must call it only once, so that it never waits for
// memory while it holds some. interrupt has the meaning of WriteOptions.Interrupt. Hold returns
// errs.SlowDown if it times out. The caller must call Release.
func (s *Store) Hold(ctx context.Context, account string, interrupt func(), n int64) (*Held, error) {
	h := &Held{holder: &holder{budget: s.writes, account: account, interrupt: interrupt}}
	var err error
	if h.paid, err = s.writes.acquire(ctx, h.holder, min(n, s.writes.commonSize()/2)); err != nil {
		return nil, err
	}
	return h, nil
}

// Got records that n more bytes of the body have arrived, so that the client is not considered
// stalled.
func (h *Held) Got(n int) { h.holder.transferred.Add(int64(n)) }

// Whole records that the whole body has arrived, which ends the checks for a stalled client.
func (h *Held) Whole() { h.holder.budget.unregister(h.holder) }

// Release returns the memory to the budget.
func (h *Held) Release() {
	h.Whole()
	h.paid.release()
}

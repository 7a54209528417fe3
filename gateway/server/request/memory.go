package request

import (
	"math"
	"net/http"
	"slices"
	"time"

	"minikv/gateway/identity"
	"minikv/gateway/payload"
	"minikv/internal/memlimit"
)

// Each port has a memory budget for the requests that do not move objects, such as admin
// operations, identity actions and searches. It does not depend on the store, so it applies before
// the store is open, and on nodes without the gateway role. A request that the console forwards
// waits for the budget of another port, never the other way around.
const (
	budgetBytesMax = 256 << 20
	budgetWait     = 30 * time.Second

	// identityListingBytes covers 100 identities or keys with the largest policies, as rows and in the
	// response.
	identityListingBytes = 16 << 20
	// progressBytes is how much of a response is written between two reports of progress.
	progressBytes = 64 << 10
)

func (p *Pipeline) memory() *payload.Budget {
	p.budgetOnce.Do(func() { p.budget = payload.NewBudget(memlimit.Cap(budgetBytesMax, 8), 0, budgetWait) })
	return p.budget
}

// Attach lets a request reserve memory although Serve does not run it. r.HTTP must be set, and the
// caller must call ReleaseMemory.
func (p *Pipeline) Attach(r *Request, w http.ResponseWriter) { r.pipeline, r.client = p, w }

// Reserve takes n bytes from the port's budget until the request ends. It replaces an earlier
// reservation, so that no request waits for the budget while it holds a part of it. It returns
// errs.SlowDown if the memory does not become free in time.
func (r *Request) Reserve(n int64) (err error) {
	r.ReleaseMemory()
	if n == 0 {
		return nil
	}
	if r.reserved, err = r.pipeline.memory().Hold(r.HTTP.Context(), r.accountID(), r.interrupt, n); err != nil {
		return err
	}
	r.reserved.Building()
	return nil
}

// TryReserve is like Reserve, but does not wait. It reports whether it got the memory.
func (r *Request) TryReserve(n int64) bool {
	r.ReleaseMemory()
	if r.reserved = r.pipeline.memory().TryHold(r.accountID(), r.interrupt, n); r.reserved == nil {
		return false
	}
	r.reserved.Building()
	return true
}

// ReserveForAction reserves memory for the response of an identity action, if that can be long.
func (r *Request) ReserveForAction(service, name string) error {
	if !identity.Lists(service, name) {
		return nil
	}
	return r.Reserve(identityListingBytes)
}

// ReleaseMemory ends the request's reservation, if it has one.
func (r *Request) ReleaseMemory() {
	if r.reserved != nil {
		r.reserved.Release()
		r.reserved = nil
	}
}

// Write implements http.ResponseWriter. A client that stops reading is disconnected if other
// requests wait for the memory that its request has reserved.
func (r *Request) Write(p []byte) (n int, err error) {
	if r.reserved == nil || len(p) == 0 {
		return r.Call.Write(p)
	}
	r.reserved.Sending(math.MaxInt64)
	defer r.reserved.Building()
	for piece := range slices.Chunk(p, progressBytes) {
		m, err := r.Call.Write(piece)
		n += m
		if err != nil {
			return n, err
		}
		r.reserved.Got(m)
	}
	return n, nil
}

// accountID returns the account that is charged. Callers that are not yet known share one.
func (r *Request) accountID() string {
	if r.Account == nil {
		return "unauthenticated"
	}
	return r.Account.ID()
}

// interrupt makes a blocked read of the body or write of the response time out.
func (r *Request) interrupt() {
	control, past := http.NewResponseController(r.client), time.Unix(1, 0)
	_ = control.SetReadDeadline(past) // not every ResponseWriter supports deadlines
	_ = control.SetWriteDeadline(past)
}

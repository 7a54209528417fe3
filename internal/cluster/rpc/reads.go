package rpc

import (
	"context"
	"sync"

	"minikv/internal/cluster/rpc/coalesce"
	"minikv/internal/errs"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// readsMax is the maximum number of queries in one ReadSome call.
const readsMax = 64

// readsPerGoroutine is how many queries one goroutine runs if they need not wait for a confirmation
// of the leadership. A goroutine costs more than a query whose data is cached, but queries that
// need the disk should overlap.
const readsPerGoroutine = 8

// sharedRead is a small query that waits to be sent in a shared call.
type sharedRead struct {
	q      *metapb.Query
	trace  tracing.Ref
	answer *metapb.Answer // set before wordAnswered is sent
	coalesce.Waiter
}

// The outcomes that a sharedRead can receive from its shared call.
const (
	wordAnswered coalesce.Word = coalesce.Lead + 1 + iota
	wordReadAlone
)

// shareable reports whether q may be batched with other queries. Such queries are frequent and have
// small results.
func shareable(q *metapb.Query) bool {
	switch q.GetQ().(type) {
	case *metapb.Query_GetObject, *metapb.Query_GetBucket:
		return true
	}
	return false
}

// readShared runs q in a call that it may share with other queries, so that the leader confirms its
// leadership once for all of them. The read is still linearizable, because a query joins only a
// call that is made after the query arrived. If the shared call fails for any reason, each query is
// retried in a call of its own.
func (c *CoordinatorClient) readShared(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	r := &sharedRead{q: q, trace: tracing.RefOf(ctx)}
	if c.reads.Enter(r) {
		return c.leadReads(ctx, r)
	}
	return c.awaitRead(ctx, r)
}

// awaitRead waits until r has an outcome or has to make the next call.
func (c *CoordinatorClient) awaitRead(ctx context.Context, r *sharedRead) (*metapb.Answer, error) {
	select {
	case w := <-r.Told():
		switch w {
		case coalesce.Lead:
			return c.leadReads(ctx, r)
		case wordAnswered:
			return r.answer, nil
		}
		return c.readAlone(ctx, r.q)
	case <-ctx.Done():
		c.reads.Leave(r)
		return nil, errs.Wrap(opOf(methodReadSome), ctx.Err())
	}
}

// leadReads makes a call for r and for as many waiting queries as fit.
func (c *CoordinatorClient) leadReads(ctx context.Context, r *sharedRead) (*metapb.Answer, error) {
	if err := ctx.Err(); err != nil { // ctx ended just as r got its turn
		c.reads.Ended(&r.Waiter, err)
		return nil, errs.Wrap(opOf(methodReadSome), err)
	}
	others := c.reads.Take(&r.Waiter, readsMax-1, func(*sharedRead) bool { return true })
	if len(others) == 0 {
		answer, err := c.readAlone(ctx, r.q)
		c.reads.Ended(&r.Waiter, err)
		return answer, err
	}
	call, end := r.Begin(tracing.Detach(ctx))
	go c.callReads(call, end, append([]*sharedRead{r}, others...))
	return c.awaitRead(ctx, r)
}

// callReads makes the shared call and delivers each query's outcome. ctx ends early only when the
// callers of all queries have given up.
func (c *CoordinatorClient) callReads(ctx context.Context, end context.CancelFunc, all []*sharedRead) {
	answers, err := c.readSome(ctx, all)
	end()
	c.reads.Ended(&all[0].Waiter, err)
	for i, o := range all {
		if err != nil {
			o.Tell(wordReadAlone)
			continue
		}
		o.answer = answers[i]
		o.Tell(wordAnswered)
	}
}

// readSome sends the queries to the leader in one call, without retries.
func (c *CoordinatorClient) readSome(ctx context.Context, all []*sharedRead) ([]*metapb.Answer, error) {
	addr, err := c.finder.leader(ctx)
	if err != nil {
		return nil, err
	}
	req := &coordpb.ReadSomeRequest{Queries: make([]*metapb.Query, len(all))}
	for i, r := range all {
		req.Queries[i], req.Traces = r.q, appendTrace(req.Traces, i, r.trace)
	}
	attempt, cancel := c.finder.attempt(ctx, addr, c.cfg.AttemptMax)
	defer cancel()
	var reply coordpb.ReadSomeReply
	if r, _, err := c.callOnce(attempt, addr, methodReadSome, req, &reply); err != nil {
		if ctx.Err() == nil {
			c.recordLeaderFailure(addr, r)
		}
		return nil, err
	}
	if len(reply.Answers) != len(req.Queries) {
		return nil, errs.E(opOf(methodReadSome), errs.Other, "%d answers to %d queries", len(reply.Answers), len(req.Queries))
	}
	return reply.Answers, nil
}

// readSome runs the queries concurrently, so that one confirmation of the leadership serves them
// all.
func (s *coordinatorServer) readSome(ctx context.Context, m *coordpb.ReadSomeRequest) (*coordpb.ReadSomeReply, error) {
	n := len(m.Queries)
	if n == 0 || n > readsMax {
		return nil, errs.E("rpc.ReadSome", errs.Invalid, "%d queries; 1 to %d are possible", n, readsMax)
	}
	for _, q := range m.Queries {
		if !shareable(q) {
			return nil, errs.E("rpc.ReadSome", errs.Invalid, "%T is asked alone", q.GetQ())
		}
	}
	reply := &coordpb.ReadSomeReply{Answers: make([]*metapb.Answer, n)}
	failed := make([]error, n)
	ctx, confirmed := s.confirmedByCaller(ctx)
	each := 1
	if confirmed {
		each = readsPerGoroutine
	}
	read := func(from int) {
		for i := from; i < min(n, from+each); i++ {
			reply.Answers[i], failed[i] = s.c.Read(memberContext(ctx, m.Traces, i), m.Queries[i])
		}
	}
	var wg sync.WaitGroup
	for from := each; from < n; from += each {
		wg.Go(func() { read(from) })
	}
	read(0)
	wg.Wait()
	return reply, firstError(failed)
}

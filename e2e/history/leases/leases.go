// Package leases checks revisions and leases of the REST API. Clients compete for a lock with a
// time to live, and write a second key with its revision as their fencing token. They write the
// same values again and again, so that only revisions tell the writes apart.
//
// A history needs no search, because its revisions claim an order. Check verifies that this order
// is a linearization.
package leases

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"time"

	"minikv/internal/throttle"
)

// TTL is the length of a lease.
const TTL = time.Second

// Gateway is the REST API that one client uses.
type Gateway struct {
	HTTP *http.Client
	URL  string
}

// Workload describes the clients.
type Workload struct {
	Seed                 uint64
	Bucket, Prefix       string
	AccessKey, SecretKey string
	Pause                time.Duration // the longest pause between two requests of a client
	Timeout              time.Duration // of a request
}

// Op is one operation of a batch, with the revision from its result.
type Op struct {
	Op          string `json:"op"`
	Key         string `json:"key"`
	Value       string `json:"value,omitempty"`
	TTL         string `json:"ttl,omitempty"`
	IfRevision  string `json:"if_revision,omitempty"`
	IfNoneMatch string `json:"if_none_match,omitempty"`

	Revision string `json:"-"` // empty for a delete, for a missing key, and without success
}

// Request is one batch. Its Status is 0 if there was no response.
type Request struct {
	Ops          []Op
	Status       int
	Call, Return time.Time
}

// History has the requests of all clients.
type History []Request

// Run runs a client for each gateway until ctx is done.
func (w Workload) Run(ctx context.Context, gateways []Gateway) (all History) {
	clients := make([]client, len(gateways))
	var running sync.WaitGroup
	for i, g := range gateways {
		clients[i] = client{Workload: w, Gateway: g, rng: rand.New(rand.NewPCG(w.Seed, uint64(i)))}
		running.Go(func() { clients[i].run(ctx) })
	}
	running.Wait()
	for i := range clients {
		all = append(all, clients[i].history...)
	}
	return all
}

type client struct {
	Workload
	Gateway
	rng     *rand.Rand
	history History
}

func (c *client) run(ctx context.Context) {
	for ctx.Err() == nil {
		acquire := Op{Op: "put", Key: c.Prefix + "lock", Value: "held", TTL: TTL.String(), IfNoneMatch: "*"}
		if r := c.send(ctx, acquire); r.Status == http.StatusOK {
			c.hold(ctx, r.Ops[0])
		}
	}
}

// hold uses a lock until it is released or lost. It often stalls for longer than the lease.
func (c *client) hold(ctx context.Context, lock Op) {
	lock.IfNoneMatch, lock.IfRevision = "", lock.Revision
	for held := true; held && ctx.Err() == nil; {
		switch c.rng.IntN(8) {
		case 0:
			_ = throttle.Sleep(ctx, 5*TTL/2) // the loop checks ctx
		case 1:
			c.send(ctx, Op{Op: "delete", Key: lock.Key, IfRevision: lock.IfRevision})
			return
		case 2:
			r := c.send(ctx, lock)
			held, lock.IfRevision = r.Status == http.StatusOK, r.Ops[0].Revision
		default:
			held = c.write(ctx, Op{Op: "get", Key: lock.Key, IfRevision: lock.IfRevision})
		}
	}
}

// write replaces the data twice with the same condition, if fence holds. It reports whether the
// first attempt has succeeded.
func (c *client) write(ctx context.Context, fence Op) bool {
	read := c.send(ctx, Op{Op: "get", Key: c.Prefix + "data"})
	if read.Status != http.StatusOK {
		return false
	}
	put := Op{Op: "put", Key: c.Prefix + "data", Value: "same", IfRevision: read.Ops[0].Revision}
	if put.IfRevision == "" {
		put.IfNoneMatch = "*"
	}
	done := c.send(ctx, fence, put).Status == http.StatusOK
	if done && c.rng.IntN(4) == 0 {
		c.send(ctx, put)
	}
	return done
}

// send sends a batch once, records it, and pauses.
func (c *client) send(ctx context.Context, ops ...Op) Request {
	r := Request{Ops: ops, Call: time.Now()}
	status, revisions, err := c.post(context.WithoutCancel(ctx), ops)
	r.Return = time.Now()
	if err == nil {
		r.Status = status
	}
	for i := range ops {
		ops[i].Revision = ""
		if r.Status == http.StatusOK {
			ops[i].Revision = revisions[i].Revision
		}
	}
	c.history = append(c.history, r)
	_ = throttle.Sleep(ctx, time.Duration(c.rng.Int64N(int64(c.Pause)))) // the callers check ctx
	return r
}

type result struct{ Revision string }

func (c *client) post(ctx context.Context, ops []Op) (status int, _ []result, _ error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	body, err := json.Marshal(ops)
	if err != nil {
		return 0, nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.URL+"/batch?bucket="+url.QueryEscape(c.Bucket), bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	req.SetBasicAuth(c.AccessKey, c.SecretKey)
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	var answer struct{ Results []result }
	err = json.NewDecoder(resp.Body).Decode(&answer)
	if err == nil && resp.StatusCode == http.StatusOK && len(answer.Results) != len(ops) {
		err = fmt.Errorf("%d results for %d operations", len(answer.Results), len(ops))
	}
	return resp.StatusCode, answer.Results, err
}

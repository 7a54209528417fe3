package operate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/pace"
)

// Gateway does the operations of this node's gateway, which is there later than the others,
// and hands on the rest.
type Gateway struct {
	rest    ops.Caller
	table   ops.Table
	objects atomic.Pointer[objects.Objects] // nil: there is no gateway, or not yet
	from    atomic.Pointer[Origins]         // likewise
	notes   atomic.Pointer[func() []string] // likewise
	own     atomic.Pointer[ops.Table]       // likewise: the operations that the gateway implements
}

// NewGateway makes one that hands on to rest; Serves names the gateway.
func NewGateway(rest ops.Caller) *Gateway {
	g := &Gateway{rest: rest}
	g.table = ops.NewTable(append(slices.Concat(g.originOps(), g.undoOps(), g.workerOps(), g.storageOps()), ops.VerifyContents.Handle(g.contents))...)
	return g
}

// Serves names the gateway of this node.
func (g *Gateway) Serves(o *objects.Objects, from Origins) {
	g.objects.Store(o)
	g.from.Store(&from)
}

// Adds names the operations that the gateway implements itself.
func (g *Gateway) Adds(handlers []ops.Handler) { g.own.Store(new(ops.NewTable(handlers...))) }

// Operate is ops.Caller's.
func (g *Gateway) Operate(ctx context.Context, op ops.Spec, request []byte, sink ops.Sink) ([]byte, error) {
	if _, ours := g.table[op.Name]; ours {
		return g.table.Run(ctx, op.Name, request, sink)
	}
	if topic, _, _ := strings.Cut(op.Name, "/"); topic == "remote" || topic == "replicate" {
		if own := g.own.Load(); own != nil {
			return own.Run(ctx, op.Name, request, sink)
		}
		return nil, errs.E(op.Name, errs.Unsupported, "this node has no gateway, or its gateway is still starting: send the request to a node that has one")
	}
	answer, err := g.rest.Operate(ctx, op, request, sink)
	if from := g.from.Load(); err == nil && from != nil && op.Name == ops.FormatRaise.Name {
		_ = from.Store.RefreshLayout(ctx) // else a single process uses the new level only up to a minute later
	}
	if err == nil && op.Name == ops.Status.Name {
		if answer, err = g.addNotes(answer); err != nil {
			return nil, err
		}
		if answer, err = g.notedShortened(ctx, answer); err != nil {
			return nil, err
		}
		return g.notedOrigins(ctx, answer)
	}
	return answer, err
}

func (g *Gateway) contents(ctx context.Context, q *ops.ContentsRequest, tell ops.Progress) (*ops.ContentsAnswer, error) {
	o, from := g.objects.Load(), g.from.Load()
	if o == nil || from == nil {
		return nil, errs.E(ops.VerifyContents.Name, errs.Unsupported, "this node has no gateway, or its gateway is still starting: send the request to a node that has one")
	}
	p := pace.New(nil, q.BytesPerSecond)
	var told time.Time
	found, unread := findings{}, map[string]bool{}
	did, err := o.VerifyContents(ctx, objects.ContentsOptions{Bucket: q.Bucket, Pace: func(ctx context.Context, n int64) error { return p.Wait(ctx, n, nil) }},
		func(w objects.WrongContent) error {
			if name := findingContents + w.Bucket; w.Kind == "unread" { // the read has reported the replicas
				unread[name] = true
			} else {
				found.add(name, fmt.Sprintf("%s/%s: %s", w.Bucket, w.Key, w.Text))
			}
			return tell(ops.ContentsEvent{Wrong: &ops.WrongContent{Bucket: w.Bucket, Key: w.Key, Version: w.Version, Kind: w.Kind, Text: w.Text}})
		},
		func(c objects.Contents) error {
			if time.Since(told) < tellEvery {
				return nil
			}
			told = time.Now()
			return tell(ops.ContentsEvent{Progress: contentsAnswer(c)})
		})
	complete := err == nil
	err = cmp.Or(err, found.record(ctx, findingStore{from.Store.Read, from.Store.Do}, func(name string) bool {
		bucket, ours := strings.CutPrefix(name, findingContents)
		return complete && ours && !unread[name] && (q.Bucket == "" || q.Bucket == bucket)
	}))
	if err != nil {
		return nil, err
	}
	return contentsAnswer(did), nil
}

func contentsAnswer(c objects.Contents) *ops.ContentsAnswer {
	return &ops.ContentsAnswer{Buckets: c.Buckets, Objects: c.Objects, Bytes: c.Bytes, Wrong: c.Wrong, Unread: c.Unread, Changed: c.Changed, Sealed: c.Sealed}
}

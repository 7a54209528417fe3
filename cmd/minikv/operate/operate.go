// Package operate forwards to the admin operations of a node.
//
// Deprecated: it only keeps programs working that were written against earlier releases.
package operate

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"minikv/gateway"
	"minikv/gateway/objects"
	"minikv/gateway/origin"
	"minikv/internal/errs"
	"minikv/internal/node/admin"
	"minikv/internal/ops"
)

// Alone is deprecated.
const Alone = admin.Alone

// NodeUp is deprecated.
const NodeUp = admin.NodeUp

// The types have moved.
type (
	Disks   = admin.Disks
	Parts   = admin.Parts
	View    = admin.View
	Volumes = admin.Volumes
)

// New is deprecated.
func New(p Parts) *Operator { return admin.New(p) }

// Operator runs each operation on this node or at the leader.
type Operator = ops.Dispatcher

// Origins are the origins of buckets, and who owns the buckets that are made for them.
type Origins struct {
	Store         *origin.Store
	Owner, Region string
}

// Gateway runs the operations of a node's gateway, and passes all others on.
type Gateway struct {
	rest    ops.Caller
	own     ops.Dispatcher
	objects atomic.Pointer[gateway.ObjectOperations] // nil before Serves
	notes   atomic.Pointer[func() []string]
}

// NewGateway returns a Gateway that passes operations on to rest.
func NewGateway(rest ops.Caller) *Gateway { return &Gateway{rest: rest} }

// Serves names the parts of the gateway.
func (g *Gateway) Serves(o *objects.Objects, from Origins) {
	operations := &gateway.ObjectOperations{Objects: o, Origins: from.Store, Root: from.Owner, Region: from.Region, Now: time.Now}
	g.own.Add(operations.Handlers()...)
	g.objects.Store(operations)
}

// Adds adds the operations that the gateway implements itself.
func (g *Gateway) Adds(handlers []ops.Handler) { g.own.Add(handlers...) }

// Notes names a source of notes for the answers of the status operation.
func (g *Gateway) Notes(source func() []string) { g.notes.Store(&source) }

// Operate runs an operation and returns its answer.
func (g *Gateway) Operate(ctx context.Context, op ops.Spec, request []byte, sink ops.Sink) ([]byte, error) {
	if op.Place == ops.Gateway {
		return g.own.Operate(ctx, op, request, sink)
	}
	answer, err := g.rest.Operate(ctx, op, request, sink)
	o := g.objects.Load()
	if err == nil && o != nil && op.ChangesLayout {
		_ = o.Origins.RefreshLayout(ctx) // else the gateway learns of the change later
	}
	if err != nil || op.Name != ops.Status.Name {
		return answer, err
	}
	st := new(ops.StatusAnswer)
	if err := json.Unmarshal(answer, st); err != nil {
		return nil, errs.Wrap(op.Name, err)
	}
	if source := g.notes.Load(); source != nil {
		st.Notes = append(st.Notes, (*source)()...)
	}
	if o != nil {
		o.AddNotes(ctx, st)
	}
	return json.Marshal(st)
}

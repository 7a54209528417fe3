// Package operate forwards to minikv/internal/node/admin, which implements the admin operations of
// a node. [Gateway] adds the operations that run on a gateway.
//
// Deprecated: This package exists only so that programs written against earlier releases still
// compile.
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

// Alone is an alias of admin.Alone.
const Alone = admin.Alone

// NodeUp is an alias of admin.NodeUp.
const NodeUp = admin.NodeUp

// These types are aliases of those in internal/node/admin.
type (
	Disks   = admin.Disks
	Parts   = admin.Parts
	View    = admin.View
	Volumes = admin.Volumes
)

// New forwards to admin.New.
func New(p Parts) *Operator { return admin.New(p) }

// Operator dispatches each admin operation to this node or to the leader.
type Operator = ops.Dispatcher

// Origins holds the store of bucket origins for read-through migration, and the owner and the
// region of the buckets that are created for origins.
type Origins struct {
	Store         *origin.Store
	Owner, Region string
}

// Gateway is an ops.Caller that runs a gateway's admin operations itself, and forwards all others
// to another Caller.
type Gateway struct {
	rest    ops.Caller
	own     ops.Dispatcher
	objects atomic.Pointer[gateway.ObjectOperations] // nil until Serves is called
	notes   atomic.Pointer[func() []string]
}

// NewGateway returns a Gateway that forwards to rest the operations that do not run on a gateway.
func NewGateway(rest ops.Caller) *Gateway { return &Gateway{rest: rest} }

// Serves registers the operations on objects and origins, which use o and from.
func (g *Gateway) Serves(o *objects.Objects, from Origins) {
	operations := &gateway.ObjectOperations{Objects: o, Origins: from.Store, Root: from.Owner, Region: from.Region, Now: time.Now}
	g.own.Add(operations.Handlers()...)
	g.objects.Store(operations)
}

// Adds registers handlers for further operations that run on the gateway.
func (g *Gateway) Adds(handlers []ops.Handler) { g.own.Add(handlers...) }

// Notes sets a function whose results are appended to the notes of each status response.
func (g *Gateway) Notes(source func() []string) { g.notes.Store(&source) }

// Operate runs an admin operation and returns its JSON response. It implements ops.Caller.
func (g *Gateway) Operate(ctx context.Context, op ops.Spec, request []byte, sink ops.Sink) ([]byte, error) {
	if op.Place == ops.Gateway {
		return g.own.Operate(ctx, op, request, sink)
	}
	answer, err := g.rest.Operate(ctx, op, request, sink)
	o := g.objects.Load()
	if err == nil && o != nil && op.ChangesLayout {
		// An error is ignored, because the gateway then learns of the new layout later.
		_ = o.Origins.RefreshLayout(ctx)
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

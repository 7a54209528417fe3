// Package monitor records what happens on a node, and serves the admin operations that collect
// those records from all nodes: jobs, metrics history, settings, notification targets, trace, top
// and log.
//
// A Monitor holds one node's Requests, Log, History and Jobs. Begin reading at Monitor.Operations.
// The node that receives an operation sends a short call (a nodeCall) to every node, itself
// included. Streams repeat their call several times a second, so no node waits for a slow client.
//
// The package maintains these invariants:
//
//   - M1: A node that does not respond is named in the response.
//   - M2: Lines that a stream drops are counted and reported to the client.
//   - M3: While no trace or top is running, recording a request allocates no memory.
//   - M4: Nothing in this package needs a leader or writes to the metadata.
package monitor

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/ops"
)

// Monitor holds the records of one node. All exported fields are required.
type Monitor struct {
	Node     string // name of this node
	Requests *Requests
	Log      *Log
	History  *History
	Jobs     *Jobs
	Settings func() []ops.SettingInfo // returns the settings with this node's values

	notifier atomic.Pointer[Notifier]
}

// nodeCall is a call with request type Q and response type A, which a node serves from its own
// records. Calls are sent between nodes of different releases, so the name must not change, and
// JSON fields may only be added.
type nodeCall[Q, A any] struct{ name string }

var nodeCalls = map[string]func(*Monitor, context.Context, []byte) ([]byte, error){}

func newNodeCall[Q, A any](name string, f func(*Monitor, context.Context, *Q) (*A, error)) nodeCall[Q, A] {
	nodeCalls[name] = func(m *Monitor, ctx context.Context, request []byte) ([]byte, error) {
		q := new(Q)
		if err := json.Unmarshal(request, q); err != nil {
			return nil, errs.E(name, errs.Invalid, "cannot parse the request: %v", err)
		}
		a, err := f(m, ctx, q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(a)
	}
	return nodeCall[Q, A]{name}
}

// Answer serves the node-to-node call with the given name. The request and the response are JSON.
func (m *Monitor) Answer(ctx context.Context, name string, request []byte) ([]byte, error) {
	f, ok := nodeCalls[name]
	if !ok {
		return nil, errs.E(name, errs.Unsupported, "its version of minikv does not support this operation")
	}
	return f(m, ctx, request)
}

// operations implements the admin operations of this package.
type operations struct {
	*Monitor
	cluster Cluster // nil for a single process
}

// Operations returns the handlers of this package. cluster is nil for a single process.
func (m *Monitor) Operations(cluster Cluster) []ops.Handler {
	o := &operations{Monitor: m, cluster: cluster}
	return []ops.Handler{
		ops.Handle(ops.JobList, o.listJobs), ops.Handle(ops.JobCancel, o.cancelJob),
		ops.Handle(ops.MetricsHistory, o.history), ops.Handle(ops.Settings, o.settings),
		ops.Handle(ops.NotifyTargets, o.notifyTargets), ops.Handle(ops.NotifyTest, o.notifyTest),
		ops.Handle(ops.Trace, o.trace), ops.Handle(ops.Top, o.top),
		ops.Handle(ops.Log, o.log), ops.Handle(ops.LogLevel, o.setLogLevel), ops.Handle(ops.LogLevels, o.logLevels),
	}
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

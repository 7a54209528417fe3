// Package monitor records what happens on a node, and answers the admin operations that collect
// those records from all nodes: jobs, metrics history, settings, notification targets, trace, top
// and log.
//
// The node that receives an operation asks every node, itself included, with short calls. Streams
// repeat their call several times a second, so no node waits for a slow client.
//
//	M1 A node that does not answer is named in the response.
//	M2 Lines that a stream loses are counted, and reported to the client.
//	M3 While nobody watches, a request costs no allocation here.
//	M4 Nothing here needs a leader or writes to the metadata.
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
	Settings func() []ops.SettingInfo // with this node's values

	notifier atomic.Pointer[Notifier]
}

// nodeCall is a call that one node answers from its own records. Its name and the JSON of its types
// travel between nodes of different versions, so they may only grow.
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

// Answer answers the call of a node.
func (m *Monitor) Answer(ctx context.Context, name string, request []byte) ([]byte, error) {
	f, ok := nodeCalls[name]
	if !ok {
		return nil, errs.E(name, errs.Unsupported, "its version of minikv does not support this operation")
	}
	return f(m, ctx, request)
}

// operations answers the operations of this package.
type operations struct {
	*Monitor
	cluster Cluster // nil: this process is alone
}

// Operations returns the handlers of this package. cluster is nil for a single process.
func (m *Monitor) Operations(cluster Cluster) []ops.Handler {
	o := &operations{Monitor: m, cluster: cluster}
	return []ops.Handler{
		ops.JobList.Handle(o.listJobs), ops.JobCancel.Handle(o.cancelJob),
		ops.MetricsHistory.Handle(o.history), ops.Settings.Handle(o.settings),
		ops.NotifyTargets.Handle(o.notifyTargets), ops.NotifyTest.Handle(o.notifyTest),
		ops.Trace.Handle(o.trace), ops.Top.Handle(o.top),
		ops.Log.Handle(o.log), ops.LogLevel.Handle(o.setLogLevel), ops.LogLevels.Handle(o.logLevels),
	}
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

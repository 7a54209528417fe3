package telemetry

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Calls counts the calls that this process makes to other nodes.
type Calls struct {
	seconds *prometheus.HistogramVec
	errors  *prometheus.CounterVec
}

// NewCalls registers the metrics of calls between nodes.
func NewCalls(r prometheus.Registerer) *Calls {
	c := &Calls{
		seconds: RPCSeconds.NewHistogramVec(.00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10),
		errors:  RPCErrors.NewCounterVec(),
	}
	r.MustRegister(c.seconds, c.errors)
	return c
}

// Ended records a finished call. peer is the host:port of the called node; there are few enough
// nodes to use it as a label. method is the full gRPC method name. kind is the kind of the failure,
// or empty for a success. traceID is passed to Observe.
func (c *Calls) Ended(peer, method string, took time.Duration, kind, traceID string) {
	name := method[strings.LastIndexByte(method, '.')+1:] // such as Volume/Prepare
	Observe(c.seconds.WithLabelValues(peer, name), took, traceID)
	if kind != "" {
		c.errors.WithLabelValues(peer, name, kind).Inc()
	}
}

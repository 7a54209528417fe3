package httpserver

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"minikv/internal/telemetry"
)

// Meter holds the Prometheus metrics of a port's requests.
type Meter struct {
	requests *prometheus.CounterVec // nil if seconds has a status label instead
	seconds  *prometheus.HistogramVec
	bytes    *prometheus.CounterVec
	running  prometheus.Gauge
}

// NewMeter creates and registers the metrics of a port. api becomes part of their names, like "s3"
// in minikv_s3_requests_total. If reg is nil, the metrics are not exported.
func NewMeter(reg prometheus.Registerer, api string) *Meter {
	m := newMeter(api, telemetry.S3RequestSeconds, telemetry.S3Bytes, telemetry.S3RequestsRunning)
	m.requests = telemetry.S3Requests.ForAPI(api).NewCounterVec()
	m.register(reg, m.requests)
	return m
}

// NewMeterWithoutCodes is like NewMeter, for the REST port. Its metrics label the request duration
// with the operation and the status, and have no counter of error codes.
func NewMeterWithoutCodes(reg prometheus.Registerer, api string) *Meter {
	m := newMeter(api, telemetry.RESTRequestSeconds, telemetry.RESTBytes, telemetry.RESTRequestsRunning)
	m.register(reg)
	return m
}

func newMeter(api string, seconds, bytes, running *telemetry.Metric) *Meter {
	return &Meter{
		seconds: seconds.ForAPI(api).NewHistogramVec(.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10, 60),
		bytes:   bytes.ForAPI(api).NewCounterVec(),
		running: running.ForAPI(api).NewGaugeVec().WithLabelValues(),
	}
}

func (m *Meter) register(reg prometheus.Registerer, more ...prometheus.Collector) {
	if reg != nil {
		reg.MustRegister(append(more, m.seconds, m.bytes, m.running)...)
	}
}

// observe records a finished request in the metrics.
func (m *Meter) observe(operation string, status int, code string, took time.Duration, in, out int64, traceID string) {
	m.running.Dec()
	if m.requests == nil {
		telemetry.Observe(m.seconds.WithLabelValues(operation, statusText(status)), took, traceID)
	} else {
		m.requests.WithLabelValues(operation, statusText(status), code).Inc()
		telemetry.Observe(m.seconds.WithLabelValues(operation), took, traceID)
	}
	m.bytes.WithLabelValues("in").Add(float64(max(in, 0)))
	m.bytes.WithLabelValues("out").Add(float64(max(out, 0)))
}

// statusText is like strconv.Itoa, but does not allocate for the most common statuses.
func statusText(status int) string {
	switch status {
	case 200:
		return "200"
	case 204:
		return "204"
	case 206:
		return "206"
	}
	return strconv.Itoa(status)
}

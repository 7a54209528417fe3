package door

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"minikv/internal/telemetry"
)

// Meter counts the requests of a port.
type Meter struct {
	requests *prometheus.CounterVec // nil: seconds are told by status
	seconds  *prometheus.HistogramVec
	bytes    *prometheus.CounterVec
	running  prometheus.Gauge
}

// NewMeter registers the metrics of a port. api is a word, as in minikv_s3_requests_total.
// A nil Registerer makes metrics that nobody sees.
func NewMeter(reg prometheus.Registerer, api string) *Meter {
	m := newMeter(api, telemetry.S3RequestSeconds, telemetry.S3Bytes, telemetry.S3RequestsRunning)
	m.requests = telemetry.S3Requests.ForAPI(api).NewCounterVec()
	m.register(reg, m.requests)
	return m
}

// NewMeterWithoutCodes is NewMeter for the REST port, whose metrics have always told the time by
// operation and status instead of counting error codes.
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

// observe counts a request that ended.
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

// statusText is strconv.Itoa, which allocates.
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

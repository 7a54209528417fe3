// Package telemetry provides logging, Prometheus metrics and profiling. [NewLogger] creates the
// logger, and [NewRegistry] the registry of metrics. Begin with metrics.go, which declares every
// [Metric]. The components of a node supply the values, most of them through [Gauges].
//
// Invariants:
//
//	T1 A secret never reaches a log. Callers log no field that holds one, and credential types omit
//	   it when they are printed.
//	T2 Metrics are registered in their own registry, and not in Prometheus's global one.
package telemetry

import (
	"fmt"
	"io"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"minikv/internal/buildinfo"
	"minikv/internal/telemetry/tracing"
	"minikv/internal/throttle"
)

// NewLogger returns a logger that writes to w in the format "console" or "json". level may change
// while the logger is in use.
func NewLogger(w io.Writer, level zapcore.LevelEnabler, format string) (*zap.Logger, error) {
	var enc zapcore.Encoder
	switch format {
	case "json":
		enc = zapcore.NewJSONEncoder(encoderConfig())
	case "console":
		enc = newConsoleEncoder(encoderConfig())
	default:
		return nil, fmt.Errorf("log-format: %q is not console or json", format)
	}
	return zap.New(newBufferedCore(enc, w, level)), nil
}

func encoderConfig() zapcore.EncoderConfig {
	ec := zap.NewProductionEncoderConfig()
	ec.EncodeTime = zapcore.TimeEncoderOfLayout(timeLayout)
	ec.EncodeDuration = zapcore.StringDurationEncoder
	ec.TimeKey, ec.MessageKey = "time", "message"
	return ec
}

// NewRegistry returns a registry with the metrics of the Go runtime, the process and the build.
func NewRegistry() *prometheus.Registry {
	r := prometheus.NewRegistry()
	version, commit := buildinfo.Get()
	info := BuildInfo.NewGaugeVec()
	info.WithLabelValues(version, commit).Set(1)
	r.MustRegister(collectors.NewGoCollector(), info,
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

// MetricsHandler serves the registry in the Prometheus text format. If tracing is on, it also
// offers OpenMetrics, which has exemplars but writes the label le="1" as le="1.0".
func MetricsHandler(r *prometheus.Registry) http.Handler {
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{
		Registry: r, MaxRequestsInFlight: 4, Timeout: 10 * time.Second, EnableOpenMetrics: tracing.Enabled(),
	})
}

// PprofHandler serves the profiles below /debug/pprof/. The caller must authenticate the requests.
func PprofHandler() http.Handler {
	m := http.NewServeMux()
	m.HandleFunc("/debug/pprof/", pprof.Index)
	m.HandleFunc("/debug/pprof/profile", pprof.Profile)
	m.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	m.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return m // pprof.Cmdline is omitted, to keep the command line private
}

// Sample is the value of a counter or gauge at one moment. Metric.Sample creates Samples.
type Sample struct {
	Name    string // such as minikv_volume_blobs
	Help    string
	Counter bool // true for a counter, false for a gauge
	Value   float64
	Labels  map[string]string // the label names must be the same in every scrape
}

// Gauges is a prometheus.Collector that calls Samples for the current values on each scrape.
// Samples may wait only briefly, because other scrapes wait for it.
type Gauges struct {
	Samples func() []Sample
	mu      throttle.Mutex
}

// Describe sends nothing. That makes the collector unchecked, so that Samples may return different
// metrics each time.
func (g *Gauges) Describe(chan<- *prometheus.Desc) {}

// Collect calls g.Samples and sends the values to ch.
func (g *Gauges) Collect(ch chan<- prometheus.Metric) {
	g.mu.Lock() // Samples is never called concurrently
	defer g.mu.Unlock()
	for _, s := range g.Samples() {
		kind := prometheus.GaugeValue
		if s.Counter {
			kind = prometheus.CounterValue
		}
		ch <- prometheus.MustNewConstMetric(prometheus.NewDesc(s.Name, s.Help, nil, s.Labels), kind, s.Value)
	}
}

var _ prometheus.Collector = (*Gauges)(nil)

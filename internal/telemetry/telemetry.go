// Package telemetry provides logging, Prometheus metrics and profiling. metrics.go declares every
// metric; the parts of a node supply the values, most of them through Gauges.
//
//	T1 A secret never reaches a log: callers give no field that holds one, and credential types print without it.
//	T2 Metrics live in a registry of their own, not in the global one.
package telemetry

import (
	"fmt"
	"io"
	"net/http"
	"net/http/pprof"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"minikv/internal/buildinfo"
	"minikv/internal/tracing"
)

// NewLogger makes a logger to w. level may change; format is console or json.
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

// NewRegistry makes a registry with the collectors of the Go runtime, the process and the build.
func NewRegistry() *prometheus.Registry {
	r := prometheus.NewRegistry()
	version, commit := buildinfo.Get()
	info := BuildInfo.NewGaugeVec()
	info.WithLabelValues(version, commit).Set(1)
	r.MustRegister(collectors.NewGoCollector(), info,
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

// MetricsHandler serves the registry in the Prometheus text form. While tracing is on it also
// offers OpenMetrics, which has exemplars but writes the label le="1" as le="1.0".
func MetricsHandler(r *prometheus.Registry) http.Handler {
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{
		Registry: r, MaxRequestsInFlight: 4, Timeout: 10 * time.Second, EnableOpenMetrics: tracing.Enabled(),
	})
}

// PprofHandler serves the profiles below /debug/pprof/. The caller authenticates.
func PprofHandler() http.Handler {
	m := http.NewServeMux()
	m.HandleFunc("/debug/pprof/", pprof.Index)
	m.HandleFunc("/debug/pprof/profile", pprof.Profile)
	m.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	m.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return m // the command line is left out: it is nobody's business
}

// Sample is one number of a part at one moment. Metric.Sample makes it.
type Sample struct {
	Name    string // as in minikv_volume_blobs
	Help    string
	Counter bool // it only grows; else a gauge
	Value   float64
	Labels  map[string]string // the same names at every call
}

// Gauges is a collector that asks a part for its numbers when metrics are read.
// Samples must not block.
type Gauges struct {
	Samples func() []Sample
	mu      sync.Mutex
}

// Describe sends nothing: the collector is unchecked, since the part decides what it tells.
func (g *Gauges) Describe(chan<- *prometheus.Desc) {}

// Collect asks the part.
func (g *Gauges) Collect(ch chan<- prometheus.Metric) {
	g.mu.Lock() // one reader at a time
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

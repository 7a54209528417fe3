package telemetry

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// MetricType is the Prometheus type of a metric.
type MetricType string

// The types of metrics.
const (
	Counter   MetricType = "counter"
	Gauge     MetricType = "gauge"
	Histogram MetricType = "histogram"
)

// Metric is the declaration of one metric. All metrics are declared in metrics.go.
type Metric struct {
	Name   string
	Type   MetricType
	Help   string
	Labels []string
}

// MetricGroup is a section of the metrics reference.
type MetricGroup struct {
	Title   string
	Intro   string // Markdown
	Metrics []*Metric
}

var metricGroups []*MetricGroup

// MetricGroups returns every metric that minikv declares. The caller must not change the result.
func MetricGroups() []*MetricGroup { return metricGroups }

func newGroup(title, intro string) *MetricGroup {
	g := &MetricGroup{Title: title, Intro: intro}
	metricGroups = append(metricGroups, g)
	return g
}

func (g *MetricGroup) add(t MetricType, name, help string, labels ...string) *Metric {
	m := &Metric{Name: name, Type: t, Help: help, Labels: labels}
	g.Metrics = append(g.Metrics, m)
	return m
}

// Sample returns one value of a counter or gauge. The label values follow the order of m.Labels.
func (m *Metric) Sample(value float64, labelValues ...string) Sample {
	if len(labelValues) != len(m.Labels) {
		panic("telemetry: wrong number of label values for " + m.Name)
	}
	s := Sample{Name: m.Name, Help: m.Help, Counter: m.Type == Counter, Value: value}
	if len(m.Labels) > 0 {
		s.Labels = make(map[string]string, len(m.Labels))
		for i, name := range m.Labels {
			s.Labels[name] = labelValues[i]
		}
	}
	return s
}

// ForAPI returns a copy of a request metric whose name has api as its second word, as "s3" is in
// minikv_s3_requests_total.
func (m *Metric) ForAPI(api string) *Metric {
	renamed := *m
	renamed.Name = "minikv_" + api + "_" + strings.SplitN(m.Name, "_", 3)[2]
	return &renamed
}

// NewCounterVec returns an unregistered collector for a counter.
func (m *Metric) NewCounterVec() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Name: m.Name, Help: m.Help}, m.Labels)
}

// NewGaugeVec returns an unregistered collector for a gauge.
func (m *Metric) NewGaugeVec() *prometheus.GaugeVec {
	return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: m.Name, Help: m.Help}, m.Labels)
}

// NewHistogramVec returns an unregistered collector for a histogram with the given upper bounds.
func (m *Metric) NewHistogramVec(buckets ...float64) *prometheus.HistogramVec {
	opts := prometheus.HistogramOpts{Name: m.Name, Help: m.Help, Buckets: buckets}
	return prometheus.NewHistogramVec(opts, m.Labels)
}

// Observe adds a latency to a histogram. If traceID is not empty, it becomes the exemplar of the
// latency's bucket.
func Observe(histogram prometheus.Observer, took time.Duration, traceID string) {
	if e, ok := histogram.(prometheus.ExemplarObserver); ok && traceID != "" {
		e.ObserveWithExemplar(took.Seconds(), prometheus.Labels{"trace_id": traceID})
		return
	}
	histogram.Observe(took.Seconds())
}

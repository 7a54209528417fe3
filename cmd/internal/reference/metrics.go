package main

import (
	"strings"

	"minikv/internal/telemetry"
)

func metricsPage(p *page) {
	p.heading(1, "Metrics")
	p.text(`Every node serves Prometheus metrics at ` + "`GET /metrics`" + ` on its REST port (5000).
		[Monitoring](../guides/monitoring.md#scrape-metrics-with-prometheus) says who may read them.

		A node exports the metrics of its roles, and a single process has all roles. A metric with labels
		appears once it has a value. The standard metrics of the Go runtime and the process
		(` + "`go_*`, `process_*`, `promhttp_*`" + `) are exported too.`)
	for _, g := range telemetry.MetricGroups() {
		p.heading(2, g.Title)
		p.text(g.Intro)
		p.table("Metric", "Type", "Labels", "Description")
		for _, m := range g.Metrics {
			var labels []string
			for _, l := range m.Labels {
				labels = append(labels, code(l))
			}
			p.row(code(m.Name), string(m.Type), strings.Join(labels, ", "), markdown(m.Help))
		}
	}
}

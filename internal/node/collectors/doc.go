// Package collectors converts the statistics of coordinators and volumes to metric samples, which a
// node exports to Prometheus. The entry points are Coordinator, Cluster and Volume. Package
// telemetry declares the metrics.
package collectors

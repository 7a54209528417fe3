// Package measure forwards to minikv/internal/node/collectors, which collects the metrics of
// coordinators and volumes.
//
// Deprecated: This package exists only so that programs written against earlier releases still
// compile.
package measure

import (
	"minikv/coordinator"
	"minikv/internal/node/collectors"
	"minikv/internal/telemetry"
	"minikv/volume"
)

// Cluster forwards to collectors.Cluster.
func Cluster(c *coordinator.Coordinator) []telemetry.Sample { return collectors.Cluster(c) }

// Coordinator forwards to collectors.Coordinator.
func Coordinator(c *coordinator.Coordinator) []telemetry.Sample { return collectors.Coordinator(c) }

// Volume forwards to collectors.Volume.
func Volume(v *volume.Server, number uint32) []telemetry.Sample { return collectors.Volume(v, number) }

// Package measure forwards to the metrics collectors of coordinators and volumes.
//
// Deprecated: it only keeps programs working that were written against earlier releases.
package measure

import (
	"minikv/coordinator"
	"minikv/internal/node/collectors"
	"minikv/internal/telemetry"
	"minikv/volume"
)

// Cluster is deprecated.
func Cluster(c *coordinator.Coordinator) []telemetry.Sample { return collectors.Cluster(c) }

// Coordinator is deprecated.
func Coordinator(c *coordinator.Coordinator) []telemetry.Sample { return collectors.Coordinator(c) }

// Volume is deprecated.
func Volume(v *volume.Server, number uint32) []telemetry.Sample { return collectors.Volume(v, number) }

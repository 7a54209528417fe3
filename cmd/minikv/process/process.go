// Package process forwards to minikv/internal/node/process, which integrates a node with the
// operating system.
//
// Deprecated: This package exists only so that programs written against earlier releases still
// compile.
package process

import (
	"io"
	"os"

	"go.uber.org/zap"

	"minikv/internal/node/process"
)

// SpareProcessor is a copy of the variable in internal/node/process.
var SpareProcessor = process.SpareProcessor

// SpareConnections is an alias of the constant in internal/node/process.
const SpareConnections = process.SpareConnections

// These types are aliases of those in internal/node/process.
type (
	Caches  = process.Caches
	Manager = process.Manager
)

// ConnectionShares forwards to ConnectionShares in internal/node/process.
func ConnectionShares(descriptors uint64) (s3, rest int) {
	return process.ConnectionShares(descriptors)
}

// Descriptors forwards to Descriptors in internal/node/process.
func Descriptors() uint64 { return process.Descriptors() }

// ForgetStart forwards to ForgetStart in internal/node/process.
func ForgetStart() { process.ForgetStart() }

// IntoJournal forwards to IntoJournal in internal/node/process.
func IntoJournal(w io.Writer, stderr *os.File, stream string) bool {
	return process.IntoJournal(w, stderr, stream)
}

// LimitMemory forwards to LimitMemory in internal/node/process.
func LimitMemory(bytes int64, log *zap.Logger) { process.LimitMemory(bytes, log) }

// WarnDescriptors forwards to WarnDescriptors in internal/node/process.
func WarnDescriptors(volume string, limit uint64, log *zap.Logger) {
	process.WarnDescriptors(volume, limit, log)
}

// CachesForLimit forwards to CachesForLimit in internal/node/process.
func CachesForLimit() Caches { return process.CachesForLimit() }

// ServiceManager forwards to ServiceManager in internal/node/process.
func ServiceManager(log *zap.Logger) *Manager { return process.ServiceManager(log) }

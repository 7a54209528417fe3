// Package process forwards to the code that integrates a node with the operating system.
//
// Deprecated: it only keeps programs working that were written against earlier releases.
package process

import (
	"io"
	"os"

	"go.uber.org/zap"

	"minikv/internal/node/process"
)

// SpareProcessor is deprecated.
var SpareProcessor = process.SpareProcessor

// SpareConnections is deprecated.
const SpareConnections = process.SpareConnections

// The types have moved.
type (
	Caches  = process.Caches
	Manager = process.Manager
)

// ConnectionShares is deprecated.
func ConnectionShares(descriptors uint64) (s3, rest int) {
	return process.ConnectionShares(descriptors)
}

// Descriptors is deprecated.
func Descriptors() uint64 { return process.Descriptors() }

// ForgetStart is deprecated.
func ForgetStart() { process.ForgetStart() }

// IntoJournal is deprecated.
func IntoJournal(w io.Writer, stderr *os.File, stream string) bool {
	return process.IntoJournal(w, stderr, stream)
}

// LimitMemory is deprecated.
func LimitMemory(bytes int64, log *zap.Logger) { process.LimitMemory(bytes, log) }

// WarnDescriptors is deprecated.
func WarnDescriptors(volume string, limit uint64, log *zap.Logger) {
	process.WarnDescriptors(volume, limit, log)
}

// CachesForLimit is deprecated.
func CachesForLimit() Caches { return process.CachesForLimit() }

// ServiceManager is deprecated.
func ServiceManager(log *zap.Logger) *Manager { return process.ServiceManager(log) }

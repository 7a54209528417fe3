// Package node runs a server, as minikv serve does.
//
// Deprecated: it only keeps programs working that were written against earlier releases.
package node

import (
	"context"
	"io"

	"minikv/gateway/kms"
	"minikv/internal/config"
	"minikv/internal/node"
	"minikv/internal/node/process"
)

// The types have moved.
type (
	Node         = node.Node
	SettingError = node.SettingError
)

// Reachable is deprecated.
func Reachable(addr string) string { return node.Reachable(addr) }

// Vault is deprecated.
func Vault(cfg *config.Config) *kms.Vault { return node.Vault(cfg) }

// Options of a Node beyond its configuration.
type Options struct {
	Out  io.Writer   // for people: where it listens, credentials made
	Log  io.Writer   // the log; nil: standard error
	Exit func(error) // ends the process on a fatal error; nil: print and exit with status 1

	// Reload reads the configuration again, when Reloads says so; nil: never.
	Reload  func() (*config.Config, error)
	Reloads <-chan struct{}
}

// Run serves until ctx ends, then drains. A clean shutdown returns nil.
func Run(ctx context.Context, cfg *config.Config, opt Options) error {
	if opt.Exit == nil {
		opt.Exit = process.Exit
	}
	return node.Run(ctx, node.Options{Config: cfg, Fatal: opt.Exit, Log: opt.Log, Reload: opt.Reload, Reloads: opt.Reloads}, opt.Out)
}

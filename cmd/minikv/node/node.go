// Package node runs a server, as minikv serve does. [Run] forwards to minikv/internal/node.
//
// Deprecated: This package exists only so that programs written against earlier releases still
// compile.
package node

import (
	"context"
	"io"

	"minikv/gateway/kms"
	"minikv/internal/config"
	"minikv/internal/node"
	"minikv/internal/node/process"
)

// These types are aliases of those in internal/node.
type (
	Node         = node.Node
	SettingError = node.SettingError
)

// Reachable forwards to Reachable in internal/node.
func Reachable(addr string) string { return node.Reachable(addr) }

// Vault forwards to Vault in internal/node. It returns nil if vault.ca cannot be loaded.
func Vault(cfg *config.Config) *kms.Vault {
	v, _ := node.Vault(cfg) // the released signature has no error
	return v
}

// Options holds the parameters of Run that are not part of the configuration.
type Options struct {
	// Out receives the startup messages for the user, such as the listening addresses and generated
	// credentials.
	Out io.Writer
	Log io.Writer // receives the log; standard error if nil
	// Exit ends the process after a fatal error. If it is nil, the error is printed and the process
	// exits with status 1.
	Exit func(error)

	// Reload reads the configuration again each time Reloads receives a value. It may be nil if
	// Reloads is nil.
	Reload  func() (*config.Config, error)
	Reloads <-chan struct{}
}

// Run serves until ctx is done, and then waits for running requests to finish. It returns nil after
// a clean shutdown.
func Run(ctx context.Context, cfg *config.Config, opt Options) error {
	if opt.Exit == nil {
		opt.Exit = process.Exit
	}
	return node.Run(ctx, node.Options{Config: cfg, Fatal: opt.Exit, Log: opt.Log, Reload: opt.Reload, Reloads: opt.Reloads}, opt.Out)
}

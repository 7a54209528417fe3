// Package setup forwards to minikv/internal/node/setup, which creates the buckets and users that
// the setting named setup describes.
//
// Deprecated: This package exists only so that programs written against earlier releases still
// compile.
package setup

import (
	"minikv/internal/config"
	"minikv/internal/node/setup"
)

// These types are aliases of those in internal/node/setup.
type (
	Bucket = setup.Bucket
	Group  = setup.Group
	Plan   = setup.Plan
	Policy = setup.Policy
	Store  = setup.Store
	User   = setup.User
	Worker = setup.Worker
)

// AnonymousPolicy forwards to AnonymousPolicy in internal/node/setup.
func AnonymousPolicy(bucket, word string) string { return setup.AnonymousPolicy(bucket, word) }

// Of forwards to Of in internal/node/setup.
func Of(c *config.Config) (*Plan, error) { return setup.Of(c) }

// Read forwards to Read in internal/node/setup.
func Read(setting string) (*Plan, error) { return setup.Read(setting) }

// New forwards to New in internal/node/setup.
func New(p *Plan, s Store) *Worker { return setup.New(p, s) }

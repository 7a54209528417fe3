// Package setup forwards to the code that creates the buckets and users of the setup setting.
//
// Deprecated: it only keeps programs working that were written against earlier releases.
package setup

import (
	"minikv/internal/config"
	"minikv/internal/node/setup"
)

// The types have moved.
type (
	Bucket = setup.Bucket
	Group  = setup.Group
	Plan   = setup.Plan
	Policy = setup.Policy
	Store  = setup.Store
	User   = setup.User
	Worker = setup.Worker
)

// AnonymousPolicy is deprecated.
func AnonymousPolicy(bucket, word string) string { return setup.AnonymousPolicy(bucket, word) }

// Of is deprecated.
func Of(c *config.Config) (*Plan, error) { return setup.Of(c) }

// Read is deprecated.
func Read(setting string) (*Plan, error) { return setup.Read(setting) }

// New is deprecated.
func New(p *Plan, s Store) *Worker { return setup.New(p, s) }

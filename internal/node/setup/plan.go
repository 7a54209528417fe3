// Package setup provisions the buckets, users, groups and policies that the settings declare, at
// each start of a gateway. Of parses the settings into a Plan, and Worker.Apply applies it.
//
// Applying a plan only adds what is missing: a whole bucket or user, or a property that an existing
// one lacks, such as versioning or a policy. An existing value that differs from the plan is logged
// and left unchanged, and nothing is removed. Any number of gateways may therefore apply a plan
// concurrently, and a gateway that is interrupted continues at its next start.
package setup

import (
	"minikv/gateway/documents"
	"minikv/internal/config"
	"minikv/proto/metapb"
)

// Plan lists the resources that should exist. They are created in the order of the fields.
type Plan struct {
	Policies []Policy
	Groups   []Group
	Users    []User
	Buckets  []Bucket
}

// Policy is a managed IAM policy.
type Policy struct{ Name, Document string }

// Group is an IAM group with the names of its managed policies.
type Group struct {
	Name     string
	Policies []string
}

// User is an IAM user in root's account, with one access key.
type User struct {
	Name                 string
	AccessKey, SecretKey string
	Policies, Groups     []string
}

// Bucket is a bucket that root owns, with its configuration.
type Bucket struct {
	config.Bucket
	Retention    *metapb.LockDefault // the default retention of new objects, or nil
	Documents    documents.Set
	QuotaBytes   uint64
	QuotaObjects uint64
}

// Of returns the plan that the settings declare: the setup setting, and the default buckets that
// have options. Errors in the setup file name the file and the line.
func Of(c *config.Config) (*Plan, error) {
	p, err := Read(c.Setup)
	if err != nil {
		return nil, err
	}
	for _, b := range c.SpecialBuckets {
		if err := p.add(Bucket{Bucket: b}); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// Empty reports whether the plan has nothing to create.
func (p *Plan) Empty() bool {
	return len(p.Policies)+len(p.Groups)+len(p.Users)+len(p.Buckets) == 0
}

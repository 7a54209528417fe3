// Package setup provisions the buckets, users, groups and policies that the settings declare, at
// each start of a gateway.
//
// What is missing is added: a bucket, a user, and also what one that is there has not, such as
// versions or a policy. What is there otherwise than the settings say stays, and a line of the log
// tells so. Nothing is removed. So any number of gateways may do it at once, and one that was ended
// on the way goes on at its next start.
package setup

import (
	"minikv/gateway/documents"
	"minikv/internal/config"
	"minikv/proto/metapb"
)

// Plan says what there should be, in the order in which it is made.
type Plan struct {
	Policies []Policy
	Groups   []Group
	Users    []User
	Buckets  []Bucket
}

// Policy is a managed one.
type Policy struct{ Name, Document string }

// Group of users.
type Group struct {
	Name     string
	Policies []string
}

// User of root's account, with one key.
type User struct {
	Name                 string
	AccessKey, SecretKey string
	Policies, Groups     []string
}

// Bucket of root.
type Bucket struct {
	config.Bucket
	Retention    *metapb.LockDefault // of new objects; nil: none
	Documents    documents.Set
	QuotaBytes   uint64
	QuotaObjects uint64
}

// Of reads what the settings ask for. An error names the file and the line.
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

// Empty says that there is nothing to make.
func (p *Plan) Empty() bool {
	return len(p.Policies)+len(p.Groups)+len(p.Users)+len(p.Buckets) == 0
}

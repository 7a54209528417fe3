// Package setup applies what the settings of a gateway declare: buckets, users, groups, policies
// and some settings of the store. Of parses the settings into a Plan, and Worker.Apply applies it.
//
// A changed declaration is applied once, and an unchanged one undoes nothing. To tell the two
// apart, the store has a record of each gateway's last declaration (record.go). decide.go has the
// rules, and identities.go, bucket.go and settings.go turn a Plan into the items that they judge.
// Every step can be repeated, so gateways may apply their plans concurrently, and an interrupted
// one continues at its next start.
package setup

import (
	"slices"
	"time"

	"minikv/gateway/auth/publicaccess"
	"minikv/gateway/bucketconfig"
	"minikv/internal/config"
	"minikv/proto/metapb"
)

// Plan lists the resources that should exist. They are created in the order of the fields.
type Plan struct {
	Policies []Policy
	Groups   []Group
	Users    []User
	Buckets  []Bucket

	// These settings of the store are nil unless they are declared.
	SoftDeletePeriod, UploadExpiry *time.Duration
}

// The sources of declarations. A setting of the store is its own source.
const (
	sourceSetup          = "setup"
	sourceDefaultBuckets = "default-buckets"
)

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
	Public       publicaccess.Mode
	Retention    *metapb.LockDefault // the default retention of new objects, or nil
	Documents    bucketconfig.Set
	QuotaBytes   uint64
	QuotaObjects uint64

	source string
}

// Of returns the plan that the settings declare. Errors in the setup file name the file and the
// line.
func Of(c *config.Config) (*Plan, error) {
	p, err := Read(c.Setup)
	if err != nil {
		return nil, err
	}
	for _, b := range c.SpecialBuckets {
		if err := p.add(Bucket{Bucket: b, source: sourceDefaultBuckets}); err != nil {
			return nil, err
		}
	}
	for _, name := range c.DefaultBuckets {
		if !p.hasBucket(name) {
			p.Buckets = append(p.Buckets, Bucket{Bucket: config.Bucket{Name: name}, source: sourceDefaultBuckets})
		}
	}
	isPeriod := func(e config.Effective) bool { return e.Key == softDeleteSetting && e.Source != "default" }
	if slices.ContainsFunc(c.Effective(), isPeriod) {
		p.SoftDeletePeriod = &c.SoftDelete
	}
	return p, nil
}

func (p *Plan) hasBucket(name string) bool {
	return slices.ContainsFunc(p.Buckets, func(b Bucket) bool { return b.Name == name })
}

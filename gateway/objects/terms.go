package objects

import (
	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
	"minikv/internal/errs"
)

// accessDenied returns an errs.AccessDenied whose reason is shown to the client.
func accessDenied(why string) error {
	cause := s3.NewError(s3.CodeAccessDenied, "Access Denied: "+why+".")
	return &errs.Error{Op: "objects.Ask", Kind: errs.AccessDenied, Msg: why, Cause: cause}
}

// Terms carries the billing and logging details of an authorization. The caller sets Pays, and the
// authorization fills in the other fields.
type Terms struct {
	Pays bool // the request has x-amz-request-payer

	// The authorization sets the following fields, even if it refuses the request.
	Owner         string               // the bucket's owner; "" if the bucket was not read
	Logging       bucketconfig.Logging // where the bucket's access logs are delivered
	RequesterPays bool
	Charged       bool // the requester is charged for the request
	ByACL         bool // an ACL allowed the request
}

// applyTerms fills in a.Terms from the bucket. In a Requester Pays bucket, it refuses another
// account's request that does not agree to pay.
func (a *Ask) applyTerms(b bucketAccess, allowed bool, by iam.Layer) error {
	pays := b.rules != nil && b.rules.RequesterPays
	if t := a.Terms; t != nil && b.BucketRow != nil {
		t.Owner = b.Owner
		t.Logging = b.logging
		t.RequesterPays = pays
		t.ByACL = by == iam.ByACL
	}
	isService := a.Who == iam.Service || a.Who == iam.OriginService || a.Who == iam.ReplicationService || a.Who == iam.LogService
	switch {
	case !allowed, !pays, isService, a.Who.CanonicalID == b.Owner:
		return nil
	case a.Who == iam.Anonymous || a.Terms == nil || !a.Terms.Pays:
		return accessDenied("requests of other accounts to " + b.Name + " must be signed and include x-amz-request-payer")
	}
	a.Terms.Charged = true
	return nil
}

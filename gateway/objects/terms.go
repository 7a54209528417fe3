package objects

import (
	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/gateway/s3"
	"minikv/internal/errs"
)

// accessDenied is an errs.AccessDenied whose reason the client may know.
func accessDenied(why string) error {
	return &errs.Error{Op: "objects.Ask", Kind: errs.AccessDenied, Msg: why, Cause: s3.NewError(s3.CodeAccessDenied, "Access Denied: "+why+".")}
}

// Terms are what goes with an ask besides the right to do something: what its request says, and
// what the bucket's documents say to that.
type Terms struct {
	Pays bool // the request agrees to pay for itself

	// Filled in with the answer, also when it is a refusal.
	Owner         string            // of the bucket; "": it was not looked at
	Logging       documents.Logging // where lines about its requests go
	RequesterPays bool
	Charged       bool // the request pays for itself
	ByACL         bool // an ACL allowed it
}

// applyTerms notes the bucket's terms, and refuses a request that does not agree to them.
func (a *Ask) applyTerms(b bucketAccess, allowed bool, by iam.Layer) error {
	pays := b.rules != nil && b.rules.RequesterPays
	if t := a.Terms; t != nil && b.BucketRow != nil {
		t.Owner, t.Logging, t.RequesterPays, t.ByACL = b.Owner, b.logging, pays, by == iam.ByACL
	}
	switch {
	case !allowed, !pays, a.Who == iam.Service, a.Who == iam.OriginService, a.Who == iam.ReplicationService, a.Who == iam.LogService, a.Who.CanonicalID == b.Owner:
		return nil
	case a.Who == iam.Anonymous || a.Terms == nil || !a.Terms.Pays:
		return accessDenied("requests of other accounts to " + b.Name + " must be signed and include x-amz-request-payer")
	}
	a.Terms.Charged = true
	return nil
}

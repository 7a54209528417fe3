package identity

import (
	"cmp"
	"encoding/json"
	"slices"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// minioAccountInfo is the response to accountinfo, with which applications learn their own
// permissions.
type minioAccountInfo struct {
	AccountName string
	Server      minioBackendType
	Policy      minioMergedPolicy
	Buckets     []minioBucketAccess
}

type minioMergedPolicy struct {
	Version   string
	Statement []any
}

type minioBucketAccess struct {
	Name    string `json:"name"`
	Size    uint64 `json:"size"`    // zero unless the caller may see the usage
	Objects uint64 `json:"objects"` // the same
	Created Time   `json:"created"`
	Access  struct {
		Read  bool `json:"read"`
		Write bool `json:"write"`
	} `json:"access"`
}

// accountInfoAction needs no permission, but a Deny of reading policies refuses it.
var accountInfoAction = newListing("accountinfo", func(d *Draft, _ *struct{}) (any, error) {
	d.authorizeAs(opGetPolicy)
	if err := d.needsObjects(); err != nil {
		return nil, err
	}
	buckets, err := d.minioBucketAccess() // The read refreshes the caller's policies.
	if err != nil {
		return nil, err
	}
	who := d.ask.Who
	r := iam.Request{Who: who, Action: opGetPolicy.admin, Name: d.ARN("policy", "", ""), Facts: d.conditionValues}
	if decision := d.rule.decide(r); decision.Denied {
		return nil, d.report(r.Action, r.Name, decision)
	}
	info := &minioAccountInfo{AccountName: d.ask.Key, Server: erasureBackend, Buckets: buckets}
	if rights := who.Rights(); rights != nil {
		info.AccountName = cmp.Or(rights.Name, info.AccountName)
	}
	info.Policy, err = mergedPolicy(who.Rights())
	return info, err
})

// mergedPolicy returns the statements of all policies of a caller. Those of its key or session can
// restrict it further.
func mergedPolicy(rights *iam.Rights) (minioMergedPolicy, error) {
	merged := minioMergedPolicy{Version: "2012-10-17", Statement: []any{}}
	if rights == nil || rights.Root {
		merged.Statement = append(merged.Statement,
			json.RawMessage(`{"Effect":"Allow","Action":["admin:*"]}`), json.RawMessage(`{"Effect":"Allow","Action":["kms:*"]}`),
			json.RawMessage(`{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]}`))
		return merged, nil
	}
	for _, held := range rights.Policies {
		var document struct{ Statement any }
		if err := json.Unmarshal(held.Text(), &document); err != nil {
			return merged, err
		}
		merged.Statement = append(merged.Statement, asList(document.Statement)...)
	}
	return merged, nil
}

// minioBucketAccess returns the buckets of the caller's account in which it may list or upload.
func (d *Draft) minioBucketAccess() (all []minioBucketAccess, err error) {
	for after, more := "", true; more; {
		a, err := d.readUsage(&metapb.UsageQuery{Account: d.change.Account, After: after, Limit: pageMax})
		if err != nil {
			return nil, err
		}
		for _, row := range a.GetUsage().GetBuckets() {
			after = row.Bucket.Name
			b, err := d.describeAccessible(row, false)
			if err != nil && !errs.Is(err, errs.NoSuchBucket) {
				return nil, err
			}
			if b != nil {
				all = append(all, bucketAccessOf(b, row))
			}
		}
		more = a.GetUsage().GetTruncated()
	}
	return slices.DeleteFunc(all, func(b minioBucketAccess) bool { return !b.Access.Read && !b.Access.Write }), nil
}

func bucketAccessOf(b *AccessibleBucket, row *metapb.BucketUsage) minioBucketAccess {
	out := minioBucketAccess{Name: b.Name, Created: Time(row.Bucket.CreatedMs)}
	out.Access.Read, out.Access.Write = b.List, b.Write
	for _, p := range b.Prefixes {
		out.Access.Read = out.Access.Read || p.List
		out.Access.Write = out.Access.Write || p.Write
	}
	if b.Usage != nil {
		out.Size, out.Objects = row.Usage.GetBytes(), row.Usage.GetObjects()
	}
	return out
}

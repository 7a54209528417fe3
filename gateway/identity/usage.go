package identity

import (
	"slices"

	"minikv/internal/errs"
	"minikv/internal/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// BucketUsage reports the usage and the quotas of one bucket.
type BucketUsage struct {
	BucketName string
	Account    string `json:",omitempty"` // 12-digit ID of the owning account
	Holds
}

// Holds reports the usage and the quotas of a bucket or an account.
type Holds struct {
	Objects      uint64 // number of objects, including all versions
	Bytes        uint64 // total size of all objects and versions
	UploadBytes  uint64 `json:",omitempty"` // total size of the parts of incomplete uploads
	QuotaBytes   uint64 `json:",omitempty"` // size quota; absent if there is none
	QuotaObjects uint64 `json:",omitempty"` // object quota; absent if there is none
	// Whether the initial count is still running. If so, the numbers are lower bounds.
	Counting bool `json:",omitempty"`
}

func holdsOf(u *metapb.UsageRow) Holds {
	return Holds{u.GetObjects(), u.GetBytes(), u.GetUploadBytes(), u.GetQuotaBytes(), u.GetQuotaObjects(), u == nil || len(u.Since) > 0}
}

var usageActions = []Verb{
	// ListUsage lists the buckets of the caller's account. The store's root can also request another
	// account, or all accounts.
	newListing("ListUsage", func(d *Draft, q *struct {
		AccountName string
		All         bool
		Prefix      string
		Paging
	}) (any, error) {
		account, err := d.usageAccount(q.AccountName, q.All)
		if err != nil {
			return nil, err
		}
		after, n, err := q.bounds()
		if err != nil {
			return nil, err
		}
		a, err := d.readUsage(&metapb.UsageQuery{Account: account, Prefix: q.Prefix, After: after, Limit: uint32(n)})
		if err != nil {
			return nil, err
		}
		if err := d.May("*"); err != nil {
			return nil, err
		}
		answer := struct {
			Buckets []*BucketUsage
			Account *Holds `json:",omitempty"`
			Page
		}{Buckets: []*BucketUsage{}}
		for _, b := range a.GetUsage().GetBuckets() {
			x := &BucketUsage{BucketName: b.Bucket.Name, Holds: holdsOf(b.Usage)}
			if owner := d.dir.settings.ByID(b.Bucket.Owner); owner != nil {
				x.Account = owner.AccountID
			}
			answer.Buckets = append(answer.Buckets, x)
		}
		if account != "" {
			h := holdsOf(a.GetUsage().Account)
			h.Counting = slices.ContainsFunc(answer.Buckets, func(b *BucketUsage) bool { return b.Counting })
			if !h.Counting { // buckets on other pages may still be being counted
				if h.Counting, err = d.isCounting(account); err != nil {
					return nil, err
				}
			}
			answer.Account = &h
		}
		if a.GetUsage().GetTruncated() {
			answer.Page = Page{true, marker(answer.Buckets[len(answer.Buckets)-1].BucketName)}
		}
		return answer, nil
	}),
	// An account sets the quotas of its buckets, and only the store's root sets the quota of an
	// account. Zero removes a quota.
	newAction("PutQuota", func(d *Draft, q *struct {
		BucketName, AccountName string
		Bytes, Objects          uint64
	}) (any, error) {
		if (q.BucketName == "") == (q.AccountName == "") {
			return nil, fail(ValidationError, "Specify either BucketName or AccountName.")
		}
		cmd := &metapb.SetQuota{Bytes: q.Bytes, Objects: q.Objects}
		if q.AccountName != "" {
			account, err := d.usageAccount(q.AccountName, false)
			if err != nil {
				return nil, err
			}
			if err := d.requireRoot(); err != nil {
				return nil, err
			}
			cmd.Account = account
			return nil, d.setQuota(cmd)
		}
		return nil, d.setBucketQuota(q.BucketName, cmd)
	}),
}

// isCounting reports whether the initial usage count of any of the account's buckets is still
// running. A negative result is cached, because later buckets are counted from their creation.
func (d *Draft) isCounting(account string) (bool, error) {
	if _, exact := d.dir.fullyCounted.Load(account); exact {
		return false, nil
	}
	for after := ""; ; {
		a, err := d.readUsage(&metapb.UsageQuery{Account: account, After: after, Limit: pageMax})
		if err != nil {
			return false, err
		}
		for _, b := range a.GetUsage().GetBuckets() {
			if holdsOf(b.Usage).Counting {
				return true, nil
			}
			after = b.Bucket.Name
		}
		if !a.GetUsage().GetTruncated() {
			// Do not cache the result for an account without buckets, since the cluster may not count usage
			// yet when it creates the first one.
			if after != "" {
				d.dir.fullyCounted.Store(account, true)
			}
			return false, nil
		}
	}
}

func (d *Draft) readUsage(q *metapb.UsageQuery) (*metapb.Answer, error) {
	return d.dir.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_Usage{Usage: q}})
}

// setBucketQuota authorizes the caller and sets a bucket's quota. Only the store's root may set it
// for a bucket of another account.
func (d *Draft) setBucketQuota(name string, cmd *metapb.SetQuota) error {
	b, err := metaquery.GetBucket(d.ctx, d.dir.meta.Read, name)
	if err != nil {
		return err
	}
	if b.GetOwner() != d.ask.Who.CanonicalID && d.requireRoot() != nil {
		return fail(AccessDenied, "The bucket %s belongs to another account.", name)
	}
	if err := d.May("arn:aws:s3:::" + name); err != nil {
		return err
	}
	cmd.Bucket = &metapb.BucketRef{Name: b.Name, Id: b.Id, Revision: b.Revision}
	return d.setQuota(cmd)
}

func (d *Draft) setQuota(cmd *metapb.SetQuota) error {
	_, err := d.dir.meta.Do(d.ctx, &metapb.Command{
		Caller: d.rules.Ref(), By: object.ActorOf(d.ctx), Op: &metapb.Command_SetQuota{SetQuota: cmd},
	})
	return errs.Wrap("identity", err)
}

// usageAccount returns the canonical ID of the account that a usage request refers to, or "" for
// all accounts. Only the store's root may name an account or request all.
func (d *Draft) usageAccount(name string, all bool) (string, error) {
	if name == "" && !all {
		return d.ask.Who.CanonicalID, nil
	}
	if err := d.refreshAndRequireRoot(); err != nil || all {
		return "", err
	}
	if a := d.dir.settings.ByDigits(name); len(name) == 12 && d.dir.settings.Configured(a.CanonicalID) != nil {
		return a.CanonicalID, nil
	}
	row, err := d.switchToAccount(name)
	return row.GetId(), err
}

package identity

import (
	"slices"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// BucketUsage is what a bucket holds.
type BucketUsage struct {
	BucketName string
	Account    string `json:",omitempty"` // 12-digit ID of the owning account
	Holds
}

// Holds is what a bucket or an account holds, and may.
type Holds struct {
	Objects      uint64 // number of objects, including all versions
	Bytes        uint64 // total size of those objects
	UploadBytes  uint64 `json:",omitempty"` // total size of the parts of incomplete uploads
	QuotaBytes   uint64 `json:",omitempty"` // size quota; absent if there is none
	QuotaObjects uint64 `json:",omitempty"` // object quota; absent if there is none
	Counting     bool   `json:",omitempty"` // whether the first count is still running, so that the numbers are lower bounds
}

func holdsOf(u *metapb.UsageRow) Holds {
	return Holds{u.GetObjects(), u.GetBytes(), u.GetUploadBytes(), u.GetQuotaBytes(), u.GetQuotaObjects(), u == nil || len(u.Since) > 0}
}

var usageActions = []Verb{
	// The buckets of the caller's account; for the store's root those of another, or of all.
	newAction("ListUsage", func(d *Draft, q *struct {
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
		a, err := d.dir.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_Usage{Usage: &metapb.UsageQuery{Account: account, Prefix: q.Prefix, After: after, Limit: uint32(n)}}})
		if err == nil {
			err = d.May("*")
		}
		if err != nil {
			return nil, err
		}
		for _, b := range a.GetUsage().GetBuckets() {
			if b.Usage == nil { // the coordinators count as soon as all of them can
				_ = metadata.RaiseLevel(d.ctx, d.dir.meta, object.LevelIdentity)
				break
			}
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
			if !h.Counting { // others may be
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
	// A bucket's quota is set by its account, an account's by the store's root. 0: none.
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

// isCounting says whether a bucket of an account is being counted. Once none is, none ever will be.
func (d *Draft) isCounting(account string) (bool, error) {
	if _, exact := d.dir.fullyCounted.Load(account); exact {
		return false, nil
	}
	for after := ""; ; {
		a, err := d.dir.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_Usage{Usage: &metapb.UsageQuery{Account: account, After: after, Limit: pageMax}}})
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
			if after != "" { // else the first one may still be made by a cluster that does not count
				d.dir.fullyCounted.Store(account, true)
			}
			return false, nil
		}
	}
}

// setBucketQuota sets the quota of a bucket that a caller may set it for.
func (d *Draft) setBucketQuota(name string, cmd *metapb.SetQuota) error {
	a, err := d.dir.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: name}}})
	if err != nil {
		return err
	}
	b := a.GetBucket()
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
	if err := metadata.RaiseLevel(d.ctx, d.dir.meta, object.LevelIdentity); err != nil {
		return errs.Wrap("identity", err)
	}
	_, err := d.dir.meta.Do(d.ctx, &metapb.Command{
		Caller: d.rules.Ref(), By: metadata.SettingActor(d.ctx, d.dir.meta), Op: &metapb.Command_SetQuota{SetQuota: cmd},
	})
	return errs.Wrap("identity", err)
}

// usageAccount is the account whose buckets are asked for. "": all.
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

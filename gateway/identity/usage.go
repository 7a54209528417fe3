package identity

import (
	"cmp"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// BucketUsage reports the usage and the quotas of one bucket.
type BucketUsage struct {
	BucketName string
	Account    string `json:",omitempty"` // 12-digit ID of the owning account
	Holds
}

// AccountUsage reports the usage and the quotas of one account.
type AccountUsage struct {
	AccountName string
	AccountId   string
	Holds
}

// Holds reports the usage and the quotas of a bucket or an account.
type Holds struct {
	Objects       uint64 // number of objects, including all versions
	Bytes         uint64 // total size of all objects and versions
	UploadBytes   uint64 `json:",omitempty"` // total size of the parts of incomplete uploads
	SnapshotBytes uint64 `json:",omitempty"` // total size of what only snapshots keep
	QuotaBytes    uint64 `json:",omitempty"` // size quota; absent if there is none
	QuotaObjects  uint64 `json:",omitempty"` // object quota; absent if there is none
	// Whether the initial count is still running. If so, the numbers are lower bounds.
	Counting bool `json:",omitempty"`
}

func holdsOf(u *metapb.UsageRow) Holds {
	return Holds{
		Objects: u.GetObjects(), Bytes: u.GetBytes(), UploadBytes: u.GetUploadBytes(), SnapshotBytes: u.GetSnapshotBytes(),
		QuotaBytes: u.GetQuotaBytes(), QuotaObjects: u.GetQuotaObjects(), Counting: u == nil || len(u.Since) > 0,
	}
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
			Buckets  []*BucketUsage
			Account  *Holds          `json:",omitempty"`
			Accounts []*AccountUsage `json:",omitempty"` // with All, on the last page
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
		} else if q.All {
			answer.Accounts, err = d.usageOfAccounts()
		}
		return answer, err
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

// usageOfAccounts returns the usage of all accounts, sorted by name.
func (d *Draft) usageOfAccounts() ([]*AccountUsage, error) {
	stored, err := d.accountsDraft().listAll(object.KindAccount)
	if err != nil {
		return nil, err
	}
	names := map[string]string{} // by canonical ID
	for _, digits := range d.dir.settings.AccountIDs() {
		account := d.dir.settings.ByDigits(digits)
		names[account.CanonicalID] = account.DisplayName
	}
	for _, row := range stored {
		names[row.Id] = row.Name
	}
	var all []*AccountUsage
	for id, name := range names {
		account := d.dir.settings.ByID(id)
		if account == nil { // A reload of the settings has removed it.
			continue
		}
		a, err := d.readUsage(&metapb.UsageQuery{Account: id, Limit: 1})
		if err != nil {
			return nil, err
		}
		u := &AccountUsage{name, account.AccountID, holdsOf(a.GetUsage().GetAccount())}
		if u.Counting, err = d.isCounting(id); err != nil {
			return nil, err
		}
		all = append(all, u)
	}
	slices.SortFunc(all, func(a, b *AccountUsage) int {
		return cmp.Or(cmp.Compare(a.AccountName, b.AccountName), cmp.Compare(a.AccountId, b.AccountId))
	})
	return all, nil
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
// for a bucket of another account, and that account then cannot lift it.
func (d *Draft) setBucketQuota(name string, cmd *metapb.SetQuota) error {
	b, err := metaquery.GetBucket(d.ctx, d.dir.meta.Read, name)
	if err != nil {
		return err
	}
	foreign := b.GetOwner() != d.ask.Who.CanonicalID
	if foreign && d.requireRoot() != nil {
		return fail(AccessDenied, "The bucket %s belongs to another account.", name)
	}
	if err := d.May("arn:aws:s3:::" + name); err != nil {
		return err
	}
	cmd.Imposed = foreign && d.dir.hasLevel(object.LevelImposedQuotas)
	if removes := cmd.Bytes == 0 && cmd.Objects == 0; foreign && !cmd.Imposed && !removes {
		return fail(ValidationError, "The bucket's account could lift this quota, because the store is below format level %d. "+
			"Run minikv format raise first, or set the quota of the account.", object.LevelImposedQuotas)
	}
	cmd.Bucket = &metapb.BucketRef{Name: b.Name, Id: b.Id, Revision: b.Revision}
	return d.setQuota(cmd)
}

func (d *Draft) setQuota(cmd *metapb.SetQuota) error {
	_, err := d.dir.meta.Do(d.ctx, &metapb.Command{
		Caller: d.rules.Ref(), By: object.ActorOf(d.ctx), Op: &metapb.Command_SetQuota{SetQuota: cmd},
	})
	if errs.Is(err, errs.AccessDenied) { // The protocols would hide the coordinator's reason.
		return fail(AccessDenied, "%s", errs.Message(err))
	}
	return errs.Wrap("identity", err)
}

// usageAccount returns the canonical ID of the account that a usage request refers to, or "" for
// all accounts. Only the store's root may name an account or request all.
func (d *Draft) usageAccount(name string, all bool) (string, error) {
	if name == "" && !all {
		return d.ask.Who.CanonicalID, nil
	}
	if all {
		return "", d.refreshAndRequireRoot()
	}
	return d.switchToAnyAccount(name)
}

package identity

// This file finds the owners of access keys and their last use, across users and accounts.

import (
	"cmp"
	"slices"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// KeyOwner is the response to GetAccessKeyLastUsed.
type KeyOwner struct {
	UserName string // empty for the account's root user
	// These name the key's account, if that is not the caller's. Only the store's root finds such
	// keys.
	AccountId, AccountName string `json:",omitempty"`
	AccessKeyLastUsed      struct {
		LastUsedDate        Time   `json:",omitempty"` // absent if no use is recorded
		Region, ServiceName string // always N/A
	}
}

func getAccessKeyLastUsed(d *Draft, q *struct{ AccessKeyId string }) (any, error) {
	owner := new(KeyOwner)
	owner.AccessKeyLastUsed.Region, owner.AccessKeyLastUsed.ServiceName = "N/A", "N/A"
	if err := d.switchToAccountOfKey(q.AccessKeyId, owner); err != nil {
		return nil, err
	}
	keys, err := d.Keys(q.AccessKeyId)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		rows, err := d.ByID(key.Owner)
		if err != nil {
			return nil, err
		}
		if len(rows) == 1 && rows[0].Kind == object.KindUser {
			owner.UserName = rows[0].Name
		}
	}
	if err := d.May(d.ARN("user", "", owner.UserName)); err != nil {
		return nil, err
	}
	if len(keys) == 0 {
		return nil, d.missingKey(q.AccessKeyId)
	}
	key := keyOf(owner.UserName, keys[0])
	err = d.addLastUses(key)
	owner.AccessKeyLastUsed.LastUsedDate = key.LastUsedDate
	return owner, err
}

// switchToAccountOfKey redirects the Draft of the store's root to the account that has an access
// key, and names that account in owner. For other callers it does nothing.
func (d *Draft) switchToAccountOfKey(accessKey string, owner *KeyOwner) error {
	if !d.ask.Who.Operator() || accessKey == "" {
		return nil
	}
	a, err := d.dir.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_Caller{Caller: &metapb.CallerQuery{AccessKey: accessKey}}})
	if err != nil {
		return err
	}
	account := d.dir.settings.ByID(a.GetCaller().GetKey().GetAccount())
	if account == nil || account.CanonicalID == d.change.Account {
		return nil
	}
	owner.AccountId = account.AccountID
	owner.AccountName = cmp.Or(a.GetCaller().GetAccount().GetName(), account.DisplayName)
	_, err = d.switchToAnyAccount(account.AccountID)
	return err
}

// addLastUses sets LastUsedDate or NotUsedSince in each key.
func (d *Draft) addLastUses(keys ...*AccessKey) error {
	if d.dir.callers == nil {
		return nil
	}
	times, since, err := d.dir.callers.LastUses(d.ctx, each(keys, func(k *AccessKey) string { return k.AccessKeyId }))
	if err != nil || since == 0 {
		return err
	}
	for _, k := range keys {
		if k.LastUsedDate = Time(times[k.AccessKeyId]); k.LastUsedDate == 0 {
			k.NotUsedSince = max(Time(since), k.CreateDate)
		}
	}
	return nil
}

// OwnedKey is an access key in the response to ListAllAccessKeys.
type OwnedKey struct {
	AccessKey
	AccountId, AccountName string `json:",omitempty"`
	// Whether the key's user or account is disabled, so that the key does not work.
	OwnerDisabled bool `json:",omitempty"`
	// Whether the server's settings define the key, which then has no CreateDate.
	Configured bool `json:",omitempty"`
}

// listAllAccessKeysAction lists the access keys of the caller's account or, for the store's root,
// of all accounts. The first page also has the keys of the server's settings.
var listAllAccessKeysAction = newListing("ListAllAccessKeys", func(d *Draft, q *struct {
	Marker   string
	MaxItems int
}) (any, error) {
	after, n, err := (&Paging{Marker: q.Marker, MaxItems: q.MaxItems}).bounds()
	if err != nil {
		return nil, err
	}
	if _, err := d.ByID(d.change.Account); err != nil { // The read refreshes the caller's permissions.
		return nil, err
	}
	if err := d.May("*"); err != nil {
		return nil, err
	}
	rows, page, err := d.visibleKeyRows(after, n)
	if err != nil {
		return nil, err
	}
	keys, err := d.withOwners(rows)
	if err != nil {
		return nil, err
	}
	if after == "" {
		keys = append(keys, d.configuredKeys()...)
	}
	return struct {
		AccessKeyMetadata []*OwnedKey
		Page
	}{keys, page}, d.addLastUses(each(keys, func(k *OwnedKey) *AccessKey { return &k.AccessKey })...)
})

func (d *Draft) seesKeysOf(account string) bool {
	return d.ask.Who.Operator() || account == d.ask.Who.CanonicalID
}

// visibleKeyRows reads a page of the access keys that the caller may see, in sorted order.
func (d *Draft) visibleKeyRows(after string, n int) (rows []*metapb.AccessKeyRow, _ Page, _ error) {
	for more := true; more; {
		a, err := d.dir.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_Ring{Ring: &metapb.RingQuery{After: after, Limit: pageMax}}})
		if err != nil {
			return nil, Page{}, err
		}
		for _, row := range a.GetRing().GetSealed() {
			after = row.AccessKey
			if !d.seesKeysOf(row.Account) {
				continue
			}
			if len(rows) == n {
				return rows, Page{true, marker(rows[n-1].AccessKey)}, nil
			}
			rows = append(rows, row)
		}
		more = a.GetRing().GetTruncated()
	}
	return rows, Page{}, nil
}

func (d *Draft) withOwners(rows []*metapb.AccessKeyRow) ([]*OwnedKey, error) {
	keys, owners := []*OwnedKey{}, map[string]*metapb.CallerAnswer{}
	for _, row := range rows {
		if owners[row.Owner] == nil {
			a, err := d.dir.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_Caller{Caller: &metapb.CallerQuery{Id: row.Owner}}})
			if err != nil {
				return nil, err
			}
			if err := d.mayListKeysOf(a.GetCaller().GetCaller()); err != nil {
				return nil, err
			}
			owners[row.Owner] = a.GetCaller()
		}
		owner, account := owners[row.Owner], d.dir.settings.ByID(row.Account)
		key := &OwnedKey{AccessKey: *keyOf("", row), AccountName: owner.GetAccount().GetName()}
		if owner.GetCaller().GetKind() == object.KindUser {
			key.UserName = owner.Caller.Name
		}
		// The settings may no longer define the account, which disables it.
		key.OwnerDisabled = account == nil || owner.GetCaller().GetDisabled() || owner.GetAccount().GetDisabled()
		if account != nil {
			key.AccountId, key.AccountName = account.AccountID, cmp.Or(key.AccountName, account.DisplayName)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// mayListKeysOf authorizes the caller as for ListAccessKeys, so that what limits that action also
// limits the list of all keys.
func (d *Draft) mayListKeysOf(owner *metapb.IdentityRow) error {
	if owner == nil || d.ask.Who.Operator() {
		return nil
	}
	one := d.accountsDraft()
	one.action = "iam:ListAccessKeys"
	return one.authorizeRow(owner, d.arnOf(owner))
}

// configuredKeys returns the keys of the server's settings that the caller may see. Only an
// account's root sees its own, because the access key can be the name with which it signs in.
func (d *Draft) configuredKeys() (keys []*OwnedKey) {
	if x := d.ask.Who.Rights(); x != nil && !x.Root {
		return nil
	}
	for _, id := range slices.Sorted(slices.Values(d.dir.settings.AccessKeys())) {
		if account := d.dir.settings.ByKey(id); account != nil && d.seesKeysOf(account.CanonicalID) {
			key := AccessKey{AccessKeyId: id, Status: "Active"}
			keys = append(keys, &OwnedKey{AccessKey: key, AccountId: account.AccountID, AccountName: account.DisplayName, Configured: true})
		}
	}
	return keys
}

package identity

import (
	"context"
	"crypto/rand"
	"fmt"
	"math/big"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Account describes an account in API responses. An account is a tenant with its own users and
// buckets.
type Account struct {
	AccountName string
	AccountId   string
	CanonicalId string
	CreateDate  Time
	Status      string `json:",omitempty"` // Inactive if the account is suspended
}

func (d *Draft) accountOf(row *metapb.IdentityRow) *Account {
	a := &Account{
		AccountName: row.Name, AccountId: d.dir.settings.ByID(row.Id).AccountID, CanonicalId: row.Id, CreateDate: Time(row.CreatedMs),
	}
	if row.Disabled {
		a.Status = "Inactive"
	}
	return a
}

// requireRoot returns an AccessDenied error unless the caller is the store's root and no policy
// restricts its key. Other callers can manage only their own account.
func (d *Draft) requireRoot() error {
	if d.ask.Who.Operator() {
		return nil
	}
	return fail(AccessDenied, "User: %s is not authorized to perform: %s: it requires root credentials", d.ask.Who.ARN(), d.action)
}

// auditAccount records in the audit log which account the store's root is acting on.
func (d *Draft) auditAccount(canonicalID string) {
	if d.ask.Heard != nil {
		rootARN := "arn:aws:iam::" + d.dir.settings.ByID(canonicalID).AccountID + ":root"
		d.ask.Heard(iam.Action(d.action), rootARN, iam.Decision{Allowed: true, By: iam.ByOwner})
	}
}

// accountsDraft returns a Draft for reading the list of accounts, which itself belongs to no
// account.
func (d *Draft) accountsDraft() *Draft {
	return &Draft{dir: d.dir, ctx: d.ctx, ask: d.ask, action: d.action}
}

// HasAccount reports whether the store has an account with a 12-digit ID.
func (x *Directory) HasAccount(ctx context.Context, digits string) (bool, error) {
	id := x.settings.ByDigits(digits).CanonicalID
	if x.settings.Configured(id) != nil {
		return true, nil
	}
	q := &metapb.Query_Identities{Identities: &metapb.IdentitiesQuery{Ids: []string{id}}}
	a, err := x.meta.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: q})
	return len(a.GetIdentities().GetRows()) > 0, err
}

// switchToAccount finds an account by its name or 12-digit ID, and redirects the Draft's reads and
// changes to that account. Only the store's root may call it.
func (d *Draft) switchToAccount(name string) (*metapb.IdentityRow, error) {
	if err := d.requireRoot(); err != nil {
		return nil, err
	}
	row, err := d.accountsDraft().Named(object.KindAccount, name)
	if err == nil && row == nil && len(name) == 12 {
		var rows []*metapb.IdentityRow
		rows, err = d.accountsDraft().ByID(d.dir.settings.ByDigits(name).CanonicalID)
		if len(rows) == 1 && rows[0].Name != "" {
			row = rows[0]
		}
	}
	if err != nil {
		return nil, err
	}
	if row == nil {
		return nil, fail(NoSuchEntity, "The account with name %s cannot be found.", name)
	}
	d.auditAccount(row.Id)
	d.hasRead, d.change.Account = false, row.Id
	// Read the row again through d, so that the commit detects concurrent changes to the account.
	rows, err := d.ByID(row.Id)
	if err != nil {
		return nil, err
	}
	if len(rows) == 0 {
		return nil, errs.E("identity", errs.Conflict, "the account was removed by a concurrent request")
	}
	return rows[0], nil
}

// switchToAnyAccount is like switchToAccount, but also finds an account of the server's settings by
// its ID. It returns the canonical ID.
func (d *Draft) switchToAnyAccount(name string) (string, error) {
	if err := d.refreshAndRequireRoot(); err != nil {
		return "", err
	}
	if a := d.dir.settings.ByDigits(name); len(name) == 12 && d.dir.settings.Configured(a.CanonicalID) != nil {
		d.auditAccount(a.CanonicalID)
		d.hasRead, d.change.Account = false, a.CanonicalID
		return a.CanonicalID, nil
	}
	row, err := d.switchToAccount(name)
	return row.GetId(), err
}

// refuseSuspended fails if the account with a canonical ID is suspended.
func (d *Draft) refuseSuspended(id string) error {
	rows, err := d.accountsDraft().ByID(id)
	if len(rows) == 1 && rows[0].Disabled {
		return fail(AccessDenied, "The account is suspended.")
	}
	return err
}

var accountActions = []Verb{
	newAction("CreateAccount", func(d *Draft, q *struct{ AccountName string }) (any, error) {
		if err := d.requireRoot(); err != nil {
			return nil, err
		}
		if err := checkName("AccountName", q.AccountName, nameMax); err != nil {
			return nil, err
		}
		old, err := d.accountsDraft().Named(object.KindAccount, q.AccountName)
		if err != nil {
			return nil, err
		}
		if old != nil {
			return nil, fail(EntityAlreadyExists, "Account with name %s already exists.", old.Name)
		}
		n, err := rand.Int(rand.Reader, big.NewInt(1e12))
		if err != nil {
			return nil, err
		}
		account := d.dir.settings.ByDigits(fmt.Sprintf("%012d", n))
		if d.dir.settings.Configured(account.CanonicalID) != nil { // the random ID is taken (a chance of 1 in 10^12)
			return nil, fail(EntityAlreadyExists, "The generated account ID is already in use; try again.")
		}
		d.auditAccount(account.CanonicalID)
		d.hasRead, d.change = true, metapb.ChangeIdentity{Account: account.CanonicalID}
		row := &metapb.IdentityRow{Id: account.CanonicalID, Kind: object.KindAccount, Name: q.AccountName, CreatedMs: now()}
		key, err := d.newRootKey(row)
		return struct {
			Account   *Account
			AccessKey *AccessKey
		}{d.accountOf(row), key}, err
	}),
	newListing("ListAccounts", func(d *Draft, q *Paging) (any, error) {
		if err := d.refreshAndRequireRoot(); err != nil {
			return nil, err
		}
		rows, page, err := d.accountsDraft().list(object.KindAccount, q)
		return struct {
			Accounts []*Account
			Page
		}{each(rows, d.accountOf), page}, err
	}),
	// CreateAccountAccessKey creates a key for an account's root, to restore access when its other
	// keys are lost.
	newAction("CreateAccountAccessKey", func(d *Draft, q *struct{ AccountName string }) (any, error) {
		row, err := d.switchToAccount(q.AccountName)
		if err != nil {
			return nil, err
		}
		key, err := d.newRootKey(row)
		return struct{ AccessKey *AccessKey }{key}, err
	}),
	// UpdateAccountStatus suspends an account, or ends its suspension.
	newAction("UpdateAccountStatus", func(d *Draft, q *struct{ AccountName, Status string }) (any, error) {
		row, err := d.switchToAccount(q.AccountName)
		if err != nil {
			return nil, err
		}
		if q.Status != "Active" && q.Status != "Inactive" {
			return nil, fail(ValidationError, "Value %q at 'status' must be Active or Inactive.", q.Status)
		}
		if row.Disabled {
			row.SessionsFrom = d.index // The sessions from before the suspension do not return.
		}
		row.Disabled = q.Status == "Inactive"
		d.Put(row)
		return nil, nil
	}),
	newAction("DeleteAccount", func(d *Draft, q *struct{ AccountName string }) (any, error) {
		row, err := d.switchToAccount(q.AccountName)
		if err != nil {
			return nil, err
		}
		firstBucket := &metapb.ListBucketsQuery{Owner: row.Id, Limit: 1}
		a, err := d.dir.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_ListBuckets{ListBuckets: firstBucket}})
		if err != nil {
			return nil, err
		}
		if len(a.GetListBuckets().GetBuckets()) > 0 {
			return nil, fail(DeleteConflict, "The account %s has buckets, such as %s: delete them first.", row.Name, a.GetListBuckets().Buckets[0].Name)
		}
		for _, k := range []struct {
			number uint32
			noun   string
		}{
			{object.KindUser, "users"}, {object.KindGroup, "groups"}, {object.KindRole, "roles"},
			{object.KindPolicy, "policies"}, {object.KindProvider, "providers"},
		} {
			rows, _, err := d.Page(k.number, "", 1)
			if err != nil {
				return nil, err
			}
			if len(rows) > 0 {
				return nil, fail(DeleteConflict, "The account %s has %s, such as %s: delete them first.", row.Name, k.noun, rows[0].Name)
			}
		}
		// The account has no buckets, so no object needs its KMS keys.
		masters, more, err := d.Page(object.KindMaster, "", removeBatchMax)
		if err != nil {
			return nil, err
		}
		for _, key := range masters {
			d.Delete(key.Id)
		}
		d.runAgain = more
		if more {
			return nil, nil
		}
		for _, key := range row.AccessKeys {
			d.DeleteKey(key)
		}
		d.Delete(row.Id)
		return nil, nil
	}),
}

// newRootKey creates an access key for the root of an account, and returns it with its secret.
func (d *Draft) newRootKey(row *metapb.IdentityRow) (*AccessKey, error) {
	secret := iam.NewSecretKey()
	key, err := d.newKey(row, newID("AKIA"), secret)
	if err != nil {
		return nil, err
	}
	a := keyOf("", key)
	a.SecretAccessKey = secret
	return a, nil
}

// Package iam defines accounts and callers, and makes authorization decisions. It does no I/O.
//
// An [Account] identifies the caller of a request, [Rights] holds the caller's policies, and
// [Directory] indexes the users from the server's configuration. [Decide] combines the caller's
// policies with a bucket's [Rules] into a [Decision]. Start reading there, in decide.go. Package
// policy implements the policy language.
package iam

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"
)

// Account is the owner of buckets and objects, and also represents a caller within that account.
// Every configured user is a separate account.
type Account struct {
	AccessKey   string
	CanonicalID string // any string; by default 64 hexadecimal digits
	AccountID   string // 12 digits, for ARNs
	DisplayName string
	Email       string
	// Root marks the store's administrator, who has no special rights on the buckets of other
	// accounts.
	Root bool
	// ReadsEverything allows all reads, whatever the policies say. No account of a store has it, only
	// that of minikv repo serve, whose user knows the passphrase of the backup.
	ReadsEverything bool
	// Stored holds the rights of a user, role or key that is stored in the metadata. It is nil for a
	// configured user, which is the root of its own account.
	Stored *Stored
}

// ARN returns the ARN by which policies name the caller.
func (a *Account) ARN() string {
	if x := a.Rights(); x != nil && x.ARN != "" {
		return x.ARN
	}
	return "arn:aws:iam::" + a.AccountID + ":root"
}

// Owns reports whether the caller can own the objects that it writes. Anonymous callers and the
// server's own services cannot.
func (a *Account) Owns() bool { return a != Anonymous && a != LogService && a.CanonicalID != "" }

// User is a configured account with its secret key.
type User struct {
	Account
	SecretKey string
}

// Directory looks up the accounts of the configured users. It is safe for concurrent use.
type Directory struct{ current atomic.Pointer[index] }

type index struct {
	byKey map[string]User
	byID  map[string]*Account
	email map[string]*Account // by email address in lower case
}

// NewDirectory returns a Directory of users. If several have the same access key, the last one
// wins.
func NewDirectory(users []User) *Directory {
	d := new(Directory)
	d.Replace(users)
	return d
}

// Replace atomically replaces all users of the directory.
func (d *Directory) Replace(users []User) {
	x := &index{byKey: make(map[string]User, len(users)), byID: make(map[string]*Account, len(users)), email: make(map[string]*Account)}
	for _, u := range users {
		x.byKey[u.AccessKey] = u
		a := u.Account
		if x.byID[u.CanonicalID] == nil { // further users with this ID are additional keys of the account
			x.byID[u.CanonicalID] = &a
			if a.Email != "" {
				x.email[strings.ToLower(a.Email)] = &a
			}
		}
	}
	d.current.Store(x)
}

// Secret returns the secret key of a configured access key.
func (d *Directory) Secret(accessKey string) (string, bool) {
	u, ok := d.current.Load().byKey[accessKey]
	return u.SecretKey, ok
}

// ByKey returns the account of a configured access key, or nil if there is none.
func (d *Directory) ByKey(accessKey string) *Account {
	x := d.current.Load()
	u, ok := x.byKey[accessKey]
	if !ok {
		return nil
	}
	return x.byID[u.CanonicalID]
}

// ByID returns the account with a canonical ID, or nil if the ID is neither configured nor has the
// form of a stored account's ID. It does not check that a stored account exists.
func (d *Directory) ByID(canonicalID string) *Account {
	if a := d.current.Load().byID[canonicalID]; a != nil {
		return a
	}
	return storedAccount(canonicalID)
}

// Configured returns the configured account with a canonical ID, or nil if there is none.
func (d *Directory) Configured(canonicalID string) *Account {
	return d.current.Load().byID[canonicalID]
}

// ByDigits returns the configured account with a 12-digit account ID or, if there is none,
// StoredAccount(accountID).
func (d *Directory) ByDigits(accountID string) *Account {
	for _, a := range d.current.Load().byID {
		if a.AccountID == accountID {
			return a
		}
	}
	return StoredAccount(accountID)
}

// AccountIDs returns the 12-digit IDs of the configured accounts.
func (d *Directory) AccountIDs() (ids []string) {
	for _, a := range d.current.Load().byID {
		ids = append(ids, a.AccountID)
	}
	return ids
}

// AccessKeys returns the configured access keys, in no order.
func (d *Directory) AccessKeys() []string { return slices.Collect(maps.Keys(d.current.Load().byKey)) }

// ByEmail returns the configured account with an email address, or nil if there is none.
func (d *Directory) ByEmail(address string) *Account {
	return d.current.Load().email[strings.ToLower(address)]
}

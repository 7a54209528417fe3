// Package iam defines accounts and their access keys, and makes authorization decisions. Pure.
package iam

import (
	"strings"
	"sync/atomic"
)

// Account owns buckets and objects. Every configured user is an account of its own.
type Account struct {
	AccessKey   string
	CanonicalID string // any string; by default 64 hexadecimal digits
	AccountID   string // 12 digits, for ARNs
	DisplayName string
	Email       string
	Root        bool // the operator; no special rights on others' buckets
	// Stored is what the metadata says of a user, role or key in the account; nil: it is one of the
	// settings, which is the root of an account of its own.
	Stored *Stored
}

// ARN names the caller in policies.
func (a *Account) ARN() string {
	if x := a.Rights(); x != nil && x.ARN != "" {
		return x.ARN
	}
	return "arn:aws:iam::" + a.AccountID + ":root"
}

// Owns says whether the account can own what it writes: who has not signed and the
// server's own services can't.
func (a *Account) Owns() bool { return a != Anonymous && a != LogService && a.CanonicalID != "" }

// User is an account with its secret, as configured.
type User struct {
	Account
	SecretKey string
}

// Directory finds accounts. Safe for concurrent use.
type Directory struct{ current atomic.Pointer[index] }

type index struct {
	byKey map[string]User
	byID  map[string]*Account
	email map[string]*Account // in lower case
}

// NewDirectory indexes users; later ones with the same access key win.
func NewDirectory(users []User) *Directory {
	d := new(Directory)
	d.Replace(users)
	return d
}

// Replace puts others in the place of all users.
func (d *Directory) Replace(users []User) {
	x := &index{byKey: make(map[string]User, len(users)), byID: make(map[string]*Account, len(users)), email: make(map[string]*Account)}
	for _, u := range users {
		x.byKey[u.AccessKey] = u
		a := u.Account
		if x.byID[u.CanonicalID] == nil { // else it is another key of the account
			x.byID[u.CanonicalID] = &a
			if a.Email != "" {
				x.email[strings.ToLower(a.Email)] = &a
			}
		}
	}
	d.current.Store(x)
}

// Secret gives the secret of an access key.
func (d *Directory) Secret(accessKey string) (string, bool) {
	u, ok := d.current.Load().byKey[accessKey]
	return u.SecretKey, ok
}

// ByKey gives the account of an access key, nil if there is none.
func (d *Directory) ByKey(accessKey string) *Account {
	x := d.current.Load()
	u, ok := x.byKey[accessKey]
	if !ok {
		return nil
	}
	return x.byID[u.CanonicalID]
}

// ByID gives the account with a canonical id, nil if there is none.
func (d *Directory) ByID(canonicalID string) *Account {
	if a := d.current.Load().byID[canonicalID]; a != nil {
		return a
	}
	return storedAccount(canonicalID)
}

// Configured gives the account of the settings with a canonical id, nil if there is none.
func (d *Directory) Configured(canonicalID string) *Account {
	return d.current.Load().byID[canonicalID]
}

// ByDigits gives the account with an id of 12 digits: one of the settings, or as the metadata would
// have it.
func (d *Directory) ByDigits(accountID string) *Account {
	for _, a := range d.current.Load().byID {
		if a.AccountID == accountID {
			return a
		}
	}
	return StoredAccount(accountID)
}

// ByEmail gives the account with an address, nil if there is none.
func (d *Directory) ByEmail(address string) *Account {
	return d.current.Load().email[strings.ToLower(address)]
}

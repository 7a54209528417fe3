package identity

import (
	"crypto/rand"
	"slices"
	"strings"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/proto/metapb"
)

// accessKeysMax is the maximum number of access keys of a user.
const accessKeysMax = 100

// AccessKey describes an access key in API responses.
type AccessKey struct {
	UserName        string `json:",omitempty"` // absent for the account's root user
	AccessKeyId     string
	Status          string
	SecretAccessKey string   `json:",omitempty"` // returned only when the key is created
	CreateDate      Time     `json:",omitempty"`
	Expiration      Time     `json:",omitempty"` // absent if the key never expires
	PolicyDocument  Document `json:",omitempty"` // the policy that restricts the key
	Description     string   `json:",omitempty"`
	// The last use, which can lag by an hour; only in listings.
	LastUsedDate Time `json:",omitempty"`
	// In listings, for a key without LastUsedDate, the time since which uses would have been recorded.
	// It is absent below format level 25.
	NotUsedSince Time `json:",omitempty"`
}

func keyOf(user string, row *metapb.AccessKeyRow) *AccessKey {
	status := "Active"
	if row.Disabled {
		status = "Inactive"
	}
	return &AccessKey{UserName: user, AccessKeyId: row.AccessKey, Status: status, CreateDate: Time(row.CreatedMs),
		Expiration: Time(row.ExpiresMs), PolicyDocument: Document(row.Policy), Description: row.Description}
}

type keyRequest struct {
	UserName, AccessKeyId, Status string
	AccountName                   string // a minikv extension, with which the store's root names another account
}

// findAccessKey finds the user and the access key that a request names, and authorizes the action
// on the user.
func (d *Draft) findAccessKey(q *keyRequest) (user *metapb.IdentityRow, key *metapb.AccessKeyRow, err error) {
	if q.AccountName != "" {
		if _, err := d.switchToAnyAccount(q.AccountName); err != nil {
			return nil, nil, err
		}
	}
	if user, err = d.findOrSelf(q.UserName); err != nil {
		return nil, nil, err
	}
	if slices.Contains(user.AccessKeys, q.AccessKeyId) {
		keys, err := d.Keys(q.AccessKeyId)
		if err != nil {
			return nil, nil, err
		}
		if len(keys) == 1 {
			return user, keys[0], nil
		}
	}
	return nil, nil, d.missingKey(q.AccessKeyId)
}

// newKey adds an access key to a user or an account's root. The key ring encrypts the secret.
func (d *Draft) newKey(user *metapb.IdentityRow, id, secret string) (*metapb.AccessKeyRow, error) {
	if len(user.AccessKeys) >= accessKeysMax {
		return nil, fail(LimitExceeded, "Cannot exceed quota for AccessKeysPerUser: %d", accessKeysMax)
	}
	if user.Ldap.GetMissing() {
		return nil, fail(NoSuchEntity, "%s is no longer in the LDAP directory.", user.Ldap.Dn)
	}
	sealed, err := d.dir.ring.SealStored(d.ctx, credcache.SecretPurpose(id), []byte(secret))
	if err != nil {
		return nil, err
	}
	key := &metapb.AccessKeyRow{AccessKey: id, Owner: user.Id, Secret: sealed, CreatedMs: now()}
	user.AccessKeys = append(user.AccessKeys, id)
	d.Put(user)
	d.PutKey(key)
	return key, nil
}

var accessKeyActions = []Verb{
	// As minikv extensions, a key can have an expiration and a policy that restricts it.
	newAction("CreateAccessKey", func(d *Draft, q *struct {
		UserName, PolicyDocument string
		Description              string `size:"label"`
		DurationSeconds          int
	}) (any, error) {
		user, err := d.findOrSelf(q.UserName)
		if err != nil {
			return nil, err
		}
		if q.PolicyDocument != "" {
			if err := checkPolicy(q.PolicyDocument); err != nil {
				return nil, err
			}
		}
		if err := d.checkRestrictions(q.PolicyDocument); err != nil {
			return nil, err
		}
		if q.DurationSeconds < 0 {
			return nil, fail(ValidationError, "Value %d at 'durationSeconds' must be above 0.", q.DurationSeconds)
		}
		secret := iam.NewSecretKey()
		key, err := d.newKey(user, newID("AKIA"), secret)
		if err != nil {
			return nil, err
		}
		key.Policy, key.Description = q.PolicyDocument, q.Description
		if q.DurationSeconds > 0 {
			key.ExpiresMs = now() + int64(q.DurationSeconds)*1000
		}
		a := keyOf(user.Name, key)
		a.SecretAccessKey = secret
		return struct{ AccessKey *AccessKey }{a}, nil
	}),
	newListing("ListAccessKeys", func(d *Draft, q *struct {
		UserName string
		Paging
	}) (any, error) {
		user, err := d.findOrSelf(q.UserName)
		if err != nil {
			return nil, err
		}
		names, page, err := paginate(user.AccessKeys, func(s string) string { return s }, &q.Paging)
		if err != nil {
			return nil, err
		}
		rows, err := d.Keys(names...)
		if err != nil {
			return nil, err
		}
		keys := each(rows, func(k *metapb.AccessKeyRow) *AccessKey { return keyOf(user.Name, k) })
		return struct {
			AccessKeyMetadata []*AccessKey
			Page
		}{keys, page}, d.addLastUses(keys...)
	}),
	newAction("UpdateAccessKey", func(d *Draft, q *keyRequest) (any, error) {
		if q.Status != "Active" && q.Status != "Inactive" {
			return nil, fail(ValidationError, "Value %q at 'status' must be Active or Inactive.", q.Status)
		}
		_, key, err := d.findAccessKey(q)
		if err != nil {
			return nil, err
		}
		key.Disabled = q.Status == "Inactive"
		d.PutKey(key)
		return nil, nil
	}),
	newAction("DeleteAccessKey", func(d *Draft, q *keyRequest) (any, error) {
		user, key, err := d.findAccessKey(q)
		if err != nil {
			return nil, err
		}
		user.AccessKeys = without(user.AccessKeys, key.AccessKey)
		d.Put(user)
		d.DeleteKey(key.AccessKey)
		return nil, nil
	}),
	newAction("GetAccessKeyLastUsed", getAccessKeyLastUsed),
}

// missingKey returns the error for an access key without a row. Such a key may still work, and the
// message then must not suggest that it is gone.
func (d *Draft) missingKey(accessKey string) error {
	const missing = "The Access Key with id %s cannot be found"
	configured := d.dir.settings.ByKey(accessKey)
	switch {
	case configured != nil && (d.ask.Who.Operator() || configured.CanonicalID == d.ask.Who.CanonicalID):
		return fail(NoSuchEntity, "The Access Key with id %s is defined in the server's settings, and works until you replace it there.", accessKey)
	case strings.HasPrefix(accessKey, "ASIA"):
		return fail(NoSuchEntity, missing+". If it belongs to a session, it works until that ends, or until its key, user or account is disabled.", accessKey)
	}
	return fail(NoSuchEntity, missing+".", accessKey)
}

const idAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567" // 32 characters, so random bytes map to them uniformly

// newID returns prefix, which identifies the kind of the ID, followed by 16 random characters.
func newID(prefix string) string {
	b := make([]byte, 16)
	rand.Read(b) // rand.Read never fails
	for i := range b {
		b[i] = idAlphabet[b[i]%32]
	}
	return prefix + string(b)
}

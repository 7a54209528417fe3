package identity

import (
	"crypto/rand"
	"encoding/base64"
	"slices"

	"minikv/gateway/callers"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// accessKeysMax is how many keys a user has at most.
const accessKeysMax = 100

// AccessKey as answers have it.
type AccessKey struct {
	UserName        string `json:",omitempty"` // absent for the account's root user
	AccessKeyId     string
	Status          string
	SecretAccessKey string `json:",omitempty"` // returned only when the key is created
	CreateDate      Time
	Expiration      Time     `json:",omitempty"` // absent if the key never expires
	PolicyDocument  Document `json:",omitempty"` // the policy that restricts the key
	Description     string   `json:",omitempty"`
}

func keyOf(user string, row *metapb.AccessKeyRow) *AccessKey {
	status := "Active"
	if row.Disabled {
		status = "Inactive"
	}
	return &AccessKey{UserName: user, AccessKeyId: row.AccessKey, Status: status, CreateDate: Time(row.CreatedMs),
		Expiration: Time(row.ExpiresMs), PolicyDocument: Document(row.Policy), Description: row.Description}
}

type keyRequest struct{ UserName, AccessKeyId, Status string }

// findAccessKey finds a key of the user that a request names.
func (d *Draft) findAccessKey(q *keyRequest) (user *metapb.IdentityRow, key *metapb.AccessKeyRow, err error) {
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
	return nil, nil, fail(NoSuchEntity, "The Access Key with id %s cannot be found.", q.AccessKeyId)
}

// newKey makes a key of a user, with a secret.
func (d *Draft) newKey(user *metapb.IdentityRow, id, secret string) (*metapb.AccessKeyRow, error) {
	if len(user.AccessKeys) >= accessKeysMax {
		return nil, fail(LimitExceeded, "Cannot exceed quota for AccessKeysPerUser: %d", accessKeysMax)
	}
	sealed, err := d.dir.ring.SealStored(d.ctx, callers.SecretPurpose(id), []byte(secret))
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
	// Beyond what AWS has, a key may have a policy that limits it, and an end.
	newAction("CreateAccessKey", func(d *Draft, q *struct {
		UserName, PolicyDocument, Description string
		DurationSeconds                       int
	}) (any, error) {
		user, err := d.findOrSelf(q.UserName)
		if err == nil && q.PolicyDocument != "" {
			err = checkPolicy(q.PolicyDocument)
		}
		if err == nil && q.DurationSeconds < 0 {
			err = fail(ValidationError, "Value %d at 'durationSeconds' must be above 0.", q.DurationSeconds)
		}
		if err != nil {
			return nil, err
		}
		secret := newSecret()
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
	newAction("ListAccessKeys", func(d *Draft, q *struct {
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
		keys, err := d.Keys(names...)
		return struct {
			AccessKeyMetadata []*AccessKey
			Page
		}{each(keys, func(k *metapb.AccessKeyRow) *AccessKey { return keyOf(user.Name, k) }), page}, err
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
	// It is not noted when keys are used: the answer is that of a key that never was.
	newAction("GetAccessKeyLastUsed", func(d *Draft, q *struct{ AccessKeyId string }) (any, error) {
		keys, err := d.Keys(q.AccessKeyId)
		if err != nil {
			return nil, err
		}
		name := ""
		if len(keys) == 1 {
			owners, err := d.ByID(keys[0].Owner)
			if err != nil {
				return nil, err
			}
			for _, o := range owners {
				if o.Kind == object.KindUser { // else the account's root, who has no name
					name = o.Name
				}
			}
		}
		if err := d.May(d.ARN("user", "", name)); err != nil {
			return nil, err
		}
		if len(keys) == 0 {
			return nil, fail(NoSuchEntity, "The Access Key with id %s cannot be found.", q.AccessKeyId)
		}
		type used struct{ Region, ServiceName string }
		return struct {
			UserName          string
			AccessKeyLastUsed used
		}{name, used{"N/A", "N/A"}}, nil
	}),
}

const idAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567" // 32 letters: every byte maps evenly

// newID is a prefix that says of what, and 16 random letters.
func newID(prefix string) string {
	b := make([]byte, 16)
	rand.Read(b) // never fails
	for i := range b {
		b[i] = idAlphabet[b[i]%32]
	}
	return prefix + string(b)
}

// newSecret has 40 characters, without those that shells and URLs dislike.
func newSecret() string {
	for {
		b := make([]byte, 30)
		rand.Read(b)                                                   // never fails
		if s := base64.RawURLEncoding.EncodeToString(b); s[0] != '-' { // would look like a flag
			return s
		}
	}
}

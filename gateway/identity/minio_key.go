package identity

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// minioKey describes an access key in MinIO's admin API, which calls it a service account.
type minioKey struct {
	ParentUser    string `json:"parentUser"`
	AccountStatus string `json:"accountStatus"`
	ImpliedPolicy bool   `json:"impliedPolicy"` // true if no policy restricts the key
	Policy        string `json:"policy,omitempty"`
	AccessKey     string `json:"accessKey"`
	Name          string `json:"name,omitempty"`
	Description   string `json:"description,omitempty"`
	// Expiration is the Unix epoch if the key never expires. It is always present, because mc crashes
	// without it.
	Expiration Time `json:"expiration"`

	UserType     string            `json:"userType,omitempty"`
	UserProvider string            `json:"userProvider,omitempty"`
	LDAP         map[string]string `json:"ldapSpecificInfo,omitempty"`
}

func minioKeyOf(owner string, row *metapb.AccessKeyRow) *minioKey {
	k := &minioKey{
		ParentUser: owner, AccountStatus: on, ImpliedPolicy: row.Policy == "", AccessKey: row.AccessKey,
		Name: row.Name, Description: row.Description, Expiration: Time(row.ExpiresMs),
	}
	if row.Disabled {
		k.AccountStatus = off
	}
	return k
}

// ownerName returns the name under which MinIO's clients see the owner of access keys, which is a
// user or an account's root.
func (d *Draft) ownerName(row *metapb.IdentityRow) string {
	if row.Kind != object.KindAccount {
		return minioHolderName(row)
	}
	if a := d.dir.settings.Configured(row.Id); a != nil {
		return a.AccessKey
	}
	return cmp.Or(row.Name, "root")
}

// minioOwner finds the owner of access keys by name. An empty name, or the caller's own access key,
// means the caller.
func (d *Draft) minioOwner(name string) (*metapb.IdentityRow, error) {
	if name == "" || name == d.ask.Key {
		return d.self()
	}
	return d.minioUser(name)
}

// callerIsRoot reports whether the caller is its account's root. Only the root may see or change
// the root's keys.
func (d *Draft) callerIsRoot() bool {
	r := d.ask.Who.Rights()
	return r == nil || r.Root
}

// minioKey finds a service account and its owner, and authorizes the action on the owner. An access
// key that equals its user's name is the user's main key, and does not count as a service account.
func (d *Draft) minioKey(accessKey string) (*metapb.IdentityRow, *metapb.AccessKeyRow, error) {
	keys, err := d.Keys(accessKey)
	if err != nil {
		return nil, nil, err
	}
	var owner *metapb.IdentityRow
	arn := d.ARN("user", "", accessKey)
	if len(keys) == 1 {
		rows, err := d.ByID(keys[0].Owner)
		if err != nil {
			return nil, nil, err
		}
		for _, owner = range rows {
			arn = d.ARN("user", owner.Path, owner.Name)
		}
	}
	if err := d.authorizeRow(owner, arn); err != nil {
		return nil, nil, err
	}
	hiddenRootKey := owner != nil && owner.Kind == object.KindAccount && !d.callerIsRoot()
	if owner == nil || owner.Name == accessKey || hiddenRootKey {
		return nil, nil, fail(noMinIOKey, "There is no access key %s of a user.", accessKey)
	}
	return owner, keys[0], nil
}

// restrictionOf returns the normalized policy of a service account, or nil for the blank policy
// that MinIO stores when it imports an unrestricted key. A version or an empty list of statements
// makes a policy deny everything instead. An unknown element stays, so that the policy is refused.
func restrictionOf(policy json.RawMessage) json.RawMessage {
	var fields map[string]json.RawMessage
	if json.Unmarshal(policy, &fields) != nil {
		return policy
	}
	blank := map[string]string{"Version": `""`, "ID": `""`, "Statement": "null"}
	for name, value := range fields {
		if string(value) != blank[name] {
			return normalizeKnown(policy)
		}
	}
	return nil
}

// checkKeyPolicy rejects a service account's policy that MinIO would reject, or that would have a
// different meaning here.
func (d *Draft) checkKeyPolicy(policy json.RawMessage, earlier ...string) error {
	if len(policy) == 0 || string(policy) == "null" {
		return nil
	}
	if err := d.checkForMinIO(policy, earlier...); err != nil {
		return err
	}
	return checkTranslatable(string(policy))
}

// setKeyOptions sets a key's policy, expiration, name and description. A nil or empty argument
// leaves that property unchanged. The policy is translated from MinIO's semantics.
func setKeyOptions(key *metapb.AccessKeyRow, policy json.RawMessage, expiration *time.Time, name, description string) error {
	if len(policy) > 0 && string(policy) != "null" {
		here, err := translateMinIOPolicy(string(policy))
		if err != nil {
			return err
		}
		key.Policy = here
	}
	if expiration != nil && !expiration.IsZero() && expiration.Unix() != 0 {
		if key.ExpiresMs = expiration.UnixMilli(); key.ExpiresMs <= now() {
			return fail(ValidationError, "The expiration of the access key is in the past: %s.", expiration.Format(time.RFC3339))
		}
	}
	key.Name, key.Description = cmp.Or(name, key.Name), cmp.Or(description, key.Description)
	return nil
}

type minioKeyRequest struct{ AccessKey, User string }

type minioNewKey struct {
	TargetUser, AccessKey, SecretKey string
	Name, Description                string `size:"label"`
	Policy                           json.RawMessage
	Expiration                       *time.Time
}

// minioAddKey creates a service account for the user that findOwner finds and authorizes.
func (d *Draft) minioAddKey(q *minioNewKey, findOwner ownerFinder) (any, error) {
	d.authorizeAs(opAddKey)
	id, secret := q.AccessKey, q.SecretKey
	if id == "" {
		id = newID("AKIA")
	}
	if secret == "" {
		secret = iam.NewSecretKey()
	}
	if err := checkChosenCredentials(id, secret); err != nil {
		return nil, err
	}
	q.Policy = restrictionOf(q.Policy)
	if err := d.checkKeyPolicy(q.Policy); err != nil {
		return nil, err
	}
	owner, err := findOwner(q.TargetUser)
	if err != nil {
		return nil, err
	}
	if err := d.checkKeyUnused(id); err != nil {
		return nil, err
	}
	key, err := d.newKey(owner, id, secret)
	if err != nil {
		return nil, err
	}
	if err := setKeyOptions(key, q.Policy, q.Expiration, q.Name, q.Description); err != nil {
		return nil, err
	}
	type credentials struct {
		AccessKey  string `json:"accessKey"`
		SecretKey  string `json:"secretKey"`
		Expiration Time   `json:"expiration"`
	}
	return struct {
		Credentials credentials `json:"credentials"`
	}{credentials{id, secret, Time(key.ExpiresMs)}}, nil
}

var minioKeyActions = []Verb{
	newAction("add-service-account", func(d *Draft, q *minioNewKey) (any, error) { return d.minioAddKey(q, d.minioOwner) }),
	newAction("update-service-account", func(d *Draft, q *struct {
		AccessKey, NewSecretKey, NewStatus string
		NewName, NewDescription            string `size:"label"`
		NewPolicy                          json.RawMessage
		NewExpiration                      *time.Time
	}) (any, error) {
		d.authorizeAs(opUpdateKey)
		_, key, err := d.minioKey(q.AccessKey)
		if err != nil {
			return nil, err
		}
		q.NewPolicy = normalizeKnown(q.NewPolicy)
		if err := d.checkKeyPolicy(q.NewPolicy, key.Policy); err != nil {
			return nil, err
		}
		if err := setKeyOptions(key, q.NewPolicy, q.NewExpiration, q.NewName, q.NewDescription); err != nil {
			return nil, err
		}
		switch q.NewStatus {
		case "":
		case on, off, enabled, disabled:
			key.Disabled = q.NewStatus == off || q.NewStatus == disabled
		default:
			return nil, fail(ValidationError, "The status of an access key is on or off, not %q.", q.NewStatus)
		}
		if q.NewSecretKey == "" {
			d.PutKey(key)
			return nil, nil
		}
		if err := checkChosenCredentials(key.AccessKey, q.NewSecretKey); err != nil {
			return nil, err
		}
		return nil, d.setSecret(key, q.NewSecretKey)
	}),
	newAction("delete-service-account", func(d *Draft, q *minioKeyRequest) (any, error) {
		d.authorizeAs(opRemoveKey)
		owner, key, err := d.minioKey(q.AccessKey)
		if err != nil {
			return nil, err
		}
		owner.AccessKeys = without(owner.AccessKeys, key.AccessKey)
		d.Put(owner)
		d.DeleteKey(key.AccessKey)
		return nil, nil
	}),
	newAction("info-service-account", minioKeyInfo),
	newAction("info-access-key", minioKeyInfo),
	newListing("list-service-accounts", func(d *Draft, q *minioKeyRequest) (any, error) {
		d.authorizeAs(opListKeys)
		owner, err := d.minioOwner(q.User)
		if err != nil {
			return nil, err
		}
		all, err := d.serviceAccounts(owner)
		return struct {
			Accounts []*minioKey `json:"accounts"`
		}{all[d.ownerName(owner)].Keys}, err
	}),
	newListing("list-access-keys-bulk", func(d *Draft, q *struct {
		Users    []string
		All      bool
		ListType string
	}) (any, error) {
		d.authorizeAs(opListKeys)
		owners, err := d.keyOwners(q.All, q.Users, d.minioOwner)
		if err != nil {
			return nil, err
		}
		return d.serviceAccounts(owners...)
	}),
}

// An ownerFinder finds the owner of access keys by name, and authorizes the action on it.
type ownerFinder func(name string) (*metapb.IdentityRow, error)

// keyOwners returns the owners whose access keys a request lists: all that the caller may see, the
// named ones, or else the caller.
func (d *Draft) keyOwners(all bool, names []string, findOwner ownerFinder) (owners []*metapb.IdentityRow, err error) {
	if !all {
		if len(names) == 0 {
			names = []string{""}
		}
		for _, name := range names {
			owner, err := findOwner(name)
			if err != nil {
				return nil, err
			}
			owners = append(owners, owner)
		}
		return owners, nil
	}
	owners, err = d.listUsersIfAllowed()
	if e, ok := errors.AsType[*Error](err); ok && e.Code == AccessDenied {
		// Only after exactly this message does mc ask for the caller's own keys instead.
		e.Message = "Access Denied."
	}
	if err != nil {
		return nil, err
	}
	owners = slices.DeleteFunc(owners, func(row *metapb.IdentityRow) bool { return d.denial("iam:ListAccessKeys", row).Denied })
	if !d.callerIsRoot() {
		return owners, nil
	}
	itself, err := d.ByID(d.change.Account)
	return append(itself, owners...), err
}

// listUsersIfAllowed reads all users of the account, and authorizes the action on them as a whole.
func (d *Draft) listUsersIfAllowed() ([]*metapb.IdentityRow, error) {
	rows, err := d.listAll(object.KindUser)
	if err != nil {
		return nil, err
	}
	if err := d.May(d.ARN("user", "", "")); err != nil {
		return nil, err
	}
	return rows, nil
}

func minioKeyInfo(d *Draft, q *minioKeyRequest) (any, error) {
	d.authorizeAs(opListKeys)
	owner, key, err := d.minioKey(q.AccessKey)
	if err != nil {
		return nil, err
	}
	k := minioKeyOf(d.ownerName(owner), key)
	k.Policy = key.Policy
	k.UserType, k.UserProvider = "Service Account", "builtin"
	if owner.Ldap != nil {
		k.UserProvider, k.LDAP = "ldap", map[string]string{"username": owner.Ldap.Login}
	}
	return k, nil
}

// minioKeys lists the service accounts of one owner. Sessions is always empty, because temporary
// credentials are not stored.
type minioKeys struct {
	Keys     []*minioKey `json:"serviceAccounts"`
	Sessions []*minioKey `json:"stsKeys"`
}

// serviceAccounts returns the service accounts of the given owners, keyed by owner name.
func (d *Draft) serviceAccounts(owners ...*metapb.IdentityRow) (map[string]minioKeys, error) {
	all := make(map[string]minioKeys, len(owners))
	names := make(map[string]string, len(owners)) // by the owner's ID
	var ids []string
	for _, owner := range owners {
		names[owner.Id] = d.ownerName(owner)
		all[names[owner.Id]] = minioKeys{Keys: []*minioKey{}, Sessions: []*minioKey{}}
		ids = append(ids, without(owner.AccessKeys, owner.Name)...)
	}
	for some := range slices.Chunk(ids, pageMax) {
		rows, err := d.Keys(some...)
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			of := all[names[row.Owner]]
			of.Keys = append(of.Keys, minioKeyOf(names[row.Owner], row))
			all[names[row.Owner]] = of
		}
	}
	return all, nil
}

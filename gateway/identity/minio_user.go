package identity

import (
	"slices"
	"strings"

	"minikv/gateway/auth/credcache"
	"minikv/internal/lazyregexp"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// chosenKeyPattern matches the access keys that clients may choose. It excludes slashes, commas and
// equals signs, which delimit the key in a signature.
var chosenKeyPattern = lazyregexp.New(`^[\w+.@!#$%&'()*:;?[\]^|~-]{3,64}$`)

const (
	chosenSecretMin = 8
	chosenSecretMax = 128
)

func checkChosenCredentials(key, secret string) error {
	switch {
	case !chosenKeyPattern.MatchString(key):
		return fail(ValidationError, "An access key has 3 to 64 characters: letters, digits and any of %s", "+.@_-!#$%&'()*:;?[]^|~")
	case len(secret) < chosenSecretMin || len(secret) > chosenSecretMax:
		return fail(ValidationError, "A secret key has %d to %d characters.", chosenSecretMin, chosenSecretMax)
	}
	return nil
}

// checkKeyUnused returns an error if the access key exists in any account.
func (d *Draft) checkKeyUnused(key string) error {
	taken := d.dir.settings.ByKey(key) != nil
	if !taken {
		a, err := d.dir.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_Caller{Caller: &metapb.CallerQuery{AccessKey: key}}})
		if err != nil {
			return err
		}
		taken = a.GetCaller().GetKey() != nil
	}
	if taken {
		return fail(EntityAlreadyExists, "The access key %s is taken.", key)
	}
	return nil
}

// setSecret replaces the secret of an access key.
func (d *Draft) setSecret(key *metapb.AccessKeyRow, secret string) error {
	sealed, err := d.dir.ring.SealStored(d.ctx, credcache.SecretPurpose(key.AccessKey), []byte(secret))
	if err != nil {
		return err
	}
	key.Secret, key.Imported = sealed, "" // without a stamp, minikv import leaves the key alone
	d.PutKey(key)
	return nil
}

// minioUser describes a user in MinIO's admin API, where a user's name is also its access key.
type minioUser struct {
	PolicyName string   `json:"policyName,omitempty"`
	Status     string   `json:"status"`
	MemberOf   []string `json:"memberOf,omitempty"`
	UpdatedAt  Time     `json:"updatedAt"`
}

func minioUserOf(row *metapb.IdentityRow, policies map[string]*shownPolicy, groups map[string]string) *minioUser {
	u := &minioUser{PolicyName: strings.Join(policyNames(row, policies), ","), Status: stateOf(row), UpdatedAt: Time(row.CreatedMs)}
	for _, id := range row.Groups {
		u.MemberOf = append(u.MemberOf, groups[id])
	}
	slices.Sort(u.MemberOf)
	return u
}

type minioUserRequest struct{ AccessKey, SecretKey, Status string }

func (d *Draft) minioUser(name string) (*metapb.IdentityRow, error) {
	if name == "" {
		return nil, fail(ValidationError, "The name of the user is missing.")
	}
	row, err := d.find(users, name)
	return row, mapNotFound(err, noMinIOUser)
}

var minioUserActions = []Verb{
	// add-user creates a user, or replaces the secret key and the status of an existing one.
	newAction("add-user", func(d *Draft, q *minioUserRequest) (any, error) {
		d.authorizeAs(opAddUser)
		if err := checkChosenCredentials(q.AccessKey, q.SecretKey); err != nil {
			return nil, err
		}
		row, err := d.Named(object.KindUser, q.AccessKey)
		if err != nil {
			return nil, err
		}
		exists := row != nil
		if !exists {
			row, err = d.create(users, q.AccessKey, "", "", nil)
		} else if err = d.authorizeRow(row, d.ARN("user", row.Path, row.Name)); err == nil && row.Name != q.AccessKey {
			err = fail(EntityAlreadyExists, "The user %s already exists; user names are case-insensitive.", row.Name)
		}
		if err != nil {
			return nil, err
		}
		if exists && row.Disabled != (q.Status == disabled) {
			if err := d.authorizeAlso(userStatusOp(!row.Disabled), row); err != nil {
				return nil, err
			}
		}
		row.Disabled = q.Status == disabled
		if slices.Contains(row.AccessKeys, q.AccessKey) {
			if err := d.checkNotDenied("iam:UpdateAccessKey", row); err != nil {
				return nil, err
			}
			keys, err := d.Keys(q.AccessKey)
			if err != nil || len(keys) == 0 {
				return nil, err
			}
			d.Put(row)
			return nil, d.setSecret(keys[0], q.SecretKey)
		}
		if err := d.checkKeyUnused(q.AccessKey); err != nil {
			return nil, err
		}
		_, err = d.newKey(row, q.AccessKey, q.SecretKey)
		return nil, err
	}),
	newAction("remove-user", func(d *Draft, q *minioUserRequest) (any, error) {
		d.authorizeAs(opRemoveUser)
		row, err := d.minioUser(q.AccessKey)
		if err != nil {
			return nil, err
		}
		return nil, d.remove(row, true)
	}),
	newAction("set-user-status", func(d *Draft, q *minioUserRequest) (any, error) {
		switch q.Status {
		case enabled:
			d.authorizeAs(opEnableUser)
		case disabled:
			d.authorizeAs(opDisableUser)
		default:
			return nil, fail(ValidationError, "The status of a user is enabled or disabled, not %q.", q.Status)
		}
		row, err := d.minioUser(q.AccessKey)
		if err != nil {
			return nil, err
		}
		return nil, d.setUserDisabled(row, q.Status == disabled)
	}),
	newAction("user-info", func(d *Draft, q *minioUserRequest) (any, error) {
		d.authorizeAs(opGetUser)
		row, err := d.minioUser(q.AccessKey)
		if err != nil {
			return nil, err
		}
		policies, err := d.minioPolicies()
		if err != nil {
			return nil, err
		}
		in, err := d.ByID(row.Groups...)
		return minioUserOf(row, policies, namesOf(in)), err
	}),
	newListing("list-users", func(d *Draft, _ *struct{}) (any, error) {
		d.authorizeAs(opListUsers)
		rows, err := d.listAll(object.KindUser)
		if err != nil {
			return nil, err
		}
		if err := d.May(d.ARN("user", "", "")); err != nil {
			return nil, err
		}
		policies, err := d.minioPolicies()
		if err != nil {
			return nil, err
		}
		in, err := d.listAll(object.KindGroup)
		all, names := make(map[string]*minioUser, len(rows)), namesOf(in)
		for _, row := range rows {
			all[row.Name] = minioUserOf(row, policies, names)
		}
		return all, err
	}),
}

// namesOf maps the IDs of rows to their names.
func namesOf(rows []*metapb.IdentityRow) map[string]string {
	m := make(map[string]string, len(rows))
	for _, row := range rows {
		m[row.Id] = row.Name
	}
	return m
}

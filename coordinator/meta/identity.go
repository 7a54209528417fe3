package meta

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Limits of identities.
const (
	identityIDMax    = 256
	identityNameMax  = 512
	identityBytesMax = 512 << 10 // size of one row
	identityRowsMax  = 300       // rows that one command changes
)

// changeIdentity stores the changes that a gateway has made to the identities and access keys of an
// account. Authorization and the meaning of policies are left to the gateway. The state machine
// checks the form of the rows, and that the account has not changed since the gateway read it.
func (t *txn) changeIdentity(op *metapb.ChangeIdentity, res *metapb.Result) error {
	if err := t.announceLevel(); err != nil {
		return err
	}
	if op.Account == "" || len(op.Account) > identityIDMax {
		return refuse(errs.Invalid, "an account's id has 1 to %d bytes", identityIDMax)
	}
	if len(op.Put)+len(op.Delete)+len(op.PutKeys)+len(op.DeleteKeys) > identityRowsMax {
		return refuse(errs.LimitExceeded, "at most %d identities and keys change at once", identityRowsMax)
	}
	changed := new(metapb.ChangedRow)
	if _, err := t.load(changedKey(op.Account), changed); err != nil {
		return err
	}
	if changed.Any != op.Any {
		return refuse(errs.Conflict, "the account was changed by another request")
	}
	c := identityChange{t: t, account: op.Account, rulesChanged: map[string]bool{}}
	if err := c.apply(op); err != nil {
		return err
	}
	if c.rulesChanged[op.Account] {
		changed.Rules = t.index
	}
	changed.Any = t.index
	for id := range c.rulesChanged {
		if id == op.Account {
			continue
		}
		if err := t.store(changedKey(id), &metapb.ChangedRow{Rules: t.index}); err != nil {
			return err
		}
	}
	res.Value = &metapb.Result_Changed{Changed: changed}
	if err := t.store(changedKey(op.Account), changed); err != nil {
		return err
	}
	cluster := t.clusterForUpdate()
	cluster.IdentityIndex = t.index
	return t.setCluster(cluster)
}

// identityChange holds the state of one ChangeIdentity command.
type identityChange struct {
	t       *txn
	account string
	// rulesChanged has the IDs of the callers whose permissions have changed. The account's ID stands
	// for all of its callers.
	rulesChanged map[string]bool
}

func (c *identityChange) apply(op *metapb.ChangeIdentity) error {
	for _, id := range op.Delete {
		if err := c.remove(id); err != nil {
			return err
		}
	}
	for _, row := range op.Put {
		if err := c.put(row); err != nil {
			return err
		}
	}
	for _, key := range op.DeleteKeys {
		if err := c.removeKey(key); err != nil {
			return err
		}
	}
	for _, row := range op.PutKeys {
		if err := c.putKey(row); err != nil {
			return err
		}
	}
	return nil
}

// noteRulesChanged records whose permissions a changed or removed row affects. The row of a user or
// role affects only that caller. Any other row may affect the whole account, unless only its
// members have changed, because the members' own rows change too.
func (c *identityChange) noteRulesChanged(row, old *metapb.IdentityRow) {
	if old != nil && row.Kind != object.KindUser && row.Kind != object.KindRole {
		same := proto.CloneOf(old)
		same.Members = row.Members
		if proto.Equal(same, row) {
			return
		}
	}
	if row.Kind == object.KindUser || row.Kind == object.KindRole {
		c.rulesChanged[row.Id] = true
		return
	}
	c.rulesChanged[c.account] = true
}

// put creates or replaces an identity of the account, and updates the indexes of names and
// memberships. An identity cannot change its kind, or take the name of another.
func (c *identityChange) put(row *metapb.IdentityRow) error {
	indexed := indexesMembers.at(c.t.m.cluster.GetLevel())
	if indexed {
		row.Members = nil
	}
	switch {
	case row.Id == "" || len(row.Id) > identityIDMax || len(row.Name) > identityNameMax:
		return refuse(errs.Invalid, "an identity needs an id, and its name has at most %d bytes", identityNameMax)
	case row.Kind < object.KindAccount || row.Kind > object.KindMaster:
		return refuse(errs.Invalid, "there is no kind %d of identities", row.Kind)
	case row.Account != c.account, row.Kind == object.KindAccount && row.Id != c.account:
		return refuse(errs.Invalid, "the identity is of another account")
	case proto.Size(row) > identityBytesMax:
		return refuse(errs.LimitExceeded, "an identity has at most %d bytes with its policies", identityBytesMax)
	}
	old, err := c.loadIdentity(row.Id)
	if err != nil {
		return err
	}
	if err := c.t.indexMemberships(row.Id, old, row); err != nil {
		return err
	}
	if old != nil {
		if indexed {
			row.Members = old.Members
		}
		if old.Kind != row.Kind {
			return refuse(errs.Conflict, "%s is of another kind", row.Id)
		}
		if old.Name != "" {
			c.t.remove(identityNameKey(old))
		}
		c.noteRulesChanged(row, old)
	} else if row.Kind == object.KindGroup && row.Ldap != nil {
		c.noteRulesChanged(row, nil) // an LDAP group can have members before it has a row
	}
	if row.Name != "" {
		at := identityNameKey(row)
		if v, found, err := c.t.Get(nil, at); err != nil {
			return err
		} else if found && string(v) != row.Id {
			return refuse(errs.Conflict, "the name %s is taken", row.Name)
		}
		c.t.put(at, []byte(row.Id))
	}
	if row.CreatedMs == 0 {
		row.CreatedMs = c.t.c.TimeMs
	}
	return c.t.store(identityKey(row.Id), row)
}

// loadIdentity returns the stored row of an identity, or nil if there is none. It refuses an
// identity of another account.
func (c *identityChange) loadIdentity(id string) (*metapb.IdentityRow, error) {
	row := new(metapb.IdentityRow)
	found, err := c.t.load(identityKey(id), row)
	if err != nil || !found {
		return nil, err
	}
	if row.Account != c.account {
		return nil, refuse(errs.Conflict, "%s is of another account", id)
	}
	return row, nil
}

func (c *identityChange) remove(id string) error {
	row, err := c.loadIdentity(id)
	if err != nil || row == nil {
		return err
	}
	if row.Kind == object.KindAccount {
		if err := c.endAccount(id); err != nil {
			return err
		}
	}
	if row.Name != "" {
		c.t.remove(identityNameKey(row))
	}
	c.t.remove(identityKey(id))
	c.noteRulesChanged(row, nil)
	return c.t.indexMemberships(id, row, nil)
}

// endAccount prepares the removal of an account. It refuses if the account owns a bucket, which may
// have been created after the gateway checked, because nobody could access that bucket afterward.
func (c *identityChange) endAccount(id string) error {
	err := scanTable(c.t.b, []byte{tableBuckets}, func(_, value []byte) (bool, error) {
		b := new(metapb.BucketRow)
		if err := decodeRow(value, b); err != nil {
			return false, err
		}
		if b.Owner == id {
			return false, refuse(errs.Conflict, "the account has bucket %q", b.Name)
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	if err := c.t.disownDeleted(id); err != nil {
		return err
	}
	if err := c.t.dropImposedQuotas(id); err != nil {
		return err
	}
	return c.t.dropUsage(accountUsageKey(id))
}

func (c *identityChange) loadKey(key string) (*metapb.AccessKeyRow, error) {
	row := new(metapb.AccessKeyRow)
	found, err := c.t.load(accessKeyKey(key), row)
	if err != nil || !found {
		return nil, err
	}
	if row.Account != c.account {
		return nil, refuse(errs.Conflict, "the access key %s is taken", key)
	}
	return row, nil
}

func (c *identityChange) putKey(row *metapb.AccessKeyRow) error {
	if row.AccessKey == "" || len(row.AccessKey) > identityIDMax || row.Owner == "" || row.Account != c.account {
		return refuse(errs.Invalid, "an access key needs a name and an owner in the account")
	}
	old, err := c.loadKey(row.AccessKey)
	if err != nil {
		return err
	}
	if old == nil || string(old.Secret) != string(row.Secret) {
		if err := c.t.checkSecretRingKey(row.Secret); err != nil {
			return err
		}
	}
	row.Since = c.t.index
	if old != nil {
		c.rulesChanged[old.Owner] = true
		if string(old.Secret) == string(row.Secret) && old.Owner == row.Owner {
			row.Since = old.Since
		}
	}
	if row.CreatedMs == 0 {
		row.CreatedMs = c.t.c.TimeMs
	}
	return c.t.store(accessKeyKey(row.AccessKey), row)
}

func (c *identityChange) removeKey(key string) error {
	row, err := c.loadKey(key)
	if err != nil || row == nil {
		return err
	}
	c.rulesChanged[row.Owner] = true
	c.t.remove(accessKeyKey(key))
	return c.t.forgetKeyUse(key)
}

// staleCaller reports whether a caller's permissions have changed since the state by which the
// gateway authorized the request.
func staleCaller(r getter, c *metapb.ClusterRow, caller *metapb.CallerRef) (bool, error) {
	if caller == nil || c.GetIdentityIndex() <= caller.Seen {
		return false, nil
	}
	if c.IdentityFloor > caller.Seen {
		return true, nil
	}
	for _, id := range []string{caller.Id, caller.Account} {
		row := new(metapb.ChangedRow)
		if _, err := load(r, changedKey(id), row); err != nil {
			return false, err
		}
		if row.Rules > caller.Seen {
			return true, nil
		}
	}
	return false, nil
}

func identityKey(id string) []byte   { return namedKey(tableIdentities, nil, id) }
func accessKeyKey(key string) []byte { return namedKey(tableAccessKeys, nil, key) }
func changedKey(id string) []byte    { return namedKey(tableChanged, nil, id) }

// identityNameKey returns the key of the row that maps an identity's name to its ID. The names of
// accounts are global, and all other names are scoped to their account.
func identityNameKey(row *metapb.IdentityRow) []byte {
	account := row.Account
	if row.Kind == object.KindAccount {
		account = ""
	}
	return identityNamed(account, row.Kind, row.Name)
}

func identityNamed(account string, kind uint32, name string) []byte {
	k := append(appendEscaped([]byte{tableIdentityNames}, account), byte(kind))
	return append(k, strings.ToLower(name)...)
}

package identity

import (
	"cmp"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// sourceHolder describes a user or group as it is at the source.
type sourceHolder struct {
	// If secret is empty, no access key with the user's name is imported.
	name, secret     string
	disabled         bool
	policies, groups []string
}

// A trait is a property of a user or group that the import copies. Its sync function sets the
// property of row to the source's value, and reports whether it had a different value.
type trait struct {
	difference        string // describes a mismatch in messages, such as "other groups"
	needsDependencies bool   // skip the trait if a required policy or group was not imported
	sync              func(i *importer, d *Draft, k kind, row *metapb.IdentityRow, want *sourceHolder) (differed bool, err error)
}

// traits lists the properties that are used to create, update and compare imported users and
// groups.
var traits = []trait{
	{"other policies", true, (*importer).syncPolicies},
	{"another status", false, func(_ *importer, _ *Draft, _ kind, row *metapb.IdentityRow, want *sourceHolder) (bool, error) {
		differed := row.Disabled != want.disabled
		row.Disabled = want.disabled
		return differed, nil
	}},
	{"other groups", true, (*importer).syncGroups},
	{"another secret key", false, (*importer).syncSecret},
}

func (i *importer) importUsers() error {
	in := map[string][]string{}
	for _, group := range slices.Sorted(maps.Keys(i.all.Groups)) {
		for _, user := range i.all.Groups[group].Members {
			in[user] = append(in[user], group)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(i.all.Users)) {
		user := i.all.Users[name]
		want := &sourceHolder{name: name, disabled: user.Status == disabled, policies: policyList(i.all.UserPolicies[name]), groups: in[name]}
		keyless := i.all.Own != nil && slices.Contains(i.all.Own.Keyless, name)
		if !keyless {
			want.secret, i.atSource[KindKey+" "+name] = user.SecretKey, true
		}
		err := i.importOne(KindUser, name, func(d *Draft) (Taken, error) {
			t, err := i.importHolder(d, users, want)
			if err == nil && t.Made && !keyless {
				err = checkChosenCredentials(name, want.secret)
			}
			return t, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// importHolder creates or updates a user or group with all its traits in one commit, so that a
// user's key is never valid without the user's policies. If it returns an error, nothing is
// committed.
func (i *importer) importHolder(d *Draft, k kind, want *sourceHolder) (t Taken, err error) {
	dependencyErr := i.checkDependencies(want)
	row, err := d.Named(k.number, want.name)
	if err != nil {
		return t, err
	}
	owned := false // whether the import may overwrite the row
	switch {
	case row == nil:
		t.Made = true
		if dependencyErr != nil {
			return t, dependencyErr
		}
		if err := i.mayCreate(k.arnKind(), want.name); err != nil {
			return t, err
		}
		if row, err = d.create(k, want.name, "", "", nil); err != nil {
			return t, err
		}
		owned = true
	case i.owns(row) && row.Name == want.name:
		if owned, err = i.ownsSecret(d, row); err != nil {
			return t, err
		}
	}
	if !owned && dependencyErr != nil {
		return t, dependencyErr
	}
	// A policy or group is missing. Report that, but still update the status and the secret key.
	if e := (*Error)(nil); errors.As(dependencyErr, &e) {
		t.Why = e.Message
	}
	for _, trait := range traits {
		if trait.needsDependencies && dependencyErr != nil {
			continue
		}
		differed, err := trait.sync(i, d, k, row, want)
		if differed && !owned {
			err = errDiffers(k.arnKind(), row.Name, trait.difference)
		}
		if err != nil {
			return t, err
		}
		if differed && !t.Made {
			t.Updated = true
		}
	}
	if t.Made || t.Updated {
		row.Imported = i.stampOf(row)
		d.Put(row)
	}
	return t, nil
}

// checkDependencies returns an error if the import of a policy or group of want has failed.
func (i *importer) checkDependencies(want *sourceHolder) error {
	if err := i.checkImported(KindPolicy, want.policies); err != nil {
		return err
	}
	return i.checkImported(KindGroup, want.groups)
}

// ownsSecret reports whether the access key with the user's name is absent, or unchanged since it
// was imported.
func (i *importer) ownsSecret(d *Draft, row *metapb.IdentityRow) (bool, error) {
	if !slices.Contains(row.AccessKeys, row.Name) {
		return true, nil
	}
	keys, err := d.Keys(row.Name)
	return len(keys) == 1 && i.ownsKey(keys[0]), err
}

func (i *importer) syncPolicies(d *Draft, k kind, row *metapb.IdentityRow, want *sourceHolder) (bool, error) {
	var arns, ids []string
	for _, name := range want.policies {
		if i.policies[name] == "" { // the policy has no equivalent here, or did not exist at the source
			continue
		}
		_, id, err := d.findAttachable(i.policies[name])
		if err != nil {
			return false, err
		}
		arns, ids = append(arns, i.policies[name]), append(ids, id)
	}
	if slices.Equal(slices.Compact(sorted(ids)), sorted(row.Attached)) {
		return len(row.Inline) > 0, nil // MinIO has no inline policies, so these were added locally
	}
	return true, d.setPolicies(k, row, arns)
}

func (i *importer) syncGroups(d *Draft, _ kind, row *metapb.IdentityRow, want *sourceHolder) (differed bool, err error) {
	has, err := d.ByID(row.Groups...)
	if err != nil {
		return false, err
	}
	for _, group := range has {
		if !slices.Contains(want.groups, group.Name) {
			d.removeFromGroup(group, row)
			differed = true
		}
	}
	for _, name := range want.groups {
		if slices.ContainsFunc(has, func(group *metapb.IdentityRow) bool { return group.Name == name }) {
			continue
		}
		group, err := d.Named(object.KindGroup, name)
		if err != nil {
			return true, err
		}
		if group == nil {
			return true, fail(NoSuchEntity, "The group %s is gone.", name)
		}
		if err := d.addToGroup(group, row); err != nil {
			return true, err
		}
		differed = true
	}
	return differed, nil
}

func (i *importer) syncSecret(d *Draft, _ kind, row *metapb.IdentityRow, want *sourceHolder) (bool, error) {
	if want.secret == "" {
		return false, nil
	}
	key, differs, err := i.compareKey(d, row, &metapb.AccessKeyRow{AccessKey: want.name}, want.secret)
	if err != nil || !differs {
		return false, err
	}
	return true, i.putKey(d, row, key, &metapb.AccessKeyRow{AccessKey: want.name}, want.secret)
}

// compareKey finds one of owner's access keys, and reports whether it is missing or differs from
// want and secret.
func (i *importer) compareKey(d *Draft, owner *metapb.IdentityRow, want *metapb.AccessKeyRow, secret string) (key *metapb.AccessKeyRow, differs bool, err error) {
	if !slices.Contains(owner.AccessKeys, want.AccessKey) {
		return nil, true, nil
	}
	keys, err := d.Keys(want.AccessKey)
	if err != nil || len(keys) == 0 {
		return nil, true, err
	}
	key = keys[0]
	sameSecret, err := d.hasSecret(key, secret)
	sameAccess := key.Disabled == want.Disabled && key.ExpiresMs == want.ExpiresMs && sameText(key.Policy, want.Policy)
	sameLabels := key.Name == want.Name && key.Description == want.Description
	return key, !sameSecret || !sameAccess || !sameLabels, err
}

// putKey creates or updates an access key so that it matches want and secret, and stamps it. key is
// the existing row, or nil.
func (i *importer) putKey(d *Draft, owner *metapb.IdentityRow, key, want *metapb.AccessKeyRow, secret string) error {
	if err := checkChosenCredentials(want.AccessKey, secret); err != nil {
		return err
	}
	key, err := d.putKeyWithSecret(owner, key, want.AccessKey, secret)
	if err != nil {
		return err
	}
	key.Disabled = want.Disabled
	key.ExpiresMs = want.ExpiresMs
	key.Policy = want.Policy
	key.Name, key.Description = want.Name, want.Description
	key.Imported = i.keyStampOf(key)
	return nil
}

// putKeyWithSecret adds the access key id with the given secret to the changes to commit, and
// returns its row. key is the existing row, or nil.
func (d *Draft) putKeyWithSecret(owner *metapb.IdentityRow, key *metapb.AccessKeyRow, id, secret string) (*metapb.AccessKeyRow, error) {
	if key == nil {
		if err := d.checkKeyUnused(id); err != nil {
			return nil, err
		}
		return d.newKey(owner, id, secret)
	}
	same, err := d.hasSecret(key, secret)
	if err != nil {
		return nil, err
	}
	if !same {
		return key, d.setSecret(key, secret)
	}
	d.PutKey(key)
	return key, nil
}

// hasSecret reports whether secret is the secret key of the access key.
func (d *Draft) hasSecret(key *metapb.AccessKeyRow, secret string) (bool, error) {
	has, err := d.dir.ring.Open(d.ctx, credcache.SecretPurpose(key.AccessKey), key.Secret)
	return err == nil && subtle.ConstantTimeCompare(has, []byte(secret)) == 1, err
}

// importKeys imports the service accounts of the source's users, and those of its root, which
// become keys of the local root. MinIO also exports the keys of former root users, although they no
// longer work there. importKey creates none of those, but updates the ones that it has created.
func (i *importer) importKeys() error {
	keys, root := map[string]minioadmin.ServiceAccount{}, i.root
	maps.Copy(keys, i.all.Keys)
	if own := i.all.Own; own != nil {
		maps.Copy(keys, own.Keys)
		root = own.Root
	}
	for _, id := range slices.Sorted(maps.Keys(keys)) {
		key := keys[id]
		_, ofUser := i.all.Users[key.Parent]
		if !ofUser && !isLDAPKey(key) && !hasOnlyMinIOClaims(key.Claims) {
			i.recordFailure(KindKey, id, "It belongs to "+key.Parent+", a user of OpenID Connect.")
			continue
		}
		if err := i.importOne(KindKey, id, func(d *Draft) (Taken, error) { return i.importKey(d, id, key, root) }); err != nil {
			return err
		}
	}
	return nil
}

func (i *importer) importKey(d *Draft, id string, from minioadmin.ServiceAccount, root string) (t Taken, err error) {
	var owner *metapb.IdentityRow
	ofFormerRoot := false
	dependencyErr := i.checkImported(KindUser, []string{from.Parent})
	if _, ofUser := i.all.Users[from.Parent]; ofUser {
		if owner, err = d.find(users, from.Parent); err != nil {
			err = cmp.Or(dependencyErr, err)
		}
	} else if isLDAPKey(from) {
		owner, dependencyErr, err = i.ldapKeyOwner(d, from.Parent)
	} else if owner, err = d.self(); err == nil && from.Parent != cmp.Or(root, d.ownerName(owner)) {
		ofFormerRoot = true
		dependencyErr = fail(InvalidInput, "It belongs to %s, which is neither a user nor root.", from.Parent)
	}
	if err != nil {
		return t, err
	}
	want := &metapb.AccessKeyRow{AccessKey: id, Disabled: from.Status == off || from.Status == disabled}
	if from.Expiration != nil && from.Expiration.Unix() > 0 {
		want.ExpiresMs = from.Expiration.UnixMilli()
	}
	from.SessionPolicy = restrictionOf(from.SessionPolicy)
	var policyErr error // set if the key's policy cannot be imported
	if p := string(from.SessionPolicy); i.all.Own == nil && p != "" && p != "null" {
		policyErr = checkTranslatable(p)
	}
	// The options are set even after policyErr, because an existing key is still compared with them.
	optionsErr := setKeyOptions(want, from.SessionPolicy, nil, from.Name, from.Description)
	policyErr = cmp.Or(policyErr, optionsErr)
	if i.all.Own != nil && want.Policy != "" {
		want.Policy = string(from.SessionPolicy)
	}
	key, differs, err := i.compareKey(d, owner, want, from.SecretKey)
	switch e := (*Error)(nil); {
	case err != nil:
		return t, err
	case key == nil && want.ExpiresMs != 0 && want.ExpiresMs <= now(): // the key has expired, so it is useless at the source too
		return t, nil
	case key == nil:
		t.Made = true
		if err := cmp.Or(dependencyErr, policyErr); err != nil {
			return t, err
		}
		err = i.mayCreate(KindKey, id)
	case !i.ownsKey(key) && differs:
		err = cmp.Or(policyErr, errDiffers(KindKey, id, "another secret key, status, policy, expiration or description"))
	case !i.ownsKey(key):
		return t, cmp.Or(dependencyErr, policyErr)
	// Keep the key's current policy, but still update its other properties, such as the status and the
	// secret.
	case errors.As(policyErr, &e):
		t.Why, want.Policy = e.Message, key.Policy
		_, t.Updated, err = i.compareKey(d, owner, want, from.SecretKey)
	default:
		t.Updated = differs
	}
	if ofFormerRoot && !want.Disabled && !t.Updated {
		t.Why = cmp.Or(t.Why, "It belongs to "+from.Parent+", which is not root's name any more, and works here as a key of root.")
	}
	changed := t.Made || t.Updated
	if err != nil || !changed {
		return t, err
	}
	owned := i.owns(owner)
	err = i.putKey(d, owner, key, want, from.SecretKey)
	if owned {
		owner.Imported = i.stampOf(owner)
	}
	return t, err
}

// hasOnlyMinIOClaims reports whether a service account has only the claims that MinIO itself sets.
// Further claims mean that its owner is a user of LDAP or OpenID Connect.
func hasOnlyMinIOClaims(claims map[string]any) bool {
	for name := range claims {
		if !slices.Contains([]string{"accessKey", "parent", "sa-policy", "sessionPolicy", "sessionPolicy-extracted", "exp"}, name) {
			return false
		}
	}
	return true
}

// minioBuiltinActions maps the names of MinIO's built-in policies to the actions that they allow.
var minioBuiltinActions = map[string]string{
	"consoleAdmin": "admin:* kms:* s3:*",
	"readwrite":    "s3:*",
	"writeonly":    "s3:PutObject",
	"readonly":     "s3:GetBucketLocation s3:GetObject",
	"diagnostics": "admin:BandwidthMonitor admin:ConsoleLog admin:OBDInfo admin:Profiling admin:Prometheus admin:ServerInfo " +
		"admin:ServerTrace admin:TopLocksInfo",
}

// builtinEquivalent returns the ARN of the built-in policy that can replace a policy of the source,
// or "" if there is none. known reports whether the policy is an unmodified built-in policy of
// MinIO or minikv.
func builtinEquivalent(name, text string) (arn string, known bool) {
	if own, ok := iam.Managed[builtinPrefix+name]; ok && sameText(own, text) {
		return builtinPrefix + name, true
	}
	if minioBuiltinActions[name] == "" || minioBuiltinActions[name] != actionsOf(text) {
		return "", false
	}
	if name == "readonly" { // the local readonly policy also allows listing, unlike MinIO's
		return "", true
	}
	return builtinARN(name), true
}

// actionsOf returns the sorted, space-separated actions of a policy that consists only of
// unconditional Allow statements on all buckets. For any other policy it returns "".
func actionsOf(text string) string {
	var p struct {
		Statement []struct {
			Effect                            string
			Action, Resource                  []string
			Condition, NotAction, NotResource json.RawMessage
		}
	}
	if json.Unmarshal([]byte(text), &p) != nil {
		return ""
	}
	var all []string
	for _, s := range p.Statement {
		restricted := len(s.Condition)+len(s.NotAction)+len(s.NotResource) > 0
		if s.Effect != "Allow" || restricted || slices.ContainsFunc(s.Resource, func(r string) bool { return r != "arn:aws:s3:::*" }) {
			return ""
		}
		all = append(all, s.Action...)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

package identity

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// ExportMinIO returns the account's users, groups, policies and access keys, including all secret
// keys, in MinIO's export format. Only the store's root may call it.
func (x *Directory) ExportMinIO(ctx context.Context, ask Ask) (*minioadmin.Identities, error) {
	ask.Decode = func(any) error { return nil }
	answer, err := x.run(ctx, newAction("export-iam", func(d *Draft, _ *struct{}) (any, error) {
		if err := d.refreshAndRequireRoot(); err != nil {
			return nil, err
		}
		if err := d.refuseTemporary(); err != nil {
			return nil, err
		}
		d.auditAccount(d.change.Account)
		return d.exportAll()
	}), MinIO+":export-iam", ask)
	if err != nil {
		return nil, err
	}
	return answer.(*minioadmin.Identities), nil
}

func (d *Draft) exportAll() (*minioadmin.Identities, error) {
	all := &minioadmin.Identities{
		Policies:      map[string]json.RawMessage{},
		Users:         map[string]minioadmin.User{},
		Groups:        map[string]minioadmin.Group{},
		Keys:          map[string]minioadmin.ServiceAccount{},
		UserPolicies:  map[string]minioadmin.Mapping{},
		GroupPolicies: map[string]minioadmin.Mapping{},
		OtherPolicies: map[string]minioadmin.Mapping{},
		Own:           &minioadmin.Own{Keys: map[string]minioadmin.ServiceAccount{}},
	}
	policies, err := d.minioPolicies()
	if err != nil {
		return nil, err
	}
	for id, p := range policies {
		if strings.HasPrefix(id, builtinPrefix) {
			continue
		}
		p.shown = strings.ReplaceAll(p.shown, ",", "_") // MinIO separates policy names with commas
		for all.Policies[p.shown] != nil {
			p.shown += "_"
		}
		text := minioText(p.IdentityRow)
		all.Policies[p.shown] = json.RawMessage(text)
		if text == credcache.DefaultVersion(p.IdentityRow).GetDocument() {
			all.Own.Written = append(all.Own.Written, p.shown)
		}
	}
	groups, err := d.listAll(object.KindGroup)
	if err != nil {
		return nil, err
	}
	of := map[string]string{}
	for _, g := range groups {
		if g.Ldap != nil {
			if !g.Disabled {
				exportPolicies(all, all.GroupPolicies, g, policies)
			}
			continue
		}
		of[g.Id] = g.Name
		all.Groups[g.Name] = minioadmin.Group{Version: 1, Status: stateOf(g), Members: []string{}, UpdatedAt: time.UnixMilli(g.CreatedMs).UTC()}
		exportPolicies(all, all.GroupPolicies, g, policies)
	}
	everyone, err := d.listAll(object.KindUser)
	if err != nil {
		return nil, err
	}
	owners, err := d.ByID(d.change.Account)
	if err != nil {
		return nil, err
	}
	if all.Own.Omitted, err = d.omissions(everyone); err != nil {
		return nil, err
	}
	for _, u := range everyone {
		if u.Ldap != nil {
			if err := d.exportLDAPUser(all, u, policies); err != nil {
				return nil, err
			}
			continue
		}
		owners = append(owners, u)
		all.Users[u.Name] = minioadmin.User{Status: stateOf(u)}
		exportPolicies(all, all.UserPolicies, u, policies)
		for _, id := range u.Groups {
			g := all.Groups[of[id]]
			g.Members = append(g.Members, u.Name)
			all.Groups[of[id]] = g
		}
	}
	for _, owner := range owners {
		if err := d.exportKeys(all, owner); err != nil {
			return nil, err
		}
		if owner.Kind != object.KindUser {
			all.Own.Root = d.ownerName(owner)
			continue
		}
		// MinIO requires a secret key for every user, so export a random one that is not stored anywhere.
		if u := all.Users[owner.Name]; u.SecretKey == "" {
			u.SecretKey = iam.NewSecretKey()
			all.Users[owner.Name] = u
			all.Own.Keyless = append(all.Own.Keyless, owner.Name)
		}
	}
	return all, nil
}

// omissions lists the parts of the account that MinIO's export format cannot represent.
func (d *Draft) omissions(everyone []*metapb.IdentityRow) (all []minioadmin.Omission, err error) {
	for _, u := range everyone {
		if len(u.Tags) > 0 || u.Path != "/" {
			all = append(all, minioadmin.Omission{Kind: KindUser, Name: u.Name, Why: "The tags and the path of a user are not copied."})
		}
		if u.Login != nil {
			all = append(all, minioadmin.Omission{Kind: KindUser, Name: u.Name, Why: "Passwords are never exported: set a new one."})
		}
	}
	for _, kind := range []uint32{object.KindRole, object.KindProvider} {
		rows, err := d.listAll(kind)
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			all = append(all, minioadmin.Omission{Kind: "role", Name: row.Name, Why: "Roles and identity providers are not copied."})
		}
	}
	return all, nil
}

// exportedBuiltins has the texts of built-in policies in a form that MinIO accepts. It rejects a
// whole archive for the resource "*", or for an action that it does not know.
var exportedBuiltins = map[string]string{
	"AdministratorAccess":    allowOnMinIO("admin:*", "kms:*", "s3:*"),
	"AmazonS3FullAccess":     allowOnMinIO("s3:*"),
	"AmazonS3ReadOnlyAccess": allowOnMinIO("s3:Get*", "s3:List*"),
	"writeonly":              allowOnMinIO("s3:PutObject"),
	"diagnostics":            allowOnMinIO("admin:ServerInfo"),
}

// allowOnMinIO returns a policy with a statement for each action.
func allowOnMinIO(actions ...string) string {
	statements := each(actions, func(action string) string {
		resource := ""
		if strings.HasPrefix(action, "s3:") {
			resource = `,"Resource":["arn:aws:s3:::*"]`
		}
		return `{"Effect":"Allow","Action":["` + action + `"]` + resource + `}`
	})
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

// exportPolicies records the policies of a user or group in the mapping to. MinIO has no inline
// policies, so each one is exported as a managed policy with a generated name.
func exportPolicies(all *minioadmin.Identities, to map[string]minioadmin.Mapping, who *metapb.IdentityRow, policies map[string]*shownPolicy) {
	var names []string
	for _, id := range who.Attached {
		p := policies[id]
		// A directory user gets the self-service policy again, and so does a user with a new password.
		automatic := id == iam.SelfService && (who.Ldap != nil || who.Login != nil)
		if p == nil || automatic {
			continue
		}
		name := p.shown
		// Export the text of a built-in policy that MinIO lacks, or that has a different meaning there.
		if own, ok := strings.CutPrefix(id, builtinPrefix); ok && (minioBuiltinActions[name] == "" || name == "readonly") {
			name = own
			text := cmp.Or(exportedBuiltins[own], iam.Managed[id])
			// The text must not replace that of a policy that hides the built-in one.
			for all.Policies[name] != nil && string(all.Policies[name]) != text {
				name += "-builtin"
			}
			all.Policies[name] = json.RawMessage(text)
		}
		names = append(names, name)
	}
	for _, p := range who.Inline {
		name := strings.NewReplacer(",", "_", "~", "-").Replace(who.Name + "-" + p.Name)
		for all.Policies[name] != nil {
			name += "-"
		}
		all.Policies[name] = json.RawMessage(p.Value)
		all.Own.Written = append(all.Own.Written, name)
		names = append(names, name)
	}
	if len(names) > 0 {
		created := time.UnixMilli(who.CreatedMs).UTC()
		to[minioHolderName(who)] = minioadmin.Mapping{Version: 1, Policy: strings.Join(names, ","), UpdatedAt: created}
	}
}

// exportKeys adds the access keys of a user or of the account's root to the export.
func (d *Draft) exportKeys(all *minioadmin.Identities, owner *metapb.IdentityRow) error {
	for some := range slices.Chunk(owner.AccessKeys, pageMax) {
		rows, err := d.Keys(some...)
		if err != nil {
			return err
		}
		for _, row := range rows {
			secret, err := d.dir.ring.Open(d.ctx, credcache.SecretPurpose(row.AccessKey), row.Secret)
			if err != nil {
				return err
			}
			key := serviceAccount(d.ownerName(owner), row, string(secret))
			if entry := owner.Ldap; entry != nil {
				key.Claims["ldapUser"] = entry.Dn
				key.Claims["ldapUsername"] = entry.Login
				key.Groups = each(entry.Groups, (*metapb.Pair).GetValue)
			}
			switch {
			case row.AccessKey != owner.Name || owner.Kind != object.KindUser:
				all.Keys[row.AccessKey] = key
			case row.Disabled || row.Policy != "" || row.ExpiresMs != 0:
				all.Own.Keys[row.AccessKey] = key
			default:
				u := all.Users[owner.Name]
				u.SecretKey = string(secret)
				all.Users[owner.Name] = u
			}
		}
	}
	return nil
}

func serviceAccount(parent string, row *metapb.AccessKeyRow, secret string) minioadmin.ServiceAccount {
	k := minioadmin.ServiceAccount{
		Parent: parent, AccessKey: row.AccessKey, SecretKey: secret, Status: on, Name: row.Name, Description: row.Description,
		Claims: map[string]any{"accessKey": row.AccessKey, "parent": parent, "sa-policy": "inherited-policy"},
	}
	if row.Disabled {
		k.Status = off
	}
	if row.Policy != "" {
		k.SessionPolicy, k.Claims["sa-policy"] = json.RawMessage(row.Policy), "embedded-policy"
	}
	if row.ExpiresMs != 0 {
		t := time.UnixMilli(row.ExpiresMs).UTC()
		k.Expiration = &t
	}
	return k
}

// exportLDAPUser adds a directory user to an export. MinIO's format has only a list of policies for
// such a user, so its local groups and its restrictions are exported as policies.
func (d *Draft) exportLDAPUser(all *minioadmin.Identities, user *metapb.IdentityRow, policies map[string]*shownPolicy) error {
	if hasLeft(user.Ldap) { // its DN may belong to another person by now
		omission := minioadmin.Omission{Kind: KindUser, Name: user.Name, Why: "The user is no longer in the LDAP directory."}
		all.Own.Omitted = append(all.Own.Omitted, omission)
		return nil
	}
	local, err := d.ByID(user.Groups...)
	if err != nil {
		return err
	}
	for _, group := range local {
		if !group.Disabled {
			user.Attached, user.Inline = append(user.Attached, group.Attached...), append(user.Inline, group.Inline...)
		}
	}
	if user.Disabled {
		user.Inline = append(user.Inline, &metapb.Pair{Name: "disabled", Value: denyPolicy("*")})
	}
	if !slices.Contains(user.Attached, iam.SelfService) {
		user.Inline = append(user.Inline, &metapb.Pair{Name: "no-access-keys", Value: denyPolicy(opAddKey.admin)})
	}
	exportPolicies(all, all.OtherPolicies, user, policies)
	return d.exportKeys(all, user)
}

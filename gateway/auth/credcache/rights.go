package credcache

import (
	"context"
	"slices"
	"strings"
	"sync"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// accountOf returns the account that an access key belongs to, which is either configured or
// described by row. It returns nil if the account was removed or disabled, which locks out all its
// callers.
func (c *Callers) accountOf(key *metapb.AccessKeyRow, row *metapb.IdentityRow) *iam.Account {
	if a := c.settings.Configured(key.Account); a != nil {
		account := *a
		account.Root = a.Root && key.Owner == key.Account && key.Policy == "" // only for an unrestricted key of the store's root itself
		return &account
	}
	if row == nil || row.Name == "" || row.Disabled {
		return nil
	}
	a := c.settings.ByID(row.Id)
	if a != nil {
		a.DisplayName = row.Name
	}
	return a
}

// rightsOf builds the rights of a user or an account's root from its metadata rows. It returns nil
// if the user was removed or disabled.
func (c *Callers) rightsOf(row *metapb.CallerAnswer, account *iam.Account, index uint64) *iam.Rights {
	key, who := row.Key, row.Caller
	r := &iam.Rights{CallerRules: object.NewCallerRules(key.GetOwner(), account.CanonicalID, index), KeyExpires: key.GetExpiresMs() != 0}
	if key.GetPolicy() != "" {
		r.Limits = append(r.Limits, c.policies.parse(key.Policy))
	}
	if key.GetOwner() == account.CanonicalID {
		r.Root, r.UserID = true, account.AccountID
		return r
	}
	if who == nil || who.Disabled || who.Kind != object.KindUser {
		return nil
	}
	r.ARN = iam.ARN(account.AccountID, "user", who.Path, who.Name)
	r.Name, r.UserID = who.Name, who.Id
	r.Tags = tagsOf(who)
	r.Policies = c.policiesOf(row)
	r.Said = map[string][]string{}
	// Self-service lets a user create access keys, so a key could escape its policy or expiry.
	// Keys that existed before the login profile attached that right do not gain it either.
	if key.GetPolicy() == "" && key.GetExpiresMs() == 0 && !slices.Contains(who.Login.GetEarlierKeys(), key.GetAccessKey()) {
		r.Said[iam.SelfServiceKey] = []string{who.Name}
	}
	if entry := who.Ldap; entry != nil {
		r.Said["ldap:user"], r.Said["ldap:username"] = []string{entry.Dn}, []string{entry.Login}
		for _, group := range entry.Groups {
			r.Said["ldap:groups"] = append(r.Said["ldap:groups"], group.Value)
		}
	}
	return r
}

// useLoginAsName gives a directory user its login as aws:username, as MinIO does. If a local user
// has that name, the directory user keeps its generated name, because it would otherwise get what
// policies grant to the local one.
func (c *Callers) useLoginAsName(ctx context.Context, s *store, user *metapb.IdentityRow, r *iam.Rights) error {
	login := user.GetLdap().GetLogin()
	if login == "" || c.settings.ByKey(login) != nil {
		return nil
	}
	a, err := s.meta.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_Identities{Identities: &metapb.IdentitiesQuery{
		Account: user.Account, Kind: object.KindUser, Name: login,
	}}})
	if err == nil && len(a.GetIdentities().GetRows()) == 0 {
		r.Name = login
	}
	return errs.Wrap("callers.Find", err)
}

// policiesOf returns the inline and attached policies of a caller and its groups.
func (c *Callers) policiesOf(row *metapb.CallerAnswer) (all []iam.Held) {
	for _, who := range append(slices.Clone(row.Groups), row.Caller) {
		if who.Disabled { // the policies of a disabled group do not apply
			continue
		}
		for _, p := range who.Inline {
			all = append(all, iam.Held{Name: who.Name + "/" + p.Name, Policy: c.policies.parse(p.Value)})
		}
		for _, id := range who.Attached {
			if text, name := managedPolicy(id, row.Policies); text != "" {
				all = append(all, iam.Held{Name: name, Policy: c.policies.parse(text)})
			}
		}
	}
	return all
}

// managedPolicy returns the JSON and the name of a managed policy, which is either built in or in
// rows. It returns empty strings if the policy is not found.
func managedPolicy(id string, rows []*metapb.IdentityRow) (text, name string) {
	if text, ok := iam.Managed[id]; ok {
		return text, id[strings.LastIndexByte(id, '/')+1:]
	}
	for _, row := range rows {
		if row.Id == id {
			return DefaultVersion(row).GetDocument(), row.Name
		}
	}
	return "", ""
}

// DefaultVersion returns the version of a managed policy that is in effect, or nil if the row has
// no such version.
func DefaultVersion(row *metapb.IdentityRow) *metapb.PolicyVersion {
	for _, v := range row.Versions {
		if v.Number == row.DefaultVersion {
			return v
		}
	}
	return nil
}

// SameTagKey reports whether two keys name the same tag of an identity or session. The comparison
// ignores case.
func SameTagKey(a, b string) bool { return strings.EqualFold(strings.ToLower(a), strings.ToLower(b)) }

func tagsOf(row *metapb.IdentityRow) map[string]string {
	if len(row.Tags) == 0 {
		return nil
	}
	m := make(map[string]string, len(row.Tags))
	for _, t := range row.Tags {
		m[t.Name] = t.Value
	}
	return m
}

// policyCache caches parsed policies by their text, because many callers share the same policies.
type policyCache struct {
	mu    sync.Mutex
	all   map[string]*policy.Policy
	bytes int
}

// policyCacheBytesMax limits the total text size of the cached policies. Their parsed form takes
// several times as much memory.
const policyCacheBytesMax = 8 << 20

// parse returns the parsed form of a stored policy. If the text cannot be parsed, it returns a
// policy that denies everything, because the text may contain a Deny.
func (t *policyCache) parse(text string) *policy.Policy {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.all[text]; p != nil {
		return p
	}
	p, err := policy.ParseIdentity([]byte(text))
	if err != nil {
		p = denyAll
	}
	if t.bytes += len(text); t.all == nil || int64(t.bytes) > memlimit.Cap(policyCacheBytesMax, 128) {
		t.all, t.bytes = make(map[string]*policy.Policy), len(text)
	}
	t.all[text] = p
	return p
}

var denyAll = func() *policy.Policy {
	p, err := policy.ParseIdentity([]byte(`{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}`))
	if err != nil {
		panic(err)
	}
	return p
}()

package identity

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"minikv/internal/client/ldap"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/minio/setupimport"
)

// Taken is the result of importing one policy, group, user or access key from a MinIO server. If
// only Kind and Name are set, nothing had to change.
type Taken struct {
	Kind string `json:"kind"` // policy, group, user or access key
	Name string `json:"name"`
	Made bool   `json:"made"`          // the import created the identity
	Why  string `json:"why,omitempty"` // why the identity is missing here or differs from the source

	Updated bool `json:"updated,omitempty"` // the identity was updated to match the source
	Removed bool `json:"removed,omitempty"` // the identity was deleted because the source deleted it
}

// An importer copies identities from a MinIO export into the account. It creates each identity
// completely or not at all, because a user that lacks one of its policies could do more or less
// than at the source. It updates only the rows that an import from the same source created and that
// have not been changed locally since.
type importer struct {
	dir *Directory
	ctx context.Context
	ask Ask
	all *minioadmin.Identities
	// root is the name of the root user at the source. If it is empty, the local root's name is
	// assumed.
	root string
	// source identifies the source server in the stamps of imported rows. If it is empty, rows get no
	// stamps, and existing rows are never updated.
	source string
	dryRun bool

	atSource map[string]bool // identities that the source has, keyed by kind and local name
	// created has the digests of the kind and name of all identities that imports from this source
	// have created. The value is true if the source still has the identity.
	created map[string]bool
	results []Taken
	// failures maps the kind and name of an identity to the reason why it is missing here or differs
	// from the source.
	failures map[string]string
	policies map[string]string // local ARN of each policy, keyed by its name at the source
}

// These are the values of Taken.Kind.
const (
	KindPolicy = "policy"
	KindGroup  = "group"
	KindUser   = "user"
	KindKey    = "access key"
)

// ImportMinIO creates the users (with their secret keys), groups, policies and access keys of a
// MinIO export. root is the name of the root user at the source, or "" if it is the same as here.
// Only the store's root may call it.
func (x *Directory) ImportMinIO(ctx context.Context, ask Ask, all *minioadmin.Identities, root string) ([]Taken, error) {
	return x.SyncMinIO(ctx, ask, all, SyncOptions{Root: root})
}

// SyncOptions configures SyncMinIO.
type SyncOptions struct {
	Root   string // name of the source's root user; see ImportMinIO
	Source string // identifies the source server; must not contain white space
	DryRun bool   // change nothing, and report each difference in Taken.Why
}

// SyncMinIO is like ImportMinIO, but also updates and removes the identities that earlier calls
// created from the same source.
func (x *Directory) SyncMinIO(ctx context.Context, ask Ask, all *minioadmin.Identities, o SyncOptions) ([]Taken, error) {
	ask.Decode = func(any) error { return nil }
	i := &importer{
		dir: x, ctx: ctx, ask: ask, all: all, root: o.Root, source: o.Source, dryRun: o.DryRun, results: []Taken{},
		failures: map[string]string{}, policies: map[string]string{}, atSource: map[string]bool{}, created: map[string]bool{},
	}
	if _, err := i.runAction(func(d *Draft) (Taken, error) {
		d.auditAccount(d.change.Account)
		return Taken{}, i.loadCreated(d)
	}); err != nil {
		return nil, err
	}
	// Each kind of identity is imported after those that it refers to.
	steps := []func() error{
		i.importPolicies, i.importGroups, i.importUsers, i.importLDAP, i.importKeys,
		i.removeDeletedAtSource, i.saveCreated,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return i.results, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all.OtherPolicies)) {
		if ldap.NormalizeDN(name) == "" {
			i.recordFailure(KindUser, name, "users of OpenID Connect are not in the export: see docs/guides/temporary-credentials.md for web identities")
		}
	}
	return i.results, nil
}

// runAction runs f as an action of the store's root, and commits its changes. In a dry run, it
// discards the changes and describes them in Taken.Why.
func (i *importer) runAction(f func(d *Draft) (Taken, error)) (Taken, error) {
	answer, err := i.dir.run(i.ctx, newAction("import-iam", func(d *Draft, _ *struct{}) (any, error) {
		if err := d.refreshAndRequireRoot(); err != nil {
			return nil, err
		}
		t, err := f(d)
		if !i.dryRun {
			return t, err
		}
		d.change.Put, d.change.Delete = nil, nil
		d.change.PutKeys, d.change.DeleteKeys = nil, nil
		d.runAgain = false
		switch {
		case t.Made:
			t = Taken{Why: setupimport.WouldMake}
		case t.Updated:
			t = Taken{Why: setupimport.WouldUpdate}
		case t.Removed:
			t = Taken{Why: setupimport.WouldRemove}
		}
		return t, err
	}), MinIO+":import-iam", i.ask)
	t, _ := answer.(Taken)
	return t, err
}

// importOne runs f to create or update one identity of the source, and updates i.atSource and
// i.created.
func (i *importer) importOne(kind, name string, f func(d *Draft) (Taken, error)) error {
	i.atSource[kind+" "+name] = true
	err := i.changeOne(kind, name, f)
	id := digestOf(kind, name)
	_, madeEarlier := i.created[id]
	made := err == nil && i.results[len(i.results)-1].Made
	if madeEarlier || made {
		i.created[id] = true
	}
	return err
}

// changeOne runs f for one identity and records the result. An *Error that concerns only this
// identity becomes the result's Why. AccessDenied, an outage of the LDAP directory and internal
// errors are returned, because they would affect other identities too.
func (i *importer) changeOne(kind, name string, f func(d *Draft) (Taken, error)) error {
	t, err := i.runAction(f)
	if e := (*Error)(nil); errors.As(err, &e) && !slices.Contains([]Code{AccessDenied, ldapUnavailable, ldapMisconfigured}, e.Code) {
		t, err = Taken{Why: e.Message}, nil
	}
	t.Kind, t.Name = kind, name
	if err == nil {
		i.failures[kind+" "+name] = t.Why
		i.results = append(i.results, t)
	}
	return err
}

func (i *importer) recordFailure(kind, name, why string) {
	i.failures[kind+" "+name] = why
	i.results = append(i.results, Taken{Kind: kind, Name: name, Why: why})
}

// checkImported returns an error if one of the named identities is missing here or differs from the
// source.
func (i *importer) checkImported(kind string, names []string) error {
	for _, name := range names {
		if i.failures[kind+" "+name] != "" {
			return fail(InvalidInput, "The %s %s that it had at the source is missing or different here.", kind, name)
		}
	}
	return nil
}

// errDiffers returns the error for an existing identity that differs from the source and must not
// be overwritten.
func errDiffers(kind, name, what string) error {
	return fail(EntityAlreadyExists, "A %s %s already exists here with %s: it is left unchanged.", kind, name, what)
}

func (i *importer) importGroups() error {
	for _, name := range slices.Sorted(maps.Keys(i.all.Groups)) {
		want := &sourceHolder{name: name, disabled: i.all.Groups[name].Status == disabled, policies: policyList(i.all.GroupPolicies[name])}
		if err := i.importOne(KindGroup, name, func(d *Draft) (Taken, error) { return i.importHolder(d, groups, want) }); err != nil {
			return err
		}
	}
	return nil
}

// policyList returns the distinct policy names in a mapping's comma-separated list.
func policyList(m minioadmin.Mapping) (names []string) {
	for _, name := range strings.Split(m.Policy, ",") {
		if name = strings.TrimSpace(name); name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// sameText reports whether two policy documents are equal apart from formatting and the order of
// list entries, which MinIO does not preserve.
func sameText(a, b string) bool {
	var x, y any
	if json.Unmarshal([]byte(a), &x) != nil || json.Unmarshal([]byte(b), &y) != nil {
		return a == b
	}
	return canonicalJSON(x) == canonicalJSON(y)
}

// canonicalJSON returns a canonical encoding of a decoded JSON value, for comparisons. Lists are
// sorted, and a list with one element equals that element.
func canonicalJSON(v any) string {
	if m, ok := v.(map[string]any); ok {
		sorted := make(map[string]string, len(m))
		for name, e := range m {
			sorted[name] = canonicalJSON(e)
		}
		v = sorted
	}
	if l, ok := v.([]any); ok {
		texts := each(l, canonicalJSON)
		slices.Sort(texts)
		if len(texts) == 1 {
			return texts[0]
		}
		v = texts
	}
	b, _ := json.Marshal(v) // cannot fail, because v was decoded from JSON
	return string(b)
}

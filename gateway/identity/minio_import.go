package identity

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/callers"
	"minikv/gateway/minioadmin"
	"minikv/internal/object"
)

// Taken says what became of something that a MinIO server had.
type Taken struct {
	Kind string `json:"kind"` // policy, group, user or access key
	Name string `json:"name"`
	Made bool   `json:"made"`          // false and no Why: it was here already, just so
	Why  string `json:"why,omitempty"` // it is not here as it was there

	Updated bool `json:"updated,omitempty"` // it followed a change of the source
	Removed bool `json:"removed,omitempty"` // as at the source
}

// importer takes identities over, each whole or not at all: who had a policy that is not here could
// do more or less than before. It changes only what it has created for the same source, and
// nobody else has changed since.
type importer struct {
	dir *Directory
	ctx context.Context
	ask Ask
	all *minioadmin.Identities
	// root is what the owner of root's keys is called there; "": as here.
	root string
	// source is in the stamps of rows; "": there are none, and nothing that is here changes.
	source string
	dryRun bool

	atSource map[string]bool // by kind and name here
	created  map[string]bool // digests of kind and name; true if the source still has it
	results  []Taken
	failures map[string]string // why something is not here as it was there, by kind and name
	policies map[string]string // the ARN here
}

// Kinds of what is taken.
const (
	KindPolicy = "policy"
	KindGroup  = "group"
	KindUser   = "user"
	KindKey    = "access key"
)

// ImportMinIO makes users with their secrets, groups, policies and access keys as a MinIO server
// had them. root is what root is called there; "": as here. Only the store's root may do it.
func (x *Directory) ImportMinIO(ctx context.Context, ask Ask, all *minioadmin.Identities, root string) ([]Taken, error) {
	return x.SyncMinIO(ctx, ask, all, SyncOptions{Root: root})
}

// SyncOptions are those of SyncMinIO.
type SyncOptions struct {
	Root   string // see ImportMinIO
	Source string // identifies the server that the identities come from; it has no white space
	DryRun bool   // only compare: what would change is reported with a reason
}

// HasLevel reports whether the store has reached a format level.
func (x *Directory) HasLevel(level uint32) bool {
	return x.meta.Layout().GetCluster().GetLevel() >= level
}

// SyncMinIO is ImportMinIO that also updates and removes what it has created for the same source.
// That needs object.LevelLimits; below it, differences are only reported.
func (x *Directory) SyncMinIO(ctx context.Context, ask Ask, all *minioadmin.Identities, o SyncOptions) ([]Taken, error) {
	ask.Decode = func(any) error { return nil }
	i := &importer{
		dir: x, ctx: ctx, ask: ask, all: all, root: o.Root, dryRun: o.DryRun, results: []Taken{},
		failures: map[string]string{}, policies: map[string]string{}, atSource: map[string]bool{}, created: map[string]bool{},
	}
	if x.HasLevel(object.LevelLimits) {
		i.source = o.Source
	}
	if _, err := i.runAction(func(d *Draft) (Taken, error) {
		d.auditAccount(d.change.Account)
		return Taken{}, i.loadCreated(d)
	}); err != nil {
		return nil, err
	}
	for _, step := range []func() error{i.importPolicies, i.importGroups, i.importUsers, i.importKeys, i.removeDeletedAtSource, i.saveCreated} {
		if err := step(); err != nil {
			return i.results, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all.OtherPolicies)) {
		i.recordFailure(KindUser, name, "users of LDAP and OpenID Connect are not in the export: see docs/guides/temporary-credentials.md for web identities")
	}
	return i.results, nil
}

// runAction changes the account once.
func (i *importer) runAction(f func(d *Draft) (Taken, error)) (Taken, error) {
	answer, err := i.dir.run(i.ctx, newAction("import-iam", func(d *Draft, _ *struct{}) (any, error) {
		if err := d.refreshAndRequireRoot(); err != nil {
			return nil, err
		}
		t, err := f(d)
		if !i.dryRun {
			return t, err
		}
		d.change.Put, d.change.Delete, d.change.PutKeys, d.change.DeleteKeys, d.runAgain = nil, nil, nil, nil, false
		switch {
		case t.Made:
			t = Taken{Why: "It is missing here."}
		case t.Updated:
			t = Taken{Why: "The source has changed it since the import."}
		case t.Removed:
			t = Taken{Why: "The source has deleted it since the import."}
		}
		return t, err
	}), MinIO+":import-iam", i.ask)
	t, _ := answer.(Taken)
	return t, err
}

// importOne creates or updates something that the source has.
func (i *importer) importOne(kind, name string, f func(d *Draft) (Taken, error)) error {
	i.atSource[kind+" "+name] = true
	err := i.changeOne(kind, name, f)
	id := digestOf(kind, name)
	if _, was := i.created[id]; was || err == nil && i.results[len(i.results)-1].Made {
		i.created[id] = true
	}
	return err
}

// changeOne changes one thing, and notes what became of it. Only what would meet all others too is
// an error.
func (i *importer) changeOne(kind, name string, f func(d *Draft) (Taken, error)) error {
	t, err := i.runAction(f)
	if e := (*Error)(nil); errors.As(err, &e) && e.Code != AccessDenied {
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

// checkImported refuses what belongs to something that is not here as it was there.
func (i *importer) checkImported(kind string, names []string) error {
	for _, name := range names {
		if i.failures[kind+" "+name] != "" {
			return fail(InvalidInput, "The %s %s that it had at the source is missing or different here.", kind, name)
		}
	}
	return nil
}

// errDiffers refuses to change what is here.
func errDiffers(kind, name, what string) error {
	return fail(EntityAlreadyExists, "A %s %s already exists here with %s: it is left unchanged.", kind, name, what)
}

func (i *importer) importPolicies() error {
	used := map[string]bool{}
	for _, of := range []map[string]minioadmin.Mapping{i.all.UserPolicies, i.all.GroupPolicies} {
		for _, m := range of {
			for _, name := range policyList(m) {
				used[name] = true
			}
		}
	}
	texts := map[string]json.RawMessage{}
	maps.Copy(texts, i.all.Policies)
	for name := range used { // those that each server has need not be in the archive
		if texts[name] == nil && minioBuiltinActions[name] != "" {
			texts[name] = json.RawMessage(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["` +
				strings.ReplaceAll(minioBuiltinActions[name], " ", `","`) + `"],"Resource":["arn:aws:s3:::*"]}]}`)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		text := string(texts[name])
		arn, known := builtinEquivalent(name, text)
		if known && (arn != "" || !used[name]) {
			i.policies[name] = arn
			continue
		}
		// Names of the policies that all accounts have stay theirs.
		as, written := name, i.all.Own != nil && slices.Contains(i.all.Own.Written, name)
		if builtinARN(name) != name {
			as = "minio-" + name
		}
		i.atSource[KindPolicy+" "+as] = true
		if err := i.importOne(KindPolicy, name, func(d *Draft) (Taken, error) { return i.importPolicy(d, name, as, text, written) }); err != nil {
			return err
		}
	}
	return nil
}

// importPolicy stores a policy under the name as. If written is set, it has AWS's meaning.
func (i *importer) importPolicy(d *Draft, name, localName, text string, verbatim bool) (t Taken, err error) {
	translated := text
	if !verbatim {
		if translated, err = translateMinIOPolicy(text); err == nil {
			err = checkTranslatable(text)
		}
	}
	if err != nil {
		return t, err
	}
	row, err := d.Named(object.KindPolicy, localName)
	if err != nil {
		return t, err
	}
	if row == nil {
		t.Made, err = true, i.mayCreate(KindPolicy, name)
	} else {
		i.policies[name] = d.ARN("policy", row.Path, row.Name)
		stored, original := callers.DefaultVersion(row).GetDocument(), minioText(row)
		if sameText(stored, translated) || !verbatim && original != stored && sameText(original, text) {
			return t, nil
		}
		t.Updated = true
		if !i.owns(row) || row.Name != localName {
			err = errDiffers(KindPolicy, row.Name, "another text")
		}
	}
	if err == nil && verbatim {
		row, err = d.putPolicy(localName, text)
	} else if err == nil {
		row, err = d.putMinIOPolicy(localName, text)
	}
	if err == nil {
		i.policies[name], row.Imported = d.ARN("policy", row.Path, row.Name), i.stampOf(row)
	}
	return t, err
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

// policyList are the names of policies that somebody has.
func policyList(m minioadmin.Mapping) (names []string) {
	for _, name := range strings.Split(m.Policy, ",") {
		if name = strings.TrimSpace(name); name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// sameText says that two policies say the same: MinIO gives the entries of lists in any order.
func sameText(a, b string) bool {
	var x, y any
	if json.Unmarshal([]byte(a), &x) != nil || json.Unmarshal([]byte(b), &y) != nil {
		return a == b
	}
	return canonicalJSON(x) == canonicalJSON(y)
}

// canonicalJSON is the text of a value whose lists are sorted. A list of one is its element.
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
	b, _ := json.Marshal(v) // it was JSON
	return string(b)
}

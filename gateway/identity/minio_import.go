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
	x   *Directory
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
	taken    []Taken
	lost     map[string]string // why something is not here as it was there, by kind and name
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
		x: x, ctx: ctx, ask: ask, all: all, root: o.Root, dryRun: o.DryRun, taken: []Taken{},
		lost: map[string]string{}, policies: map[string]string{}, atSource: map[string]bool{}, created: map[string]bool{},
	}
	if x.HasLevel(object.LevelLimits) {
		i.source = o.Source
	}
	if _, err := i.do(func(d *Draft) (Taken, error) {
		d.operated(d.change.Account)
		return Taken{}, i.loadCreated(d)
	}); err != nil {
		return nil, err
	}
	for _, step := range []func() error{i.takePolicies, i.takeGroups, i.takeUsers, i.takeKeys, i.removeGone, i.saveCreated} {
		if err := step(); err != nil {
			return i.taken, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all.OtherPolicies)) {
		i.lose(KindUser, name, "users of LDAP and OpenID Connect are not in the export: see docs/guides/temporary-credentials.md for web identities")
	}
	return i.taken, nil
}

// do changes the account once.
func (i *importer) do(f func(d *Draft) (Taken, error)) (Taken, error) {
	answer, err := i.x.run(i.ctx, verb("import-iam", func(d *Draft, _ *struct{}) (any, error) {
		if err := d.operates(); err != nil {
			return nil, err
		}
		t, err := f(d)
		if !i.dryRun {
			return t, err
		}
		d.change.Put, d.change.Delete, d.change.PutKeys, d.change.DeleteKeys, d.more = nil, nil, nil, nil, false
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

// take creates or updates something that the source has.
func (i *importer) take(kind, name string, f func(d *Draft) (Taken, error)) error {
	i.atSource[kind+" "+name] = true
	err := i.change(kind, name, f)
	id := digestOf(kind, name)
	if _, was := i.created[id]; was || err == nil && i.taken[len(i.taken)-1].Made {
		i.created[id] = true
	}
	return err
}

// change changes one thing, and notes what became of it. Only what would meet all others too is an
// error.
func (i *importer) change(kind, name string, f func(d *Draft) (Taken, error)) error {
	t, err := i.do(f)
	if e := (*Error)(nil); errors.As(err, &e) && e.Code != AccessDenied {
		t, err = Taken{Why: e.Message}, nil
	}
	t.Kind, t.Name = kind, name
	if err == nil {
		i.lost[kind+" "+name] = t.Why
		i.taken = append(i.taken, t)
	}
	return err
}

func (i *importer) lose(kind, name, why string) {
	i.lost[kind+" "+name] = why
	i.taken = append(i.taken, Taken{Kind: kind, Name: name, Why: why})
}

// needs refuses what belongs to something that is not here as it was there.
func (i *importer) needs(kind string, names []string) error {
	for _, name := range names {
		if i.lost[kind+" "+name] != "" {
			return fail(InvalidInput, "The %s %s that it had at the source is missing or different here.", kind, name)
		}
	}
	return nil
}

// other refuses to change what is here.
func other(kind, name, what string) error {
	return fail(EntityAlreadyExists, "A %s %s already exists here with %s: it is left unchanged.", kind, name, what)
}

func (i *importer) takePolicies() error {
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
		if texts[name] == nil && stock[name] != "" {
			texts[name] = json.RawMessage(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["` +
				strings.ReplaceAll(stock[name], " ", `","`) + `"],"Resource":["arn:aws:s3:::*"]}]}`)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		text := string(texts[name])
		arn, known := ownOf(name, text)
		if known && (arn != "" || !used[name]) {
			i.policies[name] = arn
			continue
		}
		// Names of the policies that all accounts have stay theirs.
		as, written := name, i.all.Own != nil && slices.Contains(i.all.Own.Written, name)
		if everybodysARN(name) != name {
			as = "minio-" + name
		}
		i.atSource[KindPolicy+" "+as] = true
		if err := i.take(KindPolicy, name, func(d *Draft) (Taken, error) { return i.takePolicy(d, name, as, text, written) }); err != nil {
			return err
		}
	}
	return nil
}

// takePolicy stores a policy under the name as. If written is set, it has AWS's meaning.
func (i *importer) takePolicy(d *Draft, name, as, text string, written bool) (t Taken, err error) {
	here := text
	if !written {
		if here, err = asHere(text); err == nil {
			err = unknown(text)
		}
	}
	if err != nil {
		return t, err
	}
	row, err := d.Named(object.KindPolicy, as)
	if err != nil {
		return t, err
	}
	if row == nil {
		t.Made, err = true, i.mayCreate(KindPolicy, name)
	} else {
		i.policies[name] = d.ARN("policy", row.Path, row.Name)
		stored, original := callers.DefaultVersion(row).GetDocument(), minioText(row)
		if sameText(stored, here) || !written && original != stored && sameText(original, text) {
			return t, nil
		}
		t.Updated = true
		if !i.owns(row) || row.Name != as {
			err = other(KindPolicy, row.Name, "another text")
		}
	}
	if err == nil && written {
		row, err = d.putPolicy(as, text)
	} else if err == nil {
		row, err = d.putMinIOPolicy(as, text)
	}
	if err == nil {
		i.policies[name], row.Imported = d.ARN("policy", row.Path, row.Name), i.stampOf(row)
	}
	return t, err
}

func (i *importer) takeGroups() error {
	for _, name := range slices.Sorted(maps.Keys(i.all.Groups)) {
		want := &wanted{name: name, disabled: i.all.Groups[name].Status == disabled, policies: policyList(i.all.GroupPolicies[name])}
		if err := i.take(KindGroup, name, func(d *Draft) (Taken, error) { return i.takeHolder(d, groups, want) }); err != nil {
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
	return inOrder(x) == inOrder(y)
}

// inOrder is the text of a value whose lists are sorted. A list of one is its element.
func inOrder(v any) string {
	if m, ok := v.(map[string]any); ok {
		sorted := make(map[string]string, len(m))
		for name, e := range m {
			sorted[name] = inOrder(e)
		}
		v = sorted
	}
	if l, ok := v.([]any); ok {
		texts := each(l, inOrder)
		slices.Sort(texts)
		if len(texts) == 1 {
			return texts[0]
		}
		v = texts
	}
	b, _ := json.Marshal(v) // it was JSON
	return string(b)
}

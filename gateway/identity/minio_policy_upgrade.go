package identity

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
)

// AddHidingPolicies stores those of MinIO's policies that have the name of a built-in one, and that
// a takeover by 0.5.0 or earlier has left out. A nil text is unknown, and gets a placeholder like a
// refused one. No attachment changes. Only the store's root may call it.
func (x *Directory) AddHidingPolicies(ctx context.Context, ask Ask, policies map[string]json.RawMessage) error {
	ask.Decode = func(any) error { return nil }
	i := &importer{dir: x, ctx: ctx, ask: ask}
	texts := map[string]json.RawMessage{"readonly": minioBuiltinText("readonly")}
	maps.Copy(texts, policies)
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		text := string(minioadmin.NormalizeUserPolicy(texts[name]))
		if arn, _ := builtinEquivalent(name, text); arn != "" || !isBuiltinName(name) || isCaseVariant(name) {
			continue
		}
		if _, err := i.runAction(func(d *Draft) (Taken, error) { return Taken{}, d.addHidingPolicy(name, text) }); err != nil {
			return err
		}
	}
	return nil
}

func (d *Draft) addHidingPolicy(name, text string) error {
	storedName, err := d.nameForOmittedPolicy(name)
	if err != nil || storedName == "" {
		return err
	}
	row, err := d.putMinIOPolicy(storedName, text)
	if _, refused := errors.AsType[*Error](err); refused {
		row, err = d.putPolicy(storedName, placeholderText)
	}
	if err != nil {
		return err
	}
	markIfReplacement(row, name)
	return nil
}

// nameForOmittedPolicy returns a free name under which a policy hides the built-in one. It returns
// "" if another policy does that, or if this one was imported and then deleted.
func (d *Draft) nameForOmittedPolicy(name string) (string, error) {
	if own, err := d.ownMinIOPolicy(name); err != nil || own != nil {
		return "", err
	}
	account, err := d.self()
	if err != nil || slices.Contains(strings.Fields(account.Imported), digestOf(KindPolicy, name)) {
		return "", err
	}
	for _, candidate := range []string{replacementPrefix + name, name} {
		if taken, err := d.Named(object.KindPolicy, candidate); err != nil || taken == nil {
			return candidate, err
		}
	}
	return "", nil
}

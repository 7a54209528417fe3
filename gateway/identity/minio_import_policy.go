package identity

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/auth/credcache"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func (i *importer) importPolicies() error {
	used := map[string]bool{}
	for _, of := range []map[string]minioadmin.Mapping{i.all.UserPolicies, i.all.GroupPolicies, i.all.OtherPolicies} {
		for _, m := range of {
			for _, name := range policyList(m) {
				used[name] = true
			}
		}
	}
	texts := map[string]json.RawMessage{}
	maps.Copy(texts, i.all.Policies)
	for name := range used { // an archive may omit MinIO's built-in policies
		if texts[name] != nil || minioBuiltinActions[name] == "" {
			continue
		}
		if err := i.useHidingPolicy(name); err != nil {
			return err
		}
		if i.policies[name] == "" {
			texts[name] = minioBuiltinText(name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		if err := i.importNamedPolicy(name, string(normalizeKnown(texts[name])), used[name]); err != nil {
			return err
		}
	}
	return nil
}

func minioBuiltinText(name string) json.RawMessage {
	return json.RawMessage(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["` +
		strings.ReplaceAll(minioBuiltinActions[name], " ", `","`) + `"],"Resource":["arn:aws:s3:::*"]}]}`)
}

// useHidingPolicy gives a name that the archive does not define the meaning that it has here, if
// that is not the built-in one.
func (i *importer) useHidingPolicy(name string) error {
	_, err := i.runAction(func(d *Draft) (Taken, error) {
		row, err := d.ownMinIOPolicy(name)
		if row != nil && !i.fromThisSource(row.Imported) {
			i.policies[name] = d.arnOf(row)
		}
		return Taken{}, err
	})
	return err
}

// importNamedPolicy imports one policy of the source, unless a built-in policy is equivalent.
func (i *importer) importNamedPolicy(name, text string, used bool) error {
	arn, builtin := builtinEquivalent(name, text)
	if arn != "" {
		i.policies[name] = arn
		return nil
	}
	written := i.all.Own != nil && slices.Contains(i.all.Own.Written, name)
	exportedByMinikv := i.all.Own != nil && !written
	if exportedByMinikv && exportedBuiltins[name] != "" && sameText(exportedBuiltins[name], text) {
		i.policies[name] = builtinPrefix + name
		return nil
	}
	var as string
	store := func(d *Draft) (t Taken, err error) {
		if as, err = i.localName(d, name, builtin); err != nil {
			return t, err
		}
		i.atSource[KindPolicy+" "+as] = true
		return i.importPolicy(d, name, as, text, written)
	}
	if builtin && !used {
		return i.keepReadonlyNarrow(store)
	}
	if err := i.importOne(KindPolicy, name, store); err != nil {
		return err
	}
	_, importedEarlier := i.created[digestOf(KindPolicy, name)]
	if i.failures[KindPolicy+" "+name] == "" || importedEarlier || !isBuiltinName(name) {
		return nil
	}
	_, err := i.runAction(func(d *Draft) (Taken, error) {
		row, err := d.putPlaceholder(name, as)
		if row != nil {
			row.Imported = i.stampOf(row)
		}
		return Taken{}, err
	})
	return err
}

// keepReadonlyNarrow stores MinIO's readonly although nobody has it yet, so that later users get no
// listing either. It leaves the name alone if it already has a meaning of its own here.
func (i *importer) keepReadonlyNarrow(store func(*Draft) (Taken, error)) error {
	const name = "readonly"
	_, err := i.runAction(func(d *Draft) (Taken, error) {
		own, err := d.ownMinIOPolicy(name)
		if err != nil {
			return Taken{}, err
		}
		if own == nil {
			if inUse, err := d.isAttached(builtinARN(name)); err != nil || inUse {
				return Taken{}, err
			}
		}
		return store(d)
	})
	if e, refused := errors.AsType[*Error](err); refused && e.Code != AccessDenied {
		return nil // no imported identity depends on the policy
	}
	return err
}

// isAttached reports whether any identity has the built-in policy with the given ARN.
func (d *Draft) isAttached(arn string) (bool, error) {
	row := &metapb.IdentityRow{Id: arn}
	err := d.fillBuiltinMembers(row)
	return len(row.Members) > 0, err
}

// localName returns the name under which a policy of the source is stored. builtin says whether it
// is built into MinIO. See minio_policy_names.go.
func (i *importer) localName(d *Draft, name string, builtin bool) (string, error) {
	prefixed := replacementPrefix + name
	if !isBuiltinName(name) || i.all.Policies[prefixed] != nil {
		return name, nil
	}
	earlier, err := d.Named(object.KindPolicy, prefixed)
	if err != nil || earlier.GetName() == prefixed {
		return prefixed, err
	}
	if earlier != nil { // a policy that differs in case has the prefixed name
		return name, nil
	}
	own, err := d.Named(object.KindPolicy, name)
	// Any other policy must conflict with a local one, which would otherwise take its name's meaning.
	mayCoexist := builtin && !i.fromThisSource(own.GetImported())
	if err != nil || (own.GetName() == name && !mayCoexist) {
		return name, err
	}
	inUse, err := d.isAttached(builtinARN(name))
	if builtin || inUse || own != nil || isCaseVariant(name) {
		return prefixed, err
	}
	return name, err
}

// importPolicy creates or updates the source's policy name under localName. If verbatim is true,
// the text already has AWS's semantics and is stored without translation.
func (i *importer) importPolicy(d *Draft, name, localName, text string, verbatim bool) (t Taken, err error) {
	translated := text
	if !verbatim {
		if translated, err = translateMinIOPolicy(text); err != nil {
			return t, err
		}
		if err := checkTranslatable(text); err != nil {
			return t, err
		}
	}
	row, err := d.Named(object.KindPolicy, localName)
	if err != nil {
		return t, err
	}
	if row == nil || (isPlaceholder(row) && !sameText(text, placeholderText)) {
		t.Made = true
		if err := i.mayCreate(KindPolicy, name); err != nil {
			return t, err
		}
	} else {
		i.policies[name] = d.ARN("policy", row.Path, row.Name)
		stored, original := credcache.DefaultVersion(row).GetDocument(), minioText(row)
		translatedFromSame := !verbatim && original != stored && sameText(original, text)
		if sameText(stored, translated) || translatedFromSame {
			return t, nil
		}
		t.Updated = true
		// The import overwrites only its own policies. Named ignores case, so the name is compared too.
		if !i.owns(row) || row.Name != localName {
			return t, errDiffers(KindPolicy, row.Name, "another text")
		}
	}
	if verbatim {
		row, err = d.putPolicy(localName, text)
	} else {
		row, err = d.putMinIOPolicy(localName, text)
	}
	if err != nil {
		return t, err
	}
	i.policies[name] = d.ARN("policy", row.Path, row.Name)
	markIfReplacement(row, name)
	row.Imported = i.stampOf(row)
	return t, nil
}

package identity

// This file gives policy names the meaning that they have on MinIO, where an operator's policy
// hides the built-in one of that name.
//
// Such a policy is usually stored under its name. If that would change what the name means in the
// other APIs, it is a replacement: its stored name has replacementPrefix, and only MinIO's API
// finds it without. Imports of 0.5.0 and earlier have stored all of them that way.

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"minikv/gateway/auth/credcache"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const (
	replacementPrefix = "minio-"
	// replacementMark is the description of a replacement. It tells one from a policy that an operator
	// has named with the prefix.
	replacementMark = "Replaces a built-in policy in MinIO's admin API."
	// placeholderText stands in for a policy that was meant to hide a built-in one, but was refused.
	// Setup jobs ignore that error, and would go on to attach the built-in policy.
	placeholderText = `{"Version":"2012-10-17","Statement":[{"Sid":"PlaceholderForARefusedPolicy",` +
		`"Effect":"Deny","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]}]}`
)

func isBuiltinName(name string) bool { return builtinARN(name) != name }

// isCaseVariant reports whether name is the alias of a built-in policy, but not as MinIO spells it.
func isCaseVariant(name string) bool {
	return builtinAliases[strings.ToLower(name)] != "" && minioBuiltinActions[name] == ""
}

// isMinIOReadonly reports whether a policy is MinIO's own readonly, which allows no listing.
func isMinIOReadonly(name, text string) bool {
	return name == "readonly" && actionsOf(text) == minioBuiltinActions[name]
}

func isPlaceholder(row *metapb.IdentityRow) bool {
	return row != nil && credcache.DefaultVersion(row).GetDocument() == placeholderText
}

// replacedName returns the name for which a policy is the replacement, or "" if it is none.
func (d *Draft) replacedName(row *metapb.IdentityRow) (string, error) {
	name, prefixed := strings.CutPrefix(row.GetName(), replacementPrefix)
	if !prefixed || !isBuiltinName(name) {
		return "", nil
	}
	if row.Description == replacementMark || isMinIOReadonly(name, minioText(row)) {
		return name, nil
	}
	// Older imports have left no mark, but the account lists the names that the source had.
	accounts, err := d.ByID(d.change.Account)
	if err != nil || len(accounts) == 0 {
		return "", err
	}
	imported := strings.Fields(accounts[0].Imported)
	renamed := slices.Contains(imported, digestOf(KindPolicy, name))
	if row.Imported == "" || (!renamed && slices.Contains(imported, digestOf(KindPolicy, row.Name))) {
		return "", nil
	}
	return name, nil
}

// ownMinIOPolicy returns the account's policy that has a name in MinIO's API, or nil. Unlike in
// IAM, case matters there.
func (d *Draft) ownMinIOPolicy(name string) (*metapb.IdentityRow, error) {
	row, err := d.Named(object.KindPolicy, name)
	if err != nil || row.GetName() == name {
		return row, err
	}
	if !isBuiltinName(name) {
		return nil, nil
	}
	prefixed, err := d.Named(object.KindPolicy, replacementPrefix+name)
	if err != nil {
		return nil, err
	}
	replaced, err := d.replacedName(prefixed)
	if err != nil || replaced != name {
		return nil, err
	}
	return prefixed, nil
}

// minioPolicyARN is like policyARN for a name in MinIO's API.
func (d *Draft) minioPolicyARN(name string) (string, error) {
	row, err := d.ownMinIOPolicy(name)
	if err != nil {
		return "", err
	}
	if row != nil {
		return d.arnOf(row), nil
	}
	return d.policyARN(name)
}

// findMinIOAttachable is like findAttachable for a name in MinIO's API. It refuses a name that
// matches only if case is ignored, because on MinIO that is the name of another policy.
func (d *Draft) findMinIOAttachable(who *metapb.IdentityRow, name string) (p *metapb.IdentityRow, id string, err error) {
	if strings.HasPrefix(name, "arn:") {
		return d.findAttachable(name)
	}
	if p, err = d.ownMinIOPolicy(name); err != nil || p != nil {
		return p, p.GetId(), err
	}
	if name == "readonly" && !slices.Contains(who.Attached, builtinARN(name)) {
		if p, err = d.addMinIOReadonly(); err != nil || p != nil {
			return p, p.GetId(), err
		}
	}
	p, id, err = d.findAttachable(name)
	if err != nil || (p == nil && !isCaseVariant(name)) {
		return p, id, err
	}
	other := minioNames[strings.TrimPrefix(id, builtinPrefix)]
	if p != nil {
		other = p.Name
	}
	return nil, "", fail(NoSuchEntity, "There is no policy %s, but one named %s.", name, other)
}

// addMinIOReadonly stores MinIO's readonly, which unlike the built-in one allows no listing. It
// returns nil if the store follows AWS, or if the name is taken.
func (d *Draft) addMinIOReadonly() (*metapb.IdentityRow, error) {
	const name = replacementPrefix + "readonly"
	isNamed := func(row *metapb.IdentityRow) bool { return row.Kind == object.KindPolicy && row.Name == name }
	if i := slices.IndexFunc(d.change.Put, isNamed); i >= 0 {
		return d.change.Put[i], nil
	}
	if isLikeMinIO, err := d.isLikeMinIO(); !isLikeMinIO {
		return nil, err
	}
	if taken, err := d.Named(object.KindPolicy, name); err != nil || taken != nil {
		return nil, err
	}
	row := &metapb.IdentityRow{
		Id: newID("ANPA"), Kind: object.KindPolicy, Name: name, Path: "/", CreatedMs: now(), Description: replacementMark,
	}
	text := string(minioBuiltinText("readonly"))
	addVersion(row, text)
	addVersion(row, minioadmin.TranslatePolicy(text))
	d.Put(row)
	return row, nil
}

// storedName returns the name under which MinIO's API creates or updates the policy name.
func (d *Draft) storedName(name string) (string, error) {
	row, err := d.ownMinIOPolicy(name)
	if err != nil || row != nil {
		return row.GetName(), err
	}
	if isCaseVariant(name) {
		if taken, err := d.Named(object.KindPolicy, replacementPrefix+name); err != nil || taken == nil {
			return replacementPrefix + name, err
		}
	}
	return name, nil
}

// markIfReplacement marks a policy that has another name than the one given to MinIO's API.
func markIfReplacement(row *metapb.IdentityRow, name string) {
	if row.Name == replacementPrefix+name {
		row.Description = replacementMark
	}
}

// putPlaceholder keeps name from meaning a built-in policy. It returns nil if it does not anyway.
func (d *Draft) putPlaceholder(name, storedName string) (*metapb.IdentityRow, error) {
	taken, err := d.Named(object.KindPolicy, storedName)
	if err != nil || taken != nil || !isBuiltinName(name) {
		return nil, err
	}
	row, err := d.putPolicy(storedName, placeholderText)
	if err != nil {
		return nil, err
	}
	markIfReplacement(row, name)
	return row, nil
}

// blockName stores a placeholder for a policy whose text was refused, and returns the refusal. A
// text without statements gets none, because MinIO would have refused it too.
func (d *Draft) blockName(name, storedName, text string, refusal error) error {
	var document struct{ Statement any }
	e, refused := errors.AsType[*Error](refusal)
	if !refused || json.Unmarshal([]byte(text), &document) != nil || len(asList(document.Statement)) == 0 {
		return refusal
	}
	row, err := d.putPlaceholder(name, storedName)
	if err != nil {
		return err
	}
	if row == nil {
		return refusal
	}
	if err := d.commit(); err != nil {
		return err
	}
	return fail(e.Code, "%s. No policy %s can be attached until you create or remove it.", strings.TrimSuffix(e.Message, "."), name)
}

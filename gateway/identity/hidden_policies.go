package identity

import (
	"context"
	"slices"
	"strings"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// HiddenAttachment is a built-in policy that an identity has, although one of the account's
// policies has taken its name. Whoever attached it by that name has probably meant the other.
type HiddenAttachment struct {
	Kind, Holder string // "user", "group" or "role", and its name
	Builtin      string // the ARN of the built-in policy
	Own          string // the stored name of the account's policy
	// Both is set if the holder also has Own, and Own is certain to stand for the built-in policy.
	Both bool
}

// hidingPolicy is a policy that has the name of a built-in one, with or without replacementPrefix.
type hidingPolicy struct {
	row     *metapb.IdentityRow
	builtin string
	certain bool // false if an operator may have chosen the prefix
	meant   bool // whoever has attached the built-in policy may have meant this one
}

// HiddenAttachments returns those of the root account. It authorizes nothing.
func (x *Directory) HiddenAttachments(ctx context.Context) (all []HiddenAttachment, err error) {
	if x.root == nil || x.root() == nil {
		return nil, nil
	}
	d := x.rootReader(ctx)
	policies, err := d.hidingPolicies()
	if err != nil || len(policies) == 0 {
		return nil, err
	}
	for _, k := range holders {
		rows, err := d.listAll(k.number)
		if err != nil {
			return nil, err
		}
		for _, who := range rows {
			all = append(all, hiddenAttachmentsOf(k, who, policies)...)
		}
	}
	return all, nil
}

func hiddenAttachmentsOf(k kind, who *metapb.IdentityRow, policies []hidingPolicy) (all []HiddenAttachment) {
	for _, p := range policies {
		hasOwn := slices.Contains(who.Attached, p.row.Id)
		suspect := hasOwn || p.meant
		if suspect && slices.Contains(who.Attached, p.builtin) {
			all = append(all, HiddenAttachment{k.arnKind(), who.Name, p.builtin, p.row.Name, hasOwn && p.certain})
		}
	}
	return all
}

func (d *Draft) hidingPolicies() (all []hidingPolicy, err error) {
	rows, err := d.listAll(object.KindPolicy)
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		name := strings.TrimPrefix(row.Name, replacementPrefix)
		if !isBuiltinName(name) {
			continue
		}
		replaced, err := d.replacedName(row)
		if err != nil {
			return nil, err
		}
		certain := (name == row.Name || name == replaced) && !isCaseVariant(name)
		// An archive that 0.5.0 or earlier has imported leaves no trace of the original names.
		maybeRenamed := row.Imported == "" && !isCaseVariant(name)
		meant := (certain || maybeRenamed) && !isMinIOReadonly(name, minioText(row))
		all = append(all, hidingPolicy{row, builtinARN(name), certain, meant})
	}
	return all, nil
}

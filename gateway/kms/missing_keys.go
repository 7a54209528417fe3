package kms

import (
	"context"
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Lacking says which keys of a Vault do not open what they have sealed, and why the first does not;
// "": all do. v may be nil: none is set.
func Lacking(ctx context.Context, v *Vault, keys []*metapb.DataKeyRow) string {
	var names []string
	var first error
	for _, k := range keys {
		name := KeyName(k.Master)
		if slices.Contains(names, name) {
			continue
		}
		if v != nil {
			_, err := v.Decrypt(ctx, name, k.Sealed)
			if err == nil {
				continue
			}
			if first == nil {
				first = err
			}
		}
		names = append(names, name)
	}
	switch {
	case len(names) == 0:
		return ""
	case first == nil:
		return strings.Join(names, ", ")
	}
	return strings.Join(names, ", ") + " (" + errs.Plain(first) + ")"
}

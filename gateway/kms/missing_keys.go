package kms

import (
	"context"
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Lacking returns the names of the Vault keys that fail to decrypt their data keys, followed by the
// first error. It returns "" if none fails. If v is nil, no Vault is configured, and all the names
// are listed.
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

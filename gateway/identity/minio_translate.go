package identity

import (
	"slices"
	"strings"

	"minikv/gateway/auth/credcache"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// A policy that is written through MinIO's admin API is translated, and the translation is stored
// as the default version. The original text is stored as the preceding version, and MinIO's clients
// read that one.

// translateMinIOPolicy validates a MinIO policy and returns a text that has the same effect under
// AWS's semantics.
func translateMinIOPolicy(text string) (string, error) {
	if err := checkPolicy(text); err != nil {
		return "", err
	}
	return minioadmin.TranslatePolicy(text), nil
}

// isTranslationOf reports whether stored is the result of translating text, with the current or an
// earlier translation.
func isTranslationOf(stored, text string) bool {
	return slices.ContainsFunc(minioadmin.Translations(text), func(here string) bool { return sameText(here, stored) })
}

// checkTranslatable rejects a MinIO policy whose effect cannot be reproduced here, for example
// because it uses an unknown condition key.
func checkTranslatable(text string) error {
	p, err := policy.ParseIdentity([]byte(minioadmin.TranslatePolicy(text)))
	if err != nil {
		return fail(MalformedPolicyDocument, "%s", err)
	}
	for _, key := range p.Keys() {
		service, _, _ := strings.Cut(key, ":")
		ofOtherAPI := service == "iam" || key == "sts:externalid" || key == "sts:rolesessionname"
		switch {
		case key == "aws:userid":
			return fail(NotImplemented, "The condition key or variable aws:userid is the user's name at MinIO, but its id here. Use aws:username.")
		case !policy.KnownKey(key) && !ofOtherAPI && service != "jwt":
			return fail(NotImplemented, "The condition key or variable %s is not known here.", key)
		}
	}
	if resource := minioadmin.UntranslatableResource(text); resource != "" {
		return fail(NotImplemented, "The resource %s names buckets only at MinIO. Put the actions on buckets into a statement of their own.", resource)
	}
	return nil
}

// putMinIOPolicy creates or replaces a policy that has MinIO's semantics. It stores the original
// text, followed by the translation if that differs.
func (d *Draft) putMinIOPolicy(name, text string) (*metapb.IdentityRow, error) {
	here, err := translateMinIOPolicy(text)
	if err != nil {
		return nil, err
	}
	if err := checkTranslatable(text); err != nil {
		return nil, err
	}
	row, err := d.putPolicy(name, text)
	if err == nil && here != text {
		addVersion(row, here)
	}
	return row, err
}

// minioText returns a policy's document for MinIO's clients. If the default version is a
// translation, it returns the original text.
func minioText(row *metapb.IdentityRow) string {
	now := credcache.DefaultVersion(row)
	for _, v := range row.Versions {
		if v.Number+1 != now.GetNumber() {
			continue
		}
		if isTranslationOf(now.Document, v.Document) && !sameText(now.Document, v.Document) {
			return minioadmin.RestoreVariables(v.Document)
		}
	}
	return minioadmin.RestoreVariables(now.GetDocument())
}

// asList returns a decoded JSON value as a list, because policies may write a list of one element
// without brackets.
func asList(v any) []any {
	if l, ok := v.([]any); ok {
		return slices.Clone(l)
	}
	if v == nil {
		return nil
	}
	return []any{v}
}

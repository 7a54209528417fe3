package identity

import (
	"encoding/json"
	"path"
	"slices"
	"strings"

	"minikv/gateway/callers"
	"minikv/gateway/iam/policy"
	"minikv/proto/metapb"
)

// The policies of MinIO's clients mean what they mean there. MinIO also matches a bucket as
// BUCKET/, and takes some actions for further ones. The default version of a policy spells that
// out. The text as it was written is the version before, which MinIO's clients read.

const bucketARN = "arn:aws:s3:::"

// translation says what a statement of MinIO's means beyond what it means to AWS.
type translation struct {
	implied [][2]string // an action, and one that comes with it
	// exact: actions count only by their full name, and only BUCKET/* names a bucket.
	exact bool
}

var (
	// firstTranslation made policies that stores still have.
	firstTranslation = translation{exact: true, implied: [][2]string{
		{"s3:GetObject", "s3:GetObjectVersion"}, {"s3:GetObjectVersion", "s3:GetObject"}, {"s3:DeleteObject", "s3:DeleteObjectVersion"},
		{"s3:ListBucket", "s3:ListBucketVersions"},
		{"s3:PutObject", "s3:PutObjectTagging"}, // MinIO needs no permission for the tags of an upload
	}}
	currentTranslation = translation{implied: append(slices.Clone(firstTranslation.implied), [][2]string{
		{"s3:GetObject", "s3:GetObjectTagging"}, {"s3:GetObjectVersion", "s3:GetObjectTagging"}, // nor for those of a copy
		{"s3:GetObject", "s3:GetObjectVersionTagging"}, {"s3:GetObjectVersion", "s3:GetObjectVersionTagging"},
		{"s3:GetObjectTagging", "s3:GetObjectVersionTagging"}, {"s3:PutObjectTagging", "s3:PutObjectVersionTagging"},
		{"s3:DeleteObjectTagging", "s3:DeleteObjectVersionTagging"},
	}...)}
)

// translateMinIOPolicy gives a policy of MinIO's the text that allows the same here.
func translateMinIOPolicy(text string) (string, error) {
	if err := checkPolicy(text); err != nil {
		return "", err
	}
	return currentTranslation.translate(text)
}

// isTranslationOf reports whether a stored text is the translation of a policy of MinIO's.
func isTranslationOf(stored, text string) bool {
	return slices.ContainsFunc([]translation{currentTranslation, firstTranslation}, func(t translation) bool {
		here, err := t.translate(text)
		return err == nil && sameText(here, stored)
	})
}

func (t translation) translate(text string) (string, error) {
	var all map[string]any
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		return "", err
	}
	changed := false
	for _, s := range asList(all["Statement"]) {
		statement, _ := s.(map[string]any)
		add := func(name string, more []string) {
			has := asList(statement[name])
			for _, m := range more {
				if !slices.Contains(has, any(m)) {
					has, changed = append(has, m), true
				}
			}
			if len(has) > 0 {
				statement[name] = has
			}
		}
		for _, name := range []string{"Action", "NotAction"} {
			add(name, t.impliedActions(stringsOf(statement[name])))
		}
		for _, name := range []string{"Resource", "NotResource"} {
			buckets, _ := t.buckets(statement, name)
			if aboutBuckets(statement) {
				add(name, buckets)
			}
		}
	}
	if !changed {
		return text, nil
	}
	b, err := json.Marshal(all)
	return string(b), err
}

// impliedActions are those that come with a statement's own.
func (t translation) impliedActions(own []string) (more []string) {
	names := func(pattern, action string) bool {
		matched, _ := path.Match(strings.ToLower(pattern), strings.ToLower(action)) // actions have no slash
		return pattern == action || matched && !t.exact
	}
	for _, pattern := range own {
		for _, b := range t.implied {
			if names(pattern, b[0]) && !slices.ContainsFunc(own, func(p string) bool { return names(p, b[1]) }) {
				more = append(more, b[1])
			}
		}
	}
	return more
}

// buckets are the ARNs of the buckets that a statement's resources name as BUCKET/ or BUCKET/*.
// untranslatable is a resource whose ARN of buckets would match further objects, too.
func (t translation) buckets(statement map[string]any, field string) (arns []string, untranslatable string) {
	resources := stringsOf(statement[field])
	for _, resource := range resources {
		bucket, rest, ok := strings.Cut(resource, "/")
		if !ok || !strings.HasPrefix(bucket, bucketARN) || bucket == bucketARN || strings.Trim(rest, "*") != "" || t.exact && rest != "*" {
			continue
		}
		if rest == "" && strings.ContainsAny(bucket, "*?") && aboutObjects(statement) && !slices.Contains(resources, resource+"*") {
			untranslatable = resource
			continue
		}
		arns = append(arns, bucket)
	}
	return arns, untranslatable
}

// checkTranslatable refuses a policy of MinIO's that would allow less here, or deny less.
func checkTranslatable(text string) error {
	p, err := policy.ParseIdentity([]byte(text))
	if err != nil {
		return fail(MalformedPolicyDocument, "%s", err)
	}
	for _, key := range p.Keys() {
		switch {
		case key == "aws:userid":
			return fail(NotImplemented, "The condition key or variable aws:userid is the user's name at MinIO, but its id here. Use aws:username.")
		case !policy.KnownKey(key) && !strings.HasPrefix(key, "iam:") && key != "sts:externalid" && key != "sts:rolesessionname":
			return fail(NotImplemented, "The condition key or variable %s is not known here.", key)
		}
	}
	var all struct{ Statement any }
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		return fail(MalformedPolicyDocument, "%s", err)
	}
	for _, s := range asList(all.Statement) {
		statement, _ := s.(map[string]any)
		for _, name := range []string{"Resource", "NotResource"} {
			if _, resource := currentTranslation.buckets(statement, name); resource != "" && aboutBuckets(statement) {
				return fail(NotImplemented, "The resource %s names buckets only at MinIO. Put the actions on buckets into a statement of their own.", resource)
			}
		}
	}
	return nil
}

// putMinIOPolicy makes a policy, or gives it another text, which means what it means to MinIO.
func (d *Draft) putMinIOPolicy(name, text string) (*metapb.IdentityRow, error) {
	here, err := translateMinIOPolicy(text)
	if err == nil {
		err = checkTranslatable(text)
	}
	if err != nil {
		return nil, err
	}
	row, err := d.putPolicy(name, text)
	if err == nil && here != text {
		addVersion(row, here)
	}
	return row, err
}

// minioText is a policy as MinIO's clients wrote it.
func minioText(row *metapb.IdentityRow) string {
	now := callers.DefaultVersion(row)
	for _, v := range row.Versions {
		if v.Number+1 != now.GetNumber() {
			continue
		}
		if isTranslationOf(now.Document, v.Document) && !sameText(now.Document, v.Document) {
			return v.Document
		}
	}
	return now.GetDocument()
}

// asList is a list, or the one element that may stand in its place.
func asList(v any) []any {
	if l, ok := v.([]any); ok {
		return slices.Clone(l)
	}
	if v == nil {
		return nil
	}
	return []any{v}
}

func stringsOf(v any) []string {
	return each(asList(v), func(e any) string {
		s, _ := e.(string)
		return s
	})
}

// aboutBuckets reports whether a statement may have an action on buckets.
func aboutBuckets(statement map[string]any) bool {
	return statement["NotAction"] != nil || slices.ContainsFunc(stringsOf(statement["Action"]), func(s string) bool {
		return strings.Contains(s, "*") || strings.HasPrefix(s, "s3:") && !policy.OnObjects(s)
	})
}

// aboutObjects reports whether a statement may have an action on objects.
func aboutObjects(statement map[string]any) bool {
	return statement["NotAction"] != nil || slices.ContainsFunc(stringsOf(statement["Action"]), func(s string) bool {
		return strings.ContainsAny(s, "*?") || policy.OnObjects(s)
	})
}

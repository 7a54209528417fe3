package minioadmin

// A policy that is written for MinIO must keep the meaning that it has there. Unlike AWS, MinIO
// also matches a bucket against the resource BUCKET/, lets some actions imply others, and has other
// condition keys. This file translates a policy into a text that spells that out.

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"minikv/internal/policy"
)

const bucketARN = "arn:aws:s3:::"

// A translation is a set of rules that rewrites a MinIO policy so that it has the same effect under
// AWS's semantics.
type translation struct {
	implied [][2]string // pairs of an action and another action that it implies
	// withheld has more such pairs, which apply only where a statement withholds the first action.
	withheld [][2]string
	// exact disables wildcard matching of actions, and lets only BUCKET/* imply the bucket.
	exact bool
	// keys enables the translation of condition keys.
	keys bool
}

var (
	// firstTranslation and secondTranslation are those of earlier releases. They are needed to
	// recognize the policies that these stored.
	firstTranslation = translation{exact: true, implied: [][2]string{
		{"s3:GetObject", "s3:GetObjectVersion"}, {"s3:GetObjectVersion", "s3:GetObject"}, {"s3:DeleteObject", "s3:DeleteObjectVersion"},
		{"s3:ListBucket", "s3:ListBucketVersions"},
		{"s3:PutObject", "s3:PutObjectTagging"}, // MinIO needs no permission for the tags of an upload
	}}
	secondTranslation = translation{implied: append(slices.Clone(firstTranslation.implied), [][2]string{
		{"s3:GetObject", "s3:GetObjectTagging"}, {"s3:GetObjectVersion", "s3:GetObjectTagging"}, // MinIO needs no permission to copy tags
		{"s3:GetObject", "s3:GetObjectVersionTagging"}, {"s3:GetObjectVersion", "s3:GetObjectVersionTagging"},
		{"s3:GetObjectTagging", "s3:GetObjectVersionTagging"}, {"s3:PutObjectTagging", "s3:PutObjectVersionTagging"},
		{"s3:DeleteObjectTagging", "s3:DeleteObjectVersionTagging"},
	}...)}
	// In MinIO, only a bucket policy can make data public.
	currentTranslation = translation{keys: true, implied: secondTranslation.implied, withheld: [][2]string{
		{"s3:PutBucketPolicy", "s3:PutBucketPublicAccessBlock"}, {"s3:PutBucketPolicy", "s3:PutBucketAcl"},
	}}
	// restrictionTranslation adds no actions on tags, which a Deny would also withhold from users.
	restrictionTranslation = translation{withheld: currentTranslation.withheld, implied: [][2]string{
		{"s3:GetObject", "s3:GetObjectVersion"}, {"s3:DeleteObject", "s3:DeleteObjectVersion"}, {"s3:ListBucket", "s3:ListBucketVersions"},
		{"s3:GetObjectTagging", "s3:GetObjectVersionTagging"}, {"s3:PutObjectTagging", "s3:PutObjectVersionTagging"},
		{"s3:DeleteObjectTagging", "s3:DeleteObjectVersionTagging"},
	}}
)

// TranslatePolicy returns a text that has the effect of a normalized policy of a user, group, key
// or session under AWS's semantics. It returns text itself if that has the same effect.
func TranslatePolicy(text string) string { return currentTranslation.translate(text) }

// Translations returns the results of TranslatePolicy in this release and in earlier ones.
func Translations(text string) []string {
	return []string{currentTranslation.translate(text), secondTranslation.translate(text), firstTranslation.translate(text)}
}

func (t translation) translate(text string) string {
	return string(rewrite([]byte(text), func(p object) {
		for _, s := range statementsOf(p) {
			for _, element := range widenedElements {
				t.widen(s, element)
			}
			if !t.keys {
				continue
			}
			if guard := translateKeys(s); guard != nil {
				p["Statement"] = append(listOf(p["Statement"]), guard)
			}
		}
	}))
}

var widenedElements = []string{"Action", "NotAction", "Resource", "NotResource"}

// widen adds the implied actions or bucket resources to an element of a statement.
func (t translation) widen(statement object, element string) {
	var more []string
	switch {
	case strings.HasSuffix(element, "Resource"):
		if aboutBuckets(statement) {
			more, _ = t.buckets(statement, element)
		}
	case withholds(statement, element):
		more = t.impliedActions(slices.Concat(t.implied, t.withheld), stringsOf(statement[element]))
	default:
		more = t.impliedActions(t.implied, stringsOf(statement[element]))
	}
	for _, m := range more {
		if has := listOf(statement[element]); !slices.Contains(has, any(m)) {
			statement[element] = append(has, m)
		}
	}
}

// impliedActions returns the actions that a statement's own actions imply but do not already cover.
func (t translation) impliedActions(pairs [][2]string, own []string) (more []string) {
	names := func(pattern, action string) bool {
		matched, _ := path.Match(strings.ToLower(pattern), strings.ToLower(action)) // path.Match works because actions contain no slash
		return pattern == action || (matched && !t.exact)
	}
	for _, pattern := range own {
		for _, b := range pairs {
			if names(pattern, b[0]) && !slices.ContainsFunc(own, func(p string) bool { return names(p, b[1]) }) {
				more = append(more, b[1])
			}
		}
	}
	return more
}

// buckets returns the ARNs of the buckets that a statement's resources name as BUCKET/ or BUCKET/*.
// untranslatable is a resource that cannot be translated, because its bucket ARN has a wildcard and
// would match additional objects.
func (t translation) buckets(statement object, field string) (arns []string, untranslatable string) {
	resources := stringsOf(statement[field])
	for _, resource := range resources {
		bucket, rest, ok := strings.Cut(resource, "/")
		namesBucket := ok && strings.HasPrefix(bucket, bucketARN) && bucket != bucketARN
		wholeBucket := rest == "*" || (!t.exact && strings.Trim(rest, "*") == "")
		if !namesBucket || !wholeBucket {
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

// UntranslatableResource returns a resource of a policy that TranslatePolicy cannot translate, or
// "".
func UntranslatableResource(text string) string {
	for _, s := range statementsOf(decodePolicy([]byte(text))) {
		for _, element := range []string{"Resource", "NotResource"} {
			if _, resource := currentTranslation.buckets(s, element); resource != "" && aboutBuckets(s) {
				return resource
			}
		}
	}
	return ""
}

// aboutBuckets reports whether a statement may cover an action on buckets.
func aboutBuckets(statement object) bool {
	return statement["NotAction"] != nil || slices.ContainsFunc(stringsOf(statement["Action"]), func(s string) bool {
		return strings.Contains(s, "*") || (strings.HasPrefix(s, "s3:") && !policy.OnObjects(s))
	})
}

// aboutObjects reports whether a statement may cover an action on objects.
func aboutObjects(statement object) bool {
	return statement["NotAction"] != nil || slices.ContainsFunc(stringsOf(statement["Action"]), func(s string) bool {
		return strings.ContainsAny(s, "*?") || policy.OnObjects(s)
	})
}

// equivalentKeys maps condition keys of MinIO to those that have the same values here. On MinIO, a
// local user has no aws:groups.
var equivalentKeys = map[string]string{"aws:userid": "aws:username", "aws:groups": "ldap:groups"}

const principalType = "aws:PrincipalType"

// translateKeys replaces the condition keys and variables of a statement that have other names
// here.
//
// The claims of an OpenID token have no value here. That is right for users, but a role stands for
// those who have a token. An Allow that depends on a claim therefore excludes roles, and for such a
// Deny, translateKeys returns a further statement that denies its actions to roles.
func translateKeys(statement object) (guard object) {
	dependsOnClaims := usesClaims(statement)
	renameKeys(statement, func(key string) string { return cmp.Or(equivalentKeys[strings.ToLower(key)], key) })
	replaceTexts(statement, func(s string) string { return strings.ReplaceAll(s, "${aws:userid}", "${aws:username}") })
	if !dependsOnClaims {
		return nil
	}
	if statement["Effect"] != "Deny" {
		others := member(member(statement, "Condition"), "StringNotEquals")
		others[principalType] = append(listOf(others[principalType]), "AssumedRole")
		return nil
	}
	guard = maps.Clone(statement)
	delete(guard, "Sid")
	delete(guard, "NotResource")
	guard["Resource"], guard["Condition"] = "*", object{"StringEquals": object{principalType: "AssumedRole"}}
	return guard
}

func usesClaims(statement object) (uses bool) {
	for _, keys := range conditionsOf(statement) {
		for key := range keys {
			key = strings.ToLower(key)
			uses = uses || key == "aws:groups" || strings.HasPrefix(key, "jwt:")
		}
	}
	replaceTexts(statement, func(s string) string {
		uses = uses || strings.Contains(s, escapedVariableStart+"jwt:") || strings.Contains(s, escapedVariableStart+"aws:groups}")
		return s
	})
	return uses
}

package minioadmin

// MinIO applies a bucket policy only to anonymous requests, and accepts principals, actions and
// condition keys in it that have no effect.

import (
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"

	"minikv/internal/policy"
)

// ConvertBucketPolicy rewrites a bucket policy of MinIO so that AWS's grammar accepts it. What has
// no effect on MinIO grants nothing afterwards. A misspelled action in a Deny stays, so that the
// parser refuses it.
func ConvertBucketPolicy(text []byte) []byte {
	return rewrite(text, func(p object) { convertBucketPolicy(p, false) })
}

// TranslateBucketPolicy is like ConvertBucketPolicy for a policy that MinIO has stored. The result
// allows nothing that MinIO refused, and denies nothing to users.
func TranslateBucketPolicy(text []byte) []byte {
	return rewrite(text, func(p object) {
		convertBucketPolicy(p, true)
		statements := statementsOf(p)
		denies := slices.ContainsFunc(statements, func(s object) bool { return s["Effect"] == "Deny" })
		for _, s := range statements {
			currentTranslation.widenWithheld(s)
			if denies || !isSameForEveryone(s) {
				limitToAnonymous(s)
			}
		}
	})
}

// WidenRestrictions extends what a bucket policy withholds to the versions and the bucket that it
// would cover on MinIO.
func WidenRestrictions(text []byte) []byte {
	return rewrite(text, func(p object) {
		for _, s := range statementsOf(p) {
			restrictionTranslation.widenWithheld(s)
		}
	})
}

func (t translation) widenWithheld(statement object) {
	for _, element := range widenedElements {
		if withholds(statement, element) {
			t.widen(statement, element)
		}
	}
}

// WithholdAsMinIO is the step of TranslateBucketPolicy that takeovers by 0.5.0 and earlier lacked.
// It returns text itself if that withholds as much already.
func WithholdAsMinIO(text []byte) []byte {
	return rewrite(text, func(p object) {
		for _, s := range statementsOf(p) {
			currentTranslation.widenWithheld(s)
		}
	})
}

// HasNarrowedDeny reports whether a policy has a statement that is limited to anonymous requests,
// as by a takeover, and withholds less than the same words do on MinIO.
func HasNarrowedDeny(text []byte) bool {
	return slices.ContainsFunc(statementsOf(decodePolicy(text)), func(s object) bool {
		before := canonicalJSON(s)
		currentTranslation.widenWithheld(s)
		isForVisitors := slices.ContainsFunc(conditionsOf(s), func(keys object) bool { return keys[principalType] == "Anonymous" })
		return isForVisitors && canonicalJSON(s) != before
	})
}

// IsTranslationOf reports whether a takeover would store the bucket policy original as text.
func IsTranslationOf(original, text []byte) bool {
	return CanonicalPolicy(TranslateBucketPolicy(original)) == CanonicalPolicy(text)
}

// AdmitsVisitors reports whether a bucket policy may allow something to anonymous requests.
func AdmitsVisitors(text []byte) bool {
	return slices.ContainsFunc(statementsOf(decodePolicy(text)), func(s object) bool {
		namesEveryone := s["NotPrincipal"] != nil || strings.Contains(canonicalJSON(s["Principal"]), "*")
		return s["Effect"] == "Allow" && namesEveryone
	})
}

// BucketPolicyDigest identifies the policy of a bucket, whether it is spelled as its author wrote
// it or as MinIO stores it.
func BucketPolicyDigest(bucket string, text []byte) string {
	bare := rewrite(text, func(p object) {
		normalize(p)
		delete(p, "Id")
		for _, s := range statementsOf(p) {
			delete(s, "Sid") // MinIO drops a statement that differs from another only in its Sid.
			if isEmptyObject(s["Condition"]) {
				delete(s, "Condition")
			}
			for _, keys := range conditionsOf(s) {
				for key, values := range keys {
					keys[key] = canonicalValues(values)
				}
			}
		}
	})
	sum := sha256.Sum256([]byte(bucket + " " + CanonicalPolicy(bare)))
	return hex.EncodeToString(sum[:digestBytes])
}

// digestBytes is short, because one document has the digests of all buckets.
const digestBytes = 10

// canonicalValues spells addresses as MinIO stores them, with the length of the network prefix.
func canonicalValues(values any) []any {
	list := listOf(values)
	for i, text := range stringsOf(values) {
		if address, err := netip.ParseAddr(text); err == nil {
			list[i] = netip.PrefixFrom(address, address.BitLen()).String()
		} else if network, err := netip.ParsePrefix(text); err == nil {
			list[i] = network.Masked().String()
		}
	}
	return list
}

// convertBucketPolicy implements ConvertBucketPolicy. stored says that MinIO has accepted the
// policy.
func convertBucketPolicy(p object, stored bool) {
	normalize(p)
	list, isList := p["Statement"].([]any)
	if !isList { // MinIO refuses that.
		return
	}
	p["Statement"] = slices.DeleteFunc(list, func(e any) bool {
		s, ok := e.(object)
		if !ok {
			return false
		}
		convertPrincipal(s)
		renameKeys(s, keyWithoutValue)
		return !convertActions(s, stored)
	})
}

// keyWithoutValue replaces a condition key that only MinIO knows, and that has no value for an
// anonymous request, by a valid key without a value.
func keyWithoutValue(key string) string {
	if key == "aws:groups" || strings.HasPrefix(key, "jwt:") {
		return "aws:PrincipalTag/minio:" + key
	}
	return key
}

// convertPrincipal replaces each name that is no principal here. On MinIO, it matches an anonymous
// request only if it consists of wildcards.
func convertPrincipal(statement object) {
	if statement["Principal"] != nil {
		delete(statement, "NotPrincipal")
	}
	principal, _ := statement["Principal"].(object)
	if principal["AWS"] == nil {
		return
	}
	converted := object{}
	for _, kind := range principalKinds {
		for _, name := range stringsOf(principal[kind]) {
			kind, name := convertName(kind, name)
			converted[kind] = append(listOf(converted[kind]), name)
		}
	}
	if canonicalJSON(converted) != canonicalJSON(principal) {
		statement["Principal"] = converted
	}
}

func convertName(kind, name string) (newKind, newName string) {
	switch {
	case policy.IsPrincipal(kind, name):
		return kind, name
	case kind == "AWS" && name != "" && strings.Trim(name, "*") == "":
		return kind, "*"
	}
	const nameMax = 200
	escaped := url.QueryEscape(name)
	return "CanonicalUser", policy.NoPrincipalPrefix + escaped[:min(len(escaped), nameMax)]
}

var (
	// sharedActions are the actions on buckets and objects that both servers know.
	sharedActions = prefixed(`AbortMultipartUpload BypassGovernanceRetention CreateBucket DeleteBucket DeleteBucketPolicy
		DeleteObject DeleteObjectTagging DeleteObjectVersion DeleteObjectVersionTagging GetBucketLocation
		GetBucketNotification GetBucketObjectLockConfiguration GetBucketPolicy GetBucketPolicyStatus GetBucketTagging
		GetBucketVersioning GetEncryptionConfiguration GetLifecycleConfiguration GetObject GetObjectAttributes
		GetObjectLegalHold GetObjectRetention GetObjectTagging GetObjectVersion GetObjectVersionAttributes
		GetObjectVersionForReplication GetObjectVersionTagging GetReplicationConfiguration ListBucket
		ListBucketMultipartUploads ListBucketVersions ListMultipartUploadParts PutBucketNotification
		PutBucketObjectLockConfiguration PutBucketPolicy PutBucketTagging PutBucketVersioning PutEncryptionConfiguration
		PutLifecycleConfiguration PutObject PutObjectLegalHold PutObjectRetention PutObjectTagging PutObjectVersionTagging
		PutReplicationConfiguration ReplicateDelete ReplicateObject ReplicateTags RestoreObject`)
	// minioOnlyActions authorize nothing on a bucket here.
	minioOnlyActions = prefixed(`DeleteBucketCors ForceDeleteBucket HeadBucket ListAllMyBuckets ListenBucketNotification
		ListenNotification PutObjectFanOut ResetBucketReplicationState`)
)

func prefixed(names string) (actions []string) {
	for name := range strings.FieldsSeq(names) {
		actions = append(actions, "s3:"+name)
	}
	return actions
}

func matchesAny(pattern string, actions []string) bool {
	return slices.ContainsFunc(actions, func(action string) bool {
		matched, _ := path.Match(pattern, action) // path.Match works because actions contain no slash.
		return matched
	})
}

// convertActions removes the actions without an effect from a statement, and reports whether the
// statement still has any.
func convertActions(statement object, stored bool) (hasEffect bool) {
	element := "Action"
	if statement["NotAction"] != nil {
		element = "NotAction"
	}
	given := stringsOf(statement[element])
	var kept []any
	for _, action := range given {
		if action = convertAction(statement, element, action, stored); action != "" {
			kept = append(kept, action)
		}
	}
	switch {
	case len(given) == 0 || slices.Contains(given, ""): // The parser refuses that.
	case kept == nil && element == "Action":
		return false
	case kept == nil && statement["Effect"] == "Allow" && !stored: // The parser refuses that, and so does MinIO.
	case kept == nil && statement["Action"] == nil:
		delete(statement, element)
		statement["Action"] = "s3:*"
	case kept != nil && canonicalJSON(kept) != canonicalJSON(statement[element]):
		statement[element] = kept
	}
	return true
}

// convertAction returns what stands for an action of a statement here, or "" for nothing.
func convertAction(statement object, element, action string, stored bool) string {
	isWithheld := withholds(statement, element)
	switch {
	case matchesAny(action, sharedActions):
		return action
	case isWithheld && action == "s3:DeleteBucketCors":
		return "s3:PutBucketCORS"
	case matchesAny(action, minioOnlyActions), stored:
		return ""
	case !isWithheld && namesBucket(statement): // MinIO takes any unknown action for one on buckets.
		return ""
	}
	return action
}

func namesBucket(statement object) bool {
	return slices.ContainsFunc(stringsOf(statement["Resource"]), func(arn string) bool { return !strings.Contains(arn, "/") })
}

// isSameForEveryone reports whether a statement certainly gives a user only what it gives an
// anonymous client. Such statements stay unchanged, so that `mc anonymous` recognizes its own.
func isSameForEveryone(s object) bool {
	for _, keys := range conditionsOf(s) {
		if len(keys) != 1 || keys["s3:prefix"] == nil {
			return false
		}
	}
	everyone := s["Principal"] == "*" || canonicalJSON(s["Principal"]) == canonicalJSON(object{"AWS": "*"})
	return everyone && !strings.Contains(canonicalJSON(s), variableStart)
}

// limitToAnonymous adds a condition to a statement, without replacing one that it has.
func limitToAnonymous(s object) {
	equals, limited := member(member(s, "Condition"), "StringEquals"), false
	for name, values := range equals {
		if strings.EqualFold(name, principalType) {
			equals[name], limited = "Anonymous", true
			if !slices.Contains(listOf(values), any("Anonymous")) {
				equals[name] = "Nobody" // The statement never applied in MinIO.
			}
		}
	}
	if !limited {
		equals[principalType] = "Anonymous"
	}
}
